using Ublk.Tests.Simulation.Cluster;
using Ublk.Tests.Simulation.World;
using Xunit;

namespace Ublk.Tests.Simulation.Tests;

/// <summary>Histories of a replicated volume, with the production machines.</summary>
public sealed class ClusterHistoryTests : IDisposable
{
    private readonly WorldPools _pools = new();

    public void Dispose() => _pools.Dispose();

    // Each seed once found a bug, described in the commit that fixed it.
    [Theory]
    [InlineData(3)]
    [InlineData(6)]
    [InlineData(17)]
    [InlineData(21)]
    [InlineData(27)]
    [InlineData(165)]
    [InlineData(186)]
    [InlineData(10138)]
    [InlineData(10369)]
    [InlineData(10370)]
    [InlineData(10402)]
    [InlineData(20075)]
    [InlineData(20168)]
    [InlineData(20213)]
    [InlineData(20395)]
    [InlineData(700043)]
    [InlineData(700991)]
    [InlineData(800228)]
    [InlineData(800871)]
    [InlineData(900602)]
    [InlineData(901160)]
    [InlineData(965180934)]
    [InlineData(1000038414)]
    public void RegressionSeedsPass(ulong seed) =>
        _ = SimulatedHistory.Run(HistoryKind.Mixed, seed, _pools);

    [Theory]
    [InlineData(909300538)]
    [InlineData(996682013)]
    [InlineData(544397506)]
    [InlineData(390010037)]
    [InlineData(166687979)]
    [InlineData(8502116)]
    public void RegressionSeedsWithGrowthPass(ulong seed) =>
        _ = SimulatedHistory.Run(HistoryKind.Growth, seed, _pools);

    [Fact]
    public void ASnapshotSucceedsOnceTheWriterHasReconnected() =>
        _ = SimulatedHistory.Run(HistoryKind.Snapshots, 642290275, _pools);

    [Fact]
    public void HistoriesThatAimAtASecondLossHaveOne()
    {
        int hits = Enumerable.Range(1, 100).Count(
            seed => SimulatedHistory.Run(HistoryKind.SecondLoss, (ulong)seed, _pools).HasSecondLoss);
        Assert.InRange(hits, 90, 100);
    }

    [Fact]
    public void HistoriesWithSnapshotsTakeThemWhileFaultsHappen()
    {
        // At the end each replica takes one; these histories have confirmed at least two before.
        int hits = Enumerable.Range(1, 30).Count(seed =>
            SimulatedHistory.Run(HistoryKind.Snapshots, (ulong)seed, _pools).Snapshots >
            SimulationOptions.Draw((ulong)seed).Replicas + 1);
        Assert.InRange(hits, 5, 30);
    }

    [Fact]
    public void HistoriesWithAWitnessHaveAnExclusion() => Assert.All(Enumerable.Range(1, 100), seed =>
        Assert.NotEqual(0, SimulatedHistory.Run(HistoryKind.Witness, (ulong)seed, _pools).Exclusions));

    [Fact]
    public void HistoriesWithGrowthCrashDuringTheMoveToALongerRing()
    {
        int hits = Enumerable.Range(1, 100).Count(
            seed => SimulatedHistory.Run(HistoryKind.Growth, (ulong)seed, _pools).RingsCutOff > 0);
        Assert.InRange(hits, 20, 100);
    }

    [Fact]
    public void HistoriesWithABatchDelayHaveBatches()
    {
        int hits = Enumerable.Range(0, 30).Count(number =>
            SimulatedHistory.Run(HistoryKind.Mixed, 1_000_001 + 2 * (ulong)number, _pools).Batches > 0);
        Assert.InRange(hits, 10, 30);
    }

    [Fact]
    public void HistoriesWithABudgetCatchUpFromBacklogs()
    {
        int hits = Enumerable.Range(1, 30).Count(number =>
            SimulatedHistory.Run(HistoryKind.Mixed, 1_000_000 + 5 * (ulong)number, _pools).Backlogs > 0);
        Assert.InRange(hits, 10, 30);
    }

    [Fact]
    public void HistoriesWithFullLinksRelayWrites()
    {
        int hits = Enumerable.Range(0, 30).Count(number =>
            SimulatedHistory.Run(HistoryKind.Mixed, 3_000_007 + 19 * (ulong)number, _pools)
                .RelayedWrites > 0);
        Assert.InRange(hits, 8, 30);
    }

    [Fact]
    public void HistoriesLoseImagesAndOutlivePowerCuts()
    {
        SimulatedHistory[] histories = [.. Enumerable.Range(1_000_001, 40)
            .Select(seed => SimulatedHistory.Run(HistoryKind.Mixed, (ulong)seed, _pools))];
        Assert.Contains(histories, history => history.ImagesRefused > 0);
        Assert.Contains(histories, history => history.LossesTold > 0);
        Assert.Contains(histories, history => history.HolesSkipped > 0);
    }

    [Fact]
    public void HistoriesRebootInOrder() => Assert.Contains(
        Enumerable.Range(2_000_001, 60),
        seed => SimulatedHistory.Run(HistoryKind.Mixed, (ulong)seed, _pools).ExactReboots > 0);

    [Fact]
    public void OneSeedIsOneHistory()
    {
        using var others = new WorldPools();
        for (ulong seed = 1; seed <= 5; seed++)
        {
            Assert.All(Enum.GetValues<HistoryKind>(), kind => Assert.Equal(
                SimulatedHistory.Run(kind, seed, _pools), SimulatedHistory.Run(kind, seed, others)));
        }
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 1)]
    [InlineData(2, 2)]
    [InlineData(3, 2)]
    [InlineData(4, 2)]
    [InlineData(5, 5)]
    [InlineData(7, 4)]
    public void AQuietVolumeServesItsHost(int replicas, int quorum)
    {
        var options = new SimulationOptions
        {
            Seed = (ulong)(10 * replicas + quorum),
            Replicas = replicas,
            WriteQuorum = quorum,
            Nodes = replicas,
        };
        Assert.NotEqual(0ul, ClusterHistory.Run(options, _pools).Fingerprint);
    }
}
