using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>What 'volume explain' reports is true.</summary>
public sealed class ExplanationTests
{
    [Fact]
    public async Task AnAttachWithoutAQuorumIsExplainedAsClaiming()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(4);
        await cluster.GuardAsync(async () =>
        {
            TestNode delta = cluster.Nodes[3];
            await cluster.Alpha.DoAsync(
                "volume", "create", "db", "--size", "64M", "--node", "beta", "--node", "delta");
            await delta.KillAsync();
            Task<Outcome> attach = cluster.Alpha.AskAsync("volume", "attach", "db", "--nbd");
            string[] codes = await cluster.Beta.TellsAsync("db", "claiming-without-quorum");
            Assert.DoesNotContain("attached-not-running", codes, StringComparer.Ordinal);
            await cluster.FollowAsync("db", "claiming-without-quorum");
            (await attach).Done();
            await cluster.Beta.TellsAsync("db", "healthy");
        });
    }

    [Fact]
    public async Task ANodeThatStandsStillHoldsNobodyUp()
    {
        await using TestCluster cluster =
            await TestCluster.StartAsync(set: node => node.HasDefaultStatusTimeout = true);
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            cluster.Gamma.Freeze();
            Assert.Equal("node gamma has not answered within 0.35 s", await ProblemAsync());

            // Neither the output after a change nor a repeated query waits for it.
            await cluster.Alpha.DoAsync("volume", "set", "db", "--failover", "auto");
            Assert.Equal("node gamma has not answered within 0.1 s", await ProblemAsync());
            cluster.Gamma.Thaw();
            await TestCluster.UntilAsync(
                cluster.Alpha, status => ProblemIn(status) is null, "gamma answers");
        });

        async Task<string?> ProblemAsync() => ProblemIn(await cluster.Alpha.StatusAsync());

        static string? ProblemIn(JsonElement status) => status.GetProperty("nodes").EnumerateArray()
            .Single(node => node.GetProperty("name").GetString() == "gamma").Member("problem")?.GetString();
    }

    [Fact]
    public async Task AVolumeIsLostToAnotherNode()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            // The write quorum is two of two, so this volume cannot fail over if one replica is down.
            string[] create = ["volume", "create", "pair", "--size", "64M", "--failover", "auto"];
            await cluster.Alpha.DoAsync([.. create, "--node", "alpha", "--node", "beta"]);
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M", "--failover", "auto");
            foreach (string volume in (string[])["pair", "db"])
            {
                await cluster.Alpha.DoAsync("volume", "attach", volume, "--nbd");
            }

            await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
            cluster.Beta.Freeze();
            cluster.Gamma.Freeze();
            await cluster.Alpha.TellsAsync("db", "lease-lost");
            cluster.Beta.Thaw();
            cluster.Gamma.Thaw();
            await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");

            cluster.Alpha.Freeze();
            await cluster.Beta.TellsAsync("db", "failed-over");
            await cluster.Beta.TellsAsync("pair", "control-acts");
            cluster.Alpha.Thaw();
            await cluster.Alpha.TellsAsync("db", "attached-elsewhere-now");
        });
    }

    [Fact]
    public async Task DiskProblemsProduceTheirFindings()
    {
        Assert.SkipUnless(Signals.IsRoot, "disks in memory need root");
        await using TestCluster cluster = await TestCluster.StartAsync(diskMebibytes: 192);
        await cluster.GuardAsync(async () =>
        {
            foreach ((string volume, string[] options) in ((string, string[])[])
                [("db", []), ("one", ["--replicas", "1"])])
            {
                await cluster.Alpha.DoAsync(["volume", "create", volume, "--size", "16M", .. options]);
                await cluster.Alpha.DoAsync("volume", "attach", volume, "--nbd");
                await TestCluster.UntilInSyncAsync(cluster.Alpha, volume);
                using NbdClient client = await NbdClient.ConnectAsync(
                    cluster.Alpha.SocketOf(volume), volume, default);
                Assert.Equal(0u, await client.WriteAsync(0, new BlockRecord(0).Fill(1), isFua: true));
                await RotAsync(cluster.ImagesOf((await cluster.Alpha.VolumeAsync(volume))!.Value)[0]);
                await cluster.Alpha.AskAsync("volume", "scrub", volume);
            }

            await cluster.Beta.TellsAsync("db", "scrub-repaired");
            await cluster.Beta.TellsAsync("one", "scrub-not-repaired", "replica-damaged");
            string[] nodes = [.. cluster.Nodes.SelectMany(node => new[] { "--node", node.Name })];
            await cluster.Alpha.DoAsync("cluster", "set", "--overcommit", "20");
            await cluster.Alpha.DoAsync(["volume", "create", "thin", "--size", "1G", .. nodes]);
            await cluster.Beta.TellsAsync("thin", "node-disk-short");
            await File.WriteAllTextAsync(Path.Combine(cluster.Gamma.Data, "replicas", "old.img"), "");
            await cluster.Beta.TellsAsync("db", "node-orphan-files");
            cluster.Disks[2].Fill();
            await cluster.Beta.TellsAsync("db", "node-disk-nearly-full");
            await FullDiskIsNamedAsync(cluster, "db");
        });
    }

    // Gamma has no room for a write, and after the move none for the copy of it.
    private static async Task FullDiskIsNamedAsync(TestCluster cluster, string volume)
    {
        using (NbdClient client = await NbdClient.ConnectAsync(
            cluster.Alpha.SocketOf(volume), volume, default))
        {
            byte[] data = new byte[1 << 20];
            new Random(1).NextBytes(data);
            Assert.Equal(0u, await client.WriteAsync(8 << 20, data, isFua: true));
        }

        await cluster.Alpha.DoAsync("volume", "move", volume, "beta");
        await TestCluster.UntilVolumeAsync(
            cluster.Beta, volume,
            view => view.GetProperty("replicas").EnumerateArray().Any(replica => replica.Member("problem")
                ?.GetString()?.Contains("its disk is full", StringComparison.Ordinal) == true),
            "names the full disk");
    }

    // Silently corrupts a block on disk.
    private static async Task RotAsync(string image) => _ = (await Qublk.ProgramAsync(
        new Dictionary<string, string>(StringComparer.Ordinal),
        "dd", "if=/dev/urandom", $"of={image}", "bs=4096", "count=1", "conv=notrunc")).Done();
}
