using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <content>An epoch that cannot go on leaves its requests to the next one: the host only waits.</content>
public sealed partial class VolumeMachine
{
    /// <summary>Whether the next epoch may begin: no source is filling a buffer of the host.</summary>
    public bool IsLeft
    {
        get
        {
            if (Stage != VolumeStage.GivenUp)
            {
                return false;
            }

            for (int slot = 0; slot < _requests.UsedCount; slot++)
            {
                if (_requests.IdAt(slot) != 0 && _requests[slot].IsReading)
                {
                    return false;
                }
            }

            return true;
        }
    }

    /// <summary>Whether requests wait without a quorum even if they are set to fail then.</summary>
    internal bool ExpectsExclusion
    {
        get => _writes.ExpectsExclusion;
        set => _writes.ExpectsExclusion = value;
    }

    /// <summary>Stops serving; pending requests wait for the next epoch.</summary>
    public void GiveUp(long now)
    {
        _clock.Now = now;
        if (Stage is VolumeStage.Serving or VolumeStage.Releasing)
        {
            Stage = VolumeStage.GivenUp;
            _reads.IsLeft = true;
        }

        _requests.Deliver();
    }

    /// <summary>Removes all pending requests, so that they can be resubmitted in the next epoch.</summary>
    /// <param name="take">Gets each request and its callback. Write payloads belong to the host.</param>
    public void TakeLeft(Action<BlockRequest, IBlockCompletion> take)
    {
        for (int slot = 0; slot < _requests.UsedCount && Stage == VolumeStage.GivenUp; slot++)
        {
            if (_requests.IdAt(slot) != 0)
            {
                HostRequest left = _requests.HandOver(slot);

                // A write that W replicas have applied is not repeated: that could undo a later write.
                bool isApplied = left.Through != 0;
                take(isApplied ? left.Request with { Operation = BlockOperation.Flush, Buffer = default,
                    OffsetBytes = 0, LengthBytes = 0, Flags = BlockRequestFlags.None } : left.Request,
                    left.Completion);
            }
        }
    }

    private void Refuse(ulong id)
    {
        if (Stage != VolumeStage.GivenUp)
        {
            _ = _requests.TryFind(id, out int slot);
            _requests.Answer(slot, BlockStatus.Gone);
        }
    }
}
