using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Drills;

/// <summary>
/// Drills of level 3, with real signals, nftables and full disks. The VM has those with systemd.
/// </summary>
[Trait("Kind", "Long")]
public sealed class NodeDrillTests
{
    private static readonly string[] s_scenarios =
        ["freeze", "cut-off", "deaf", "mute", "lossy", "node-disk-full"];

    [Fact]
    public Task EachScenarioPassesAndAVolumeElsewhereGoesOn() =>
        DrillCluster.RunAsync("node", async cluster =>
    {
        await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "16M");
        await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
        await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
        (await cluster.AskAsync(DrillCluster.OnGamma("restart", 5))).Refused(6, "systemd does not run");
        (await cluster.AskAsync("freeze", "--node", "alpha", "--confirm", "alpha"))
            .Refused(6, "another node");
        foreach (string scenario in s_scenarios)
        {
            int seconds = DrillCluster.SecondsOf(scenario, scenario == "lossy" ? 4 : 6);
            JsonElement report = await cluster.PassAsync(DrillCluster.OnGamma(scenario, seconds));
            Assert.Equal("db", report.GetProperty("affected")[0].GetProperty("volume").GetString());
        }

        _ = await load.FinishAsync();
    });

    [Fact]
    public Task AnNvmeHostFollowsItsVolume() => DrillCluster.RunAsync("node", async cluster =>
    {
        JsonElement report = await cluster.PassAsync(DrillCluster.OnGamma("nvme-kill", 6));
        Assert.Contains("for NVMe host", $"{report.GetProperty("timeline")}");
    });

    // Nothing starts the killed daemon again, and the drill waits a minute for it.
    [Fact]
    public Task AFaultThatDoesNotEndIsCritical() => DrillCluster.RunAsync("node", async cluster =>
    {
        await cluster.UntilReadyAsync();
        Outcome outcome = await cluster.AskAsync([.. DrillCluster.OnGamma("kill", 6), "--json"]);
        Assert.Equal("inconclusive", DrillCluster.VerdictOf(outcome.Json));
        Assert.Contains("the end of the fault is not confirmed", $"{outcome.Json.GetProperty("reasons")}");
        await cluster.Alpha.UntilEventAsync(EventKinds.DrillStuck);
    });

    [Fact]
    public Task EveryKillPasses() => DrillCluster.RunAsync("node", async cluster =>
    {
        List<double> seconds = [];
        while (seconds.Count < Thoroughness.Of(1, 50))
        {
            JsonElement report = await cluster.PassAsync(DrillCluster.OnGamma("kill", 6));
            Assert.Contains("found node gamma silent", $"{report.GetProperty("fault").GetProperty("proof")}");
            seconds.Add(report.GetProperty("recoverySeconds").GetDouble());
        }

        seconds.Sort();
        double At(double share) => seconds[(int)Math.Ceiling(share * seconds.Count) - 1];
        TestContext.Current.TestOutputHelper?.WriteLine(
            $"recovery after {seconds.Count} kills: least {seconds[0]:F2} s, quartiles {At(0.25):F2}, " +
            $"{At(0.5):F2} and {At(0.75):F2} s, p90 {At(0.9):F2} s, most {seconds[^1]:F2} s");
    });
}
