using Ublk.Cli.Bench;
using Xunit;

namespace Ublk.Tests.Unit.Bench;

/// <summary>The verdict names the largest part of a request's time.</summary>
public sealed class BenchVerdictTests
{
    [Theory]
    [InlineData(1000, 800, 50, 50, 2, true, Bottleneck.Disk)]
    [InlineData(700, 800, 50, 50, 2, true, Bottleneck.Disk)]
    [InlineData(500, 800, 50, 50, 2, true, Bottleneck.Unknown)]
    [InlineData(1000, 100, 400, 400, 2, true, Bottleneck.Network)]
    [InlineData(1000, 100, 50, 50, 2, true, Bottleneck.Nodes)]
    [InlineData(1000, 100, 400, 10, 2, true, Bottleneck.Nodes)]
    [InlineData(1000, 100, 400, 10, 3, true, Bottleneck.Network)]
    [InlineData(1000, 100, 400, 10, 2, false, Bottleneck.Network)]
    [InlineData(1000, 600, 9000, 9000, 1, true, Bottleneck.Disk)]
    [InlineData(1000, 100, null, 400, 2, true, Bottleneck.Network)]
    [InlineData(1000, 100, null, 400, 3, true, Bottleneck.Unknown)]
    [InlineData(1000, null, 50, 50, 2, true, Bottleneck.Unknown)]
    internal void CommitsWaitForTheDiskAndTheNearestQuorum(
        int totalUs, int? diskUs, int? betaUs, int gammaUs, int quorum, bool isLocal, Bottleneck expected) =>
        Assert.Equal(expected, BenchVerdict.Of(
            [Result(WorkloadKind.Read, 1, 5, 5), Result(WorkloadKind.Commit, 1, totalUs, diskUs)],
            new ReplicaLayout(quorum, isLocal, [new("beta", betaUs), new("gamma", gammaUs)])).Limit);

    [Theory]
    [InlineData(true, "The disk limits reads: one takes 1.5 ms, the disk alone needs 800 us, and it waits " +
        "for no other node.")]
    [InlineData(false, "The network limits reads: one takes 1.5 ms, the disk alone needs 800 us, and a " +
        "round trip takes 900 us.")]
    public void WithoutCommitsTheLightestReadsAreJudged(bool isLocal, string text) => Assert.Equal(
        text, BenchVerdict.Of(
            [Result(WorkloadKind.Read, 32, 9000, 10), Result(WorkloadKind.Read, 1, 1500, 800)],
            new ReplicaLayout(2, isLocal, [new("beta", 900)])).Text);

    [Theory]
    [InlineData(30, 1, true)]
    [InlineData(200, 1, false)]
    [InlineData(30, 32, false)]
    [InlineData(null, 1, false)]
    public void FlushesAreCheapIfACommitTakesAboutAsLongAsAWrite(int? commitUs, int depth, bool isCheap) =>
        Assert.Equal(isCheap, BenchVerdict.HasCheapFlushes(
            [Result(WorkloadKind.Commit, 1, 500, commitUs), Result(WorkloadKind.Write, depth, 200, 25)]));

    private static WorkloadResult Result(WorkloadKind kind, int depth, double volumeUs, double? diskUs) =>
        new(kind, 4096, depth, new Figures { P50Us = volumeUs },
            diskUs is { } us ? new Figures { P50Us = us } : null);
}
