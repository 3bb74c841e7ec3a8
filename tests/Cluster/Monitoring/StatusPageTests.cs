using System.Net;
using Ublk.Node.Drills.History;
using Ublk.Testing;
using Ublk.Tests.Cluster.Nvme;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>One page stays open in Chromium through the life of a cluster, and is never reloaded.</summary>
[Trait("Kind", "Long")]
public sealed class StatusPageTests
{
    private const int Port = 7480;
    private const string Markup = "<img src=x onerror=alert(1)>";
    private const string Healthy = "Healthy: every node answers, and no volume has a problem";
    private const int Mebibytes = 384;

    [Fact]
    public async Task ThePageFollowsAClusterFromItsBeginningToItsEnd()
    {
        await using var browser = new Browser();
        await using TestCluster cluster = await TestCluster.PrepareAsync(3, node =>
        {
            node.Settings["web"] =
                node.Name == "beta" ? $"0.0.0.0:{Ports.Take()}" : $"{node.Address}:{Port}";
            node.Settings["drills"] = "volume";
        });
        await cluster.GuardAsync(async () =>
        {
            await BeginAsync(cluster, browser);
            await AgreeWithThePlanAsync(cluster, browser);
            await ShowLoadAndReportsAsync(cluster, browser);
            await LogInAndOutAsync(cluster.Beta, browser);
            await browser.DoAsync("worksByKeyboard");
            await browser.DoAsync("looksRight", "healthy");
            await LoseANodeAndResyncAsync(cluster, browser);
            await LoseTheClusterAsync(cluster, browser);
            await browser.DoAsync("behaved");
        });
    }

    [Fact]
    public async Task ThePageShowsThePathsOfAnNvmeHost()
    {
        await using var browser = new Browser();
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2, set: node =>
            (node.Settings["web"], node.Settings["nvme"]) = ($"{node.Address}:{Port}", "on"));
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await using NvmeClient host = NvmeBed.Connect(await alpha.ExportAsync("db"), alpha);
            await browser.DoAsync("open", $"http://{alpha.Address}:{Port}/");
            await browser.DoAsync("opensVolume", "db");
            await browser.DoAsync("shows", ".details", NvmeBed.Host);
            await browser.DoAsync("shows", ".details", "alpha optimized, beta unconnected");
            await browser.DoAsync("looksRight", "nvme");
        });
    }

    private static async Task BeginAsync(TestCluster cluster, Browser browser)
    {
        await browser.DoAsync("open", $"http://{cluster.Alpha.Address}:{Port}/");
        await browser.DoAsync("begins", "Unknown: this node belongs to no cluster yet");
        await browser.DoAsync("shows", "#notice", "qublk node init --address HOST");
        await browser.DoAsync("looksRight", "new");
        await cluster.JoinAsync(3);
        await browser.DoAsync("answers", "yes");
        await browser.DoAsync("shows", "#answer", "No volume is attached");
        await browser.DoAsync("shows", "#node-counts", "3 up");
        await browser.DoAsync("shows", "#volume-list", "There are no volumes yet");
        await browser.DoAsync("picture", "empty");
    }

    private static async Task AgreeWithThePlanAsync(TestCluster cluster, Browser browser)
    {
        await Task.WhenAll(
            AttachAsync(cluster.Alpha, "db", [$"{Mebibytes}M", "--failover", "auto"]),
            AttachAsync(cluster.Beta, "logs", ["64M"], Path.Combine(cluster.Beta.Run, Markup)),
            cluster.Gamma.DoAsync("volume", "create", "archive", "--size", "32M", "--node", "beta", "--node",
                "gamma", "--quorum", "1"));
        await browser.DoAsync("answers",
            "no, because detached volume archive could not be attached without node beta or gamma");
        await cluster.Alpha.DoAsync("volume", "delete", "archive", "--yes");
        await cluster.Alpha.DoAsync("volume", "create", "archive", "--size", "32M");
        await browser.DoAsync("answers", "yes, but volume logs would need a takeover");
        await browser.DoAsync("begins", Healthy);
        await browser.DoAsync("shows", "li.node[data-node=beta]", "If lost: 1 volume needs a takeover");
        await PlanEndsWithAsync(cluster, 0);
        await browser.DoAsync("picture", "manual");
        await cluster.Alpha.DoAsync("volume", "set", "logs", "--failover", "auto");
        await browser.DoAsync("answers", "yes");
        await browser.DoAsync("keepsRequestsApart");
        await browser.DoAsync("showsAsText", Markup);
        await cluster.Alpha.DoAsync("snapshot", "create", "logs");
        await browser.DoAsync("shows", "[data-volume=logs] .column-snapshots", "1 (1 min ago)");
        await browser.DoAsync("shows", "[data-volume=archive] .column-used", "B");
    }

    private static async Task ShowLoadAndReportsAsync(TestCluster cluster, Browser browser)
    {
        await using (BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db"))
        {
            await browser.DoAsync("plots", "db", "busy");
            await browser.DoAsync("plots", "logs", "idle");
            await browser.DoAsync("plots", "", "busy");
            _ = await load.FinishAsync();
        }

        // Beta keeps the report, and alpha serves it.
        await cluster.Beta.DoAsync("drill", "run", "metadata-restore", "--reason", Markup);
        await browser.DoAsync("opensReport", "metadata-restore", Markup);
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        foreach ((string path, HttpStatusCode status, string words) in new[]
        {
            ("drills/..%2Fnode.json", HttpStatusCode.BadRequest, "names no drill"),
            ("drills/20200101-000000-0000", HttpStatusCode.NotFound, "qublk drill status"),
            ("page/openapi.json", HttpStatusCode.NotFound, "has no file"),
            ("data/cluster?rows=-1", HttpStatusCode.BadRequest, "from 0 to 500"),
            ("data/load?volume=none", HttpStatusCode.NotFound, "qublk volume list"),
        })
        {
            using HttpResponseMessage reply =
                await client.GetAsync($"http://{cluster.Alpha.Address}:{Port}/{path}");
            Assert.Contains(words, await reply.Content.ReadAsStringAsync());
            Assert.Equal(status, reply.StatusCode);
        }
    }

    private static async Task LogInAndOutAsync(TestNode node, Browser browser)
    {
        string password = (await node.DoAsync("login", "create", "guest")).Output.Trim();
        await browser.DoAsync(
            "logsIn", $"https://guest:{password}@{node.Settings["web"].Replace("0.0.0.0", node.Address)}/");
        await node.DoAsync("login", "revoke", "guest");
        await browser.DoAsync("isLoggedOut");
    }

    private static async Task LoseANodeAndResyncAsync(TestCluster cluster, Browser browser)
    {
        TestNode gamma = cluster.Gamma;
        await gamma.KillAsync();
        await browser.DoAsync("answers", "no, because 2 volumes would stop without node alpha or beta");
        await browser.DoAsync("begins", "Warning: node gamma does not answer");
        await browser.DoAsync("shows", "#capacity", "The disks of node gamma are not counted");
        await browser.DoAsync("shows", "#event-list", "heartbeats from node gamma");
        await Task.WhenAll(
            browser.DoAsync("looksRight", "lost"), PlanEndsWithAsync(cluster, 10), FillAsync(cluster.Alpha));
        gamma.Launch();
        await TestCluster.UntilVolumeAsync(cluster.Alpha, "db", volume => volume.GetProperty("replicas")
            .EnumerateArray().Any(one => one.GetProperty("stage").GetString() == "resyncing"), "resyncs");

        // A quick host would be done between two refreshes, so gamma runs only now and then.
        Task seen = browser.DoAsync("resyncMoves", "db", "gamma");
        while (!seen.IsCompleted)
        {
            Signals.Send(gamma.ProcessId, Signals.Stop);
            await Task.Delay(200);
            gamma.Thaw();
            await Task.Delay(20);
        }

        await seen;
        await browser.DoAsync("answers", "yes");
        await browser.DoAsync("shows", "#volume-counts", "2 healthy");
    }

    private static async Task LoseTheClusterAsync(TestCluster cluster, Browser browser)
    {
        // A frozen daemon keeps its connections open, so no request fails at once.
        cluster.Alpha.Freeze();
        await browser.DoAsync("answers", "unknown, because this page cannot reach node alpha");
        await browser.DoAsync("begins", "Unknown: this page cannot reach node alpha");
        await browser.DoAsync("shows", "#notice", "may be wrong by now");
        await browser.DoAsync("looksRight", "stale");
        await Task.WhenAll(cluster.Beta.KillAsync(), cluster.Gamma.KillAsync());
        cluster.Alpha.Thaw();
        await browser.DoAsync(
            "answers", "no, because the metadata has no leader, so no volume could fail over now");
        await browser.DoAsync("begins", "Critical: the metadata has no leader");
        await browser.DoAsync("shows", "#node-counts", "2 not answering");
        await browser.DoAsync("picture", "leaderless");
    }

    private static async Task AttachAsync(TestNode node, string volume, string[] size, params string[] socket)
    {
        await node.DoAsync(["volume", "create", volume, "--size", .. size]);
        await node.DoAsync(["volume", "attach", volume, "--nbd", .. socket]);
    }

    private static async Task FillAsync(TestNode host)
    {
        using NbdClient client = await NbdClient.ConnectAsync(host.SocketOf("db"), "db", default);
        byte[] data = new byte[1 << 20];
        new Random(1).NextBytes(data);
        for (long offset = 0; offset < client.SizeBytes; offset += data.Length)
        {
            Assert.Equal(0u, await client.WriteAsync(offset, data, isFua: false));
        }
    }

    private static async Task PlanEndsWithAsync(TestCluster cluster, int code)
    {
        Outcome? plan = null;
        await Wait.UntilAsync(
            async () => (plan = await cluster.Alpha.AskAsync("drill", "plan")).Code == code,
            () => plan!.Text);
    }
}
