using Ublk.Testing;
using Ublk.Tests.Cluster.Services;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Thresholds;

/// <summary>The default limits of a service expire.</summary>
[Trait("Kind", "Long")]
public sealed class ServiceThresholdTests
{
    [Fact]
    public Task AStopIsKilledAfterTwoMinutesAndAStartAfterTen() => ServiceCluster.RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await cluster[alpha].AddUnitAsync(
            "db.service", "[Service]\nExecStartPre=sleep 1d\nExecStart=sleep 1d\nTimeoutSec=infinity\n");
        await cluster[alpha].ChangeUnitAsync("ExecStop=sleep 1d\nTimeoutStopSec=infinity");
        (await alpha.TypeAsync("service create web --node alpha --volume data --unit app")).Done();

        Task start = ExpiresAsync(
            "create wiki --node alpha --volume wal --unit db --no-wait", 600, "has not started within 10");
        await cluster.SettleAsync();
        await ExpiresAsync("move web beta --no-wait", 120, "so app.service was killed");
        await start;

        async Task ExpiresAsync(string command, int seconds, string text)
        {
            Task nearly = Task.Delay(TimeSpan.FromSeconds(seconds - 10));
            Task<Outcome> typed = alpha.TypeAsync($"service {command}");
            await nearly;
            Assert.DoesNotContain(text, (await alpha.TypeAsync("events --since 1h")).Output);
            await alpha.UntilPrintedAsync("events --since 1h", text);
            (await typed).Done();
        }
    });
}
