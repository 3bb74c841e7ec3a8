using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>Damage that the writer reports; a failure unless the world has caused it.</content>
internal sealed partial class PrimaryHost
{
    /// <summary>What scrubs have found.</summary>
    public List<ScrubDifference> Differences { get; } = [];

    /// <summary>What was repaired without a scrub.</summary>
    public List<ScrubDifference> Repairs { get; } = [];

    /// <summary>
    /// For each region, the replicas that were asked for its digests before the epoch's start.
    /// </summary>
    public Dictionary<int, ReplicaMask> Reconciled { get; } = [];

    /// <summary>Requests for the digests of a region so far.</summary>
    public int DigestsAsked { get; private set; }

    /// <summary>The last scrub that has come to an end.</summary>
    public ScrubReport? Scrubbed { get; private set; }

    void IPrimaryEffects.StillDiffers(int replica, int region)
    {
        if (!_world.HasRot)
        {
            throw new HistoryException($"replica {replica}: region {region} was copied, and differs still");
        }
    }

    void IPrimaryEffects.BlockLost(int replica, long offsetBytes)
    {
        _world.Note($"primary {Options.Epoch}: the block at {offsetBytes} of replica {replica} is lost");
        _ = _world.LostBlocks.Add(offsetBytes);
        if (!_world.HasRot)
        {
            throw new HistoryException($"a block is lost, and no disk decays: {offsetBytes} of {replica}");
        }
    }

    void IPrimaryEffects.Differs(in ScrubDifference difference)
    {
        _world.Note($"primary {Options.Epoch}: {difference}");
        bool isExpected = _world.HasRot || _world.Options.Image.ReadErrorPermille > 0;
        if (!isExpected)
        {
            throw new HistoryException($"a scrub finds what cannot be: {difference}");
        }

        Differences.Add(difference);
    }

    void IPrimaryEffects.Repaired(in ScrubDifference difference)
    {
        _world.Note($"primary {Options.Epoch} has repaired {difference}");
        Repairs.Add(difference);
    }

    void IPrimaryEffects.ScrubEnded(ScrubReport report)
    {
        _world.Note($"primary {Options.Epoch}: {report}");
        Scrubbed = report;
    }

    private void OnDigestsAsked(int replica, in DigestsRequest request)
    {
        DigestsAsked++;
        if (Machine.Volume is null)
        {
            int region = (int)(request.OffsetBytes / StoreFormat.RegionBytes);
            Reconciled[region] = Reconciled.GetValueOrDefault(region).With(replica);
        }
    }
}
