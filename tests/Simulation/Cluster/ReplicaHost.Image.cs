using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>The guard of the image. It must refuse an image that was lost, and never any other.</content>
internal sealed partial class ReplicaHost
{
    private const int TicksPerLook = 8;

    private readonly SimulatedStamp _stamp;
    private ImageGuard? _guard;
    private int _ticks;

    /// <summary>Whether its image was lost.</summary>
    public bool IsImageLost { get; private set; }

    /// <summary>Whether it must notice an image that is emptied now; that needs a sample.</summary>
    public bool NoticesEmptying =>
        Machine is { } machine && _guard!.IsSampleCurrent(machine.State, _live.Open());

    /// <summary>Takes all data from the image, while no process runs.</summary>
    public void LoseImage(ImageLoss how)
    {
        IsImageLost = true;
        _stamp.Lose(how);
    }

    // Returns why the image is refused, or null.
    private string? VerifyImage(MetadataState state, LivePage<MappedLiveMemory>? trusted)
    {
        try
        {
            _guard = new ImageGuard(_stamp);
            _guard.Verify(state, trusted);
            _guard.Stamp();
            return null;
        }
        catch (ReplicaStoreException refusal)
        {
            return refusal.Message;
        }
    }

    private void LookAtImage()
    {
        if (++_ticks % TicksPerLook != 0 || Machine is not { } machine)
        {
            return;
        }

        LivePage<MappedLiveMemory> page = _live.Open();
        if (!_guard!.IsSampleCurrent(machine.State, page))
        {
            // The repair of a sample that is only corruption looks like emptying
            // (docs/internals/disk-format.md).
            _ = !Image.HasDecayed && _guard.TrySample(machine.State, page, machine.State.SizeBytes);
        }
        else if (!IsImageLost && !Image.HasDecayed && _guard.IsEmptied(machine.State, page))
        {
            throw new HistoryException($"replica {Place} takes its image for emptied");
        }
    }
}
