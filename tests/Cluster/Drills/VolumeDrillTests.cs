using System.Text.Json;
using Ublk.Node.Drills;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Drills;

/// <summary>Drills of levels 0 to 2, beside a volume of the operator that is under load.</summary>
[Trait("Kind", "Long")]
public sealed class VolumeDrillTests
{
    private static readonly Scenario[] s_levelOne = [.. Scenarios.All.Where(one => one.LevelOn(null) == 1)];

    [Fact]
    public Task EachScenarioPassesAndAnotherVolumeSeesNoError() =>
        DrillCluster.RunAsync("volume", async cluster =>
    {
        await using BlockLoad load = await BeginAsync(cluster);
        foreach (Scenario scenario in s_levelOne)
        {
            string[] ending = scenario.Harm == Harm.LinkMute ? ["--reset"] : [];
            JsonElement report = await cluster.PassAsync([.. Shortest(scenario), .. ending]);
            Assert.NotEmpty(report.GetProperty("fault").GetProperty("proof").EnumerateArray());
            Assert.Equal(5, report.GetProperty("selfTest").EnumerateArray()
                .Count(planted => planted.GetProperty("isFound").GetBoolean()));
            Assert.Empty(report.GetProperty("affected").EnumerateArray());
        }

        _ = await cluster.PassAsync("metadata-restore");

        // The load's own connection, and the one that reads everything back.
        Assert.Equal(2, (await load.FinishAsync()).Connections);
        Outcome verified = await cluster.Gamma.DoAsync("drill", "verify", $"{cluster.Alpha.Data}/drills",
            "--authority", $"{cluster.Gamma.Data}/authority.pem", "--json");
        Assert.Equal(s_levelOne.Length + 1, verified.Json.GetProperty("checked").GetArrayLength());
    });

    [Fact]
    public Task ANamedVolumeIsWatchedAndNeverWritten() => DrillCluster.RunAsync("volume", async cluster =>
    {
        await using (BlockLoad load = await BeginAsync(cluster))
        {
            (await cluster.AskAsync("disk-slow", "--volume", "db")).Refused(2, "--confirm db");
            JsonElement report = await cluster.PassAsync(
                "disk-slow", "--volume", "db", "--confirm", "db", "--for", "2s", "--probe", "true");
            Assert.Equal(2, report.GetProperty("level").GetInt32());
            Assert.Contains("the probe failed in 0 of", $"{report.GetProperty("observations")}");
            _ = await load.FinishAsync();
        }

        await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
        string image = cluster.All.ImagesOf((await cluster.Alpha.VolumeAsync("db"))!.Value)[0];
        string before = ImageDigest.Of(image);
        _ = await cluster.PassAsync("move", "--volume", "db", "--confirm", "db");
        await TestCluster.UntilServedAsync(cluster.Alpha, "db", cluster.All.Beta);
        (await cluster.AskAsync("fence", "--volume", "db", "--confirm", "db"))
            .Refused(6, "--accept-io-errors db");
        _ = await cluster.PassAsync("fence", "--volume", "db", "--confirm", "db", "--accept-io-errors", "db");
        Assert.Equal(before, ImageDigest.Of(image));
    });

    [Fact]
    public Task AMoveWhoseCoordinatorDiesHalfWayIsUndone() => DrillCluster.RunAsync("volume", async cluster =>
    {
        // The hook runs within the detach of the operator's volume.
        cluster.Gamma.Settings["hook"] = ShellScript.Write(
            Path.Combine(cluster.Gamma.Run, "hook"), $"[ $1 = start ] || kill -9 {cluster.Alpha.ProcessId}");
        await cluster.Gamma.TerminateAsync();
        await cluster.Gamma.StartAsync();
        await cluster.UntilReadyAsync();
        await cluster.Gamma.DoAsync("volume", "create", "db", "--size", "16M");
        await cluster.Gamma.DoAsync("volume", "attach", "db", "--nbd");
        await cluster.UntilReadyAsync();
        Outcome cut = await cluster.AskAsync("move", "--volume", "db", "--confirm", "db");
        Assert.Contains("closes the drill at its next start", cut.Error);
        await TestCluster.UntilVolumeAsync(
            cluster.Gamma, "db", volume => volume.Member("attachment") is null, "is detached");
        await cluster.Alpha.StartAsync();
        await TestCluster.UntilServedAsync(cluster.Alpha, "db", cluster.Gamma);
    });

    // For 'eng/bench drills'. Each drill is compared with as long a time without one, right after it.
    [Fact(Explicit = true)]
    [Trait("Kind", "Measurement")]
    public Task AnotherVolumeStallsAsWithoutADrill() => DrillCluster.RunAsync("volume", async cluster =>
    {
        await using BlockLoad load = await BeginAsync(cluster);
        foreach (Scenario scenario in s_levelOne)
        {
            load.ForgetStalls();
            long began = TimeProvider.System.GetTimestamp();
            await cluster.Alpha.DoAsync(["drill", "run", .. Shortest(scenario), "--steady", "1s"]);
            (TimeSpan with, TimeSpan time) = (load.LatestStall, TimeProvider.System.GetElapsedTime(began));
            load.ForgetStalls();
            await Task.Delay(time);
            TestContext.Current.TestOutputHelper?.WriteLine($"{scenario.Name}: longest stall " +
                $"{with.TotalMilliseconds:F0} ms, without {load.LatestStall.TotalMilliseconds:F0} ms");
        }

        _ = await load.FinishAsync();
    });

    // At the tests' rate, the longer faults overflow the writer's window and so end with a resync.
    private static string[] Shortest(Scenario scenario) =>
        [scenario.Name, "--for", scenario.Harm is Harm.LinkCut or Harm.LinkMute ? "7s" : "4s"];

    private static async Task<BlockLoad> BeginAsync(DrillCluster cluster)
    {
        await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "16M");
        await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
        return await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
    }
}
