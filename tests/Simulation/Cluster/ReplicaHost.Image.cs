using Ublk.Replication.Checksums;
using Ublk.Replication.Replica;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>The guard of the image. It must refuse an image that was lost, and never any other.</content>
internal sealed partial class ReplicaHost
{
    private const int TicksPerLook = 8;

    private readonly SimulatedStamp _stamp;
    private readonly SimulationRandom _searches;
    private ImageGuard? _guard;
    private int _ticks;

    /// <summary>How much later than usual it learns the result of a search for holes.</summary>
    public long SearchDelayNs { get; set; }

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

    // The files are examined at one moment, and the machine hears of it at a later one.
    void IReplicaEffects.FindHoles(ulong search, RegionRuns regions) =>
        _node.After(Image.Latency.Draw(_searches), () =>
        {
            RegionRuns holes = HolesAmong(regions);
            long delay = SearchDelayNs + _world.Options.Disk.Draw(_searches);
            _node.After(delay, () => Machine?.OnHolesFound(search, holes, Now));
        });

    public RegionRuns HolesAmong(RegionRuns regions) =>
        regions.Where((region, _) => IsHole((long)region * StoreFormat.RegionBytes));

    private bool IsHole(long regionStart)
    {
        long end = regionStart + StoreFormat.RegionBytes;
        bool isHole = Image.NextData(regionStart) >= end;
        for (long at = regionStart; at < end && isHole && Machine?.Checksums.IsKept == true; at += Block)
        {
            isHole = KeptOnDisk(at) is 0 or BlockChecksum.Unknown;
        }

        return isHole;
    }

    // Returns null if the image is refused.
    private OpenedReplica? Admit(OpenedReplica opened, LivePage<MappedLiveMemory> page)
    {
        try
        {
            _guard = new ImageGuard(_stamp);
            return _guard.Admit(opened, opened.Trust == LivePageTrust.Trusted ? page : null);
        }
        catch (ReplicaStoreException refusal)
        {
            Damage = refusal.Message;
            return null;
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
