using Microsoft.Extensions.Logging.Abstractions;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Testing;
using Ublk.Tests.Unit.Identity;
using Xunit;

namespace Ublk.Tests.Unit.Operations;

/// <summary>The loops that carry out jobs and remove orphans.</summary>
[Trait("Kind", "Integration")]
public sealed class UpkeepTests
{
    [Fact]
    public async Task ALoopThatFailsEndsTheDaemonWhileTheOthersRunAndAStopIsNoFault()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(1);
        var faults = new List<Exception>();
        var context = new NodeContext(
            NullLoggerFactory.Instance, new RecentEvents(cluster.Clock), null!, cluster.Clock, faults.Add);
        using var ending = new CancellationTokenSource();

        // No timer takes this period.
        ClusterOperations operations = cluster.Nodes[0].Operations;
        Task orphans = operations.Orphans.RunAsync(TimeSpan.Zero, ending.Token);
        Task upkeep = Task.WhenAll(
            context.WatchAsync("list of jobs", operations.Jobs.FollowAsync(ending.Token), ending.Token),
            context.WatchAsync("removal of orphans", orphans, ending.Token));
        await Wait.UntilAsync(() => Task.FromResult(faults.Count > 0), () => "no fault is reported");
        Assert.False(upkeep.IsCompleted);

        await ending.CancelAsync();
        await upkeep.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        Assert.StartsWith(
            "its removal of orphans has failed", Assert.Single(faults).Message, StringComparison.Ordinal);
    }
}
