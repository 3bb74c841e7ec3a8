using Ublk.Replication.Changes;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>Runs a scrub and the repairs side by side, and gives each its replies.</summary>
internal sealed class Scrubs(
    Epoch epoch, RequestIds ids, IPrimaryEffects effects, Membership membership, CopyPace pace)
{
    private readonly UnverifiedBlocks _unverified = new();

    public Scrub Whole { get; } = new(new ScrubWorld(epoch, ids, effects, membership), pace);

    public Repairs Repairs { get; } =
        new(new ScrubWorld(epoch, ids, effects, membership) { IsRepair = true });

    public void Step(VolumeMachine? volume, long now)
    {
        Whole.Step(now);
        Repairs.Step(volume, now);
    }

    public void OnOperation(in WindowOperation operation)
    {
        Whole.OnOperation(operation);
        Repairs.OnOperation(operation);
    }

    public void OnLost(int place)
    {
        Whole.OnLost(place);
        Repairs.OnLost(place);
        _unverified.Forget(place);
    }

    public void OnUnverified(int place, in Unverified blocks) => _unverified.Note(place, blocks);

    /// <param name="copies">They get the digests that neither has asked for.</param>
    public void OnDigests(int place, in Digests digests, in IoBuffer payload, RegionCopies copies)
    {
        BlockSet unverified = _unverified.Take(place, digests.Id);
        if (!Whole.TryTake(place, digests, payload, unverified) &&
            !Repairs.TryTake(place, digests, payload, unverified))
        {
            copies.OnDigests(place, digests, payload, unverified);
        }

        if (digests.PayloadBytes > 0)
        {
            effects.ReleasePayload(payload);
        }
    }

    /// <param name="copies">They get the blocks that neither has asked for.</param>
    public void OnChunk(int place, in CopyChunk chunk, in IoBuffer payload, RegionCopies copies)
    {
        if (!Whole.TryTake(place, chunk, payload) && !Repairs.TryTake(place, chunk, payload))
        {
            copies.OnChunk(place, chunk, payload);
        }
    }
}
