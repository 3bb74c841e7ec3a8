using System.Net;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Cluster.Drills;

/// <summary>What keeps a drill from running, what aborts it, and what makes it fail.</summary>
[Trait("Kind", "Long")]
public sealed class DrillGuardTests
{
    [Fact]
    public Task NothingRunsUnlessEveryNodeAllowsIt() => DrillCluster.RunAsync("volume", async cluster =>
    {
        await cluster.UntilReadyAsync();
        (await cluster.AskAsync(DrillCluster.OnGamma("freeze", 5))).Refused(6, "node gamma", "\"node\"");
        await cluster.Gamma.DoAsync("drill", "stop", "--all");
        (await cluster.AskAsync("fence"))
            .Refused(6, "node alpha, node beta, node gamma", "qublk drill allow");
        await cluster.Alpha.DoAsync("drill", "allow");

        // A volume of the operator with the drill volume's name is never touched.
        await cluster.Alpha.DoAsync("volume", "create", "qublk-drill", "--size", "16M");
        (await cluster.AskAsync("fence")).Refused(6, "a volume of yours");
        await cluster.Alpha.DoAsync("drill", "clean");
        await cluster.Alpha.DoAsync("volume", "delete", "qublk-drill", "--yes");

        await cluster.KillAgentAsync(cluster.Gamma);
        (await cluster.AskAsync("fence")).Refused(6, "node gamma", "qublk-drill.service");
        await cluster.Gamma.TerminateAsync();
        (await cluster.AskAsync("fence")).Refused(6, "node gamma does not answer");
        _ = cluster.Gamma.Settings.Remove("drills");
        await cluster.Gamma.StartAsync();
        (await cluster.Gamma.AskAsync("drill", "run", "metadata-restore")).Refused(6, "do not allow");
        await Wait.UntilAsync(
            async () =>
                (await cluster.AskAsync("fence")).Refused(6).Error.Contains("gamma: its settings do not"),
            () => "gamma's settings are not named");
        Assert.Empty((await cluster.Alpha.DoAsync("drill", "status", "--json")).Json.GetProperty("drills")
            .EnumerateArray());
        await RefusesStrangersAsync(cluster.Alpha);
    });

    [Fact]
    public Task OneDrillRunsAtATimeAndTheHealthCheckAbortsIt() =>
        DrillCluster.RunAsync("volume", async cluster =>
    {
        await cluster.UntilReadyAsync();
        string sick = Path.Combine(cluster.Alpha.Run, "sick");
        (await cluster.AskAsync("fence", "--abort-if", "false")).Refused(6, "no drill was started");
        Task<Outcome> running =
            cluster.AskAsync("link-slow", "--for", "60s", "--abort-if", $"test ! -e {sick}");
        string drill = await cluster.UntilStageAsync(DrillStage.Active);
        (await cluster.AskAsync("fence")).Refused(6, drill);
        (await cluster.Gamma.AskAsync("drill", "run", "fence")).Refused(6, "another drill runs");
        (await cluster.Gamma.AskAsync("drill", "clean")).Refused(6, drill);
        await File.WriteAllTextAsync(sick, "");
        Outcome outcome = await running;
        Assert.True(outcome.Code == 11, outcome.Text);
        Assert.Contains("health check failed", outcome.Output);
        JsonElement fault = (await cluster.ReportAsync(drill)).GetProperty("fault");
        Assert.True(fault.GetProperty("endSecond").GetDouble() < fault.GetProperty("deadlineSecond")
            .GetDouble() - 20);
    });

    [Fact]
    public Task WritesThatAreReallyLostFailTheDrill() => DrillCluster.RunAsync("volume", async cluster =>
    {
        await cluster.UntilReadyAsync();
        Task<Outcome> running = cluster.AskAsync("link-slow", "--for", "20s");
        string drill = await cluster.UntilStageAsync(DrillStage.Active);
        foreach (string image in cluster.All.ImagesOf(
            (await cluster.Alpha.VolumeAsync("qublk-drill"))!.Value))
        {
            using FileHandle file = FileHandle.Open(image, FileAccess.ReadWrite);
            Assert.Equal(0, file.Zero(0, 1 << 20));
        }

        Outcome outcome = await running;
        Assert.True(outcome.Code == 10, outcome.Text);
        Assert.Contains("read the old value 0", outcome.Output);
        await cluster.Alpha.UntilEventAsync(EventKinds.DrillFailed);

        // The evidence stays, and any node hands out the report.
        (await cluster.AskAsync("fence")).Refused(6, "qublk drill clean");
        await cluster.Gamma.DoAsync("drill", "report", "--to", cluster.Gamma.Run);
        string copy = Path.Combine(cluster.Gamma.Run, drill);
        (await cluster.Gamma.AskAsync("drill", "verify", copy)).Refused(2, "--authority");
        Assert.Contains("FAIL", (await cluster.Gamma.DoAsync(
            "drill", "verify", copy, "--authority", $"{cluster.Gamma.Data}/authority.pem")).Output);
        Assert.Contains("recovery", (await cluster.Gamma.DoAsync("drill", "compare", drill, copy)).Output);
        await cluster.Gamma.DoAsync("drill", "clean");
        await cluster.UntilReadyAsync();
    });

    private static async Task RefusesStrangersAsync(TestNode node)
    {
        using var handler = new SocketsHttpHandler { UseProxy = false };
#pragma warning disable CA5359, MA0039 // A stranger to the test's own node, whose authority it does not know.
        handler.SslOptions.RemoteCertificateValidationCallback = (_, _, _, _) => true;
#pragma warning restore CA5359, MA0039
        using var stranger = new HttpClient(handler);
        foreach (string path in (string[])["drill/arm", "drill/stop", "drill/list", "drill/what-if",
            "audit/read"])
        {
            using var body = new StringContent("{}");
            using HttpResponseMessage answer =
                await stranger.PostAsync($"https://{node.Address}:7451/v1/{path}", body);
            Assert.Equal(HttpStatusCode.Forbidden, answer.StatusCode);
        }
    }
}
