using Ublk.Replication.Primary;
using Ublk.Tests.Simulation.Judge;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>Damage that the writer reports; a failure unless the world has caused it.</content>
internal sealed partial class PrimaryHost
{
    /// <summary>What scrubs have found.</summary>
    public List<ScrubDifference> Differences { get; } = [];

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

    void IPrimaryEffects.ScrubEnded(ScrubReport report)
    {
        _world.Note($"primary {Options.Epoch}: {report}");
        Scrubbed = report;
    }
}
