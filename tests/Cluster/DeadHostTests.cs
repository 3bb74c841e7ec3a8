using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Monitoring;
using Ublk.Tests.Cluster.Services;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>A dead host gets one verdict, one notification and one command.</summary>
public sealed class DeadHostTests
{
    private const int Failure = 1, Usage = 2, NotFound = 5, Busy = 6;

    [Fact]
    public async Task OneNotificationAndOneCommandBringItsVolumesBack()
    {
        await using TestWebhook webhook = await TestWebhook.StartAsync();
        await using TestCluster cluster =
            await TestCluster.StartAsync(set: node => node.Settings["notify"] = $"{webhook.Url}/events");
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            byte[] bytes = await PrepareAsync(cluster);
            Assert.StartsWith("Healthy: every node answers", (await alpha.DoAsync("status")).Output);
            (await alpha.TypeAsync("node takeover gamma --yes")).Refused(Busy, "node gamma is running");
            (await alpha.TypeAsync("node takeover zeta --yes")).Refused(NotFound, "no node zeta");
            (await alpha.TypeAsync("node takeover gamma --to gamma")).Refused(Usage, "from itself");

            int before = webhook.Taken.Count;
            await gamma.KillAsync();
            await UntilRecordedAsync(cluster, "host-silent: ", 4);
            await UntilRecordedAsync(cluster, "replica-out-of-sync: ", 2);
            string status = (await alpha.DoAsync("status")).Output;
            Assert.StartsWith(
                "Critical: 4 volumes need attention now\n" +
                "critical node gamma: no answer; other nodes can take over 2 volumes\n" +
                "         -> qublk node takeover gamma\n", status);

            Assert.Equal(
                "volume db goes to node beta\nvolume docs goes to node beta\n" +
                "left to Kubernetes: claim\nleft to Proxmox VE: pve.vm-100-disk-0\n",
                (await alpha.TypeAsync("node takeover gamma --to beta --plan")).Done().Output);
            (await alpha.TypeAsync("node takeover gamma")).Refused(Usage, "--yes");
            Assert.Equal("gamma", HostOf(await alpha.VolumeAsync("db")));

            Outcome done = (await alpha.TypeAsync("node takeover gamma --to beta --yes")).Done();
            Assert.Matches("volume db is attached to beta: nbd.*\nvolume docs .*, read-only\n", done.Output);
            AdminRequests.AreSame(bytes, await beta.BytesAsync("db"));
            _ = await beta.FillAsync("db", 1, seed: 2);
            Assert.Equal("gamma", HostOf(await alpha.VolumeAsync("claim")));
            Assert.Equal("gamma", HostOf(await alpha.VolumeAsync("pve.vm-100-disk-0")));

            await UntilRecordedAsync(cluster, "replica-out-of-sync: ", 4);
            await gamma.StartAsync();
            await webhook.UntilAsync("node-heard", "gamma");
            Posted told = Assert.Single(
                webhook.Taken.Skip(before), one => one["ends"] == "" && one["kind"] != "daemon-died" &&
                    one["node"] != "gamma" && one["kind"] != "metadata-no-leader");
            Assert.Equal(("node-silent", "critical"), (told["kind"], told["severity"]));
            Assert.EndsWith("run 'qublk node takeover gamma'", told["text"]);
        });
    }

    [Fact]
    public async Task StatusNamesTheBackupsOfASilentNodeOnceAndAVolumeWithoutAQuorumStays()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
            string repository = $"{Path.GetDirectoryName(alpha.Log)}/repository";
            await alpha.DoAsync("backup", "init", repository);
            foreach (string name in (string[])["one", "two"])
            {
                await gamma.ServeAsync(new VolumeRequest { Name = name, SizeBytes = 1 << 20 });
                await gamma.DoAsync("backup", "schedule", "set", repository, name);
            }

            await gamma.ServeAsync(
                new VolumeRequest { Name = "lone", SizeBytes = 1 << 20, Nodes = ["gamma"] });
            await UntilRecordedAsync(cluster, "backup-done", 2);
            await gamma.KillAsync();
            await UntilRecordedAsync(cluster, "node-silent: ", 1);
            string status = (await alpha.DoAsync("status")).Output;
            Assert.Equal(1, status.AsSpan().Count("no backups"));
            Assert.Contains("volumes one and two get no backups while node gamma", status);

            Outcome partly = await alpha.TypeAsync("node takeover gamma --yes --json");
            Assert.Equal(Failure, partly.Code);
            Assert.Equal(
                [("lone", false), ("one", true), ("two", true)],
                partly.Json.GetProperty("volumes").EnumerateArray()
                    .Select(one => ($"{one.GetProperty("name")}", one.Member("to") is not null)).Order());
            Assert.Equal("gamma", HostOf(await alpha.VolumeAsync("lone")));
        });
    }

    [Fact]
    public Task APausedServiceIsTakenOverToo() => ServiceCluster.RunAsync(async cluster =>
    {
        await cluster.CreateAsync(cluster.Gamma);
        await cluster.SettleAsync();
        await cluster.Alpha.DoAsync("service", "pause", "web");
        await cluster.Gamma.KillAsync();
        await UntilRecordedAsync(cluster.All, "node-silent: ", 1);
        Assert.Contains("-> qublk node takeover gamma", (await cluster.Alpha.DoAsync("status")).Output);
        Assert.Equal(
            "service web starts on node beta\n",
            (await cluster.Alpha.TypeAsync("node takeover gamma --to beta --yes")).Done().Output);
        await Wait.UntilAsync(
            async () => (await cluster.HoldersAsync()).Contains(cluster.Beta), () => "beta has no address");
        await cluster.Alpha.DoAsync("service", "resume", "web");
        Assert.Equal("beta", await cluster.RunningElsewhereAsync(cluster.Gamma));
    });

    private static async Task<byte[]> PrepareAsync(TestCluster cluster)
    {
        (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
        (string Name, TestNode Host)[] volumes =
            [("claim", gamma), ("db", gamma), ("pve.vm-100-disk-0", gamma), ("web", alpha), ("auto", gamma)];
        await Task.WhenAll(volumes.Select(
            one => one.Host.ServeAsync(new VolumeRequest { Name = one.Name, SizeBytes = 2 << 20 })));
        await alpha.DoAsync("volume", "label", "claim", "qublk.csi/claim=data", "qublk.csi/namespace=shop");
        await alpha.DoAsync("volume", "set", "auto", "--failover", "auto");
        await alpha.DoAsync("volume", "create", "docs", "--size", "1M");
        await gamma.DoAsync("volume", "attach", "docs", "--read-only", "--nbd");
        await TestCluster.UntilAsync(
            alpha, status => $"{status.GetProperty("health").GetProperty("severity")}" == "ok", "is healthy");
        return await gamma.FillAsync("db", 2, seed: 1);
    }

    private static string? HostOf(JsonElement? volume) =>
        volume?.Member("attachment")?.GetProperty("node").GetString();

    private static Task UntilRecordedAsync(TestCluster cluster, string text, int count) => Wait.UntilAsync(
        () => Task.FromResult(cluster.Nodes.Sum(node => node.ReadLog().AsSpan().Count(text)) >= count),
        () => $"the logs have fewer than {count} of '{text}'");
}
