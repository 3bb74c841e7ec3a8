using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>What two nodes and a witness tell while one after another fails.</summary>
public sealed class WitnessFindingTests
{
    [Fact]
    public async Task EachFailureIsForeseenAndExplained()
    {
        await using TestCluster cluster = await TestCluster.StartWithWitnessAsync(
            set: node => node.Settings["web"] = $"{node.Address}:7453");
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await alpha.ServeAsync("db", "--replicas", "2", "--failover", "auto");
            await alpha.TellsAsync("db", "healthy");
            await SaysAsync(alpha, ["drill", "plan"], "then node beta serves it with one replica",
                "then goes on with one replica", "the next failure would stop it", "no volume would stop");

            await cluster.Witness.KillAsync();
            await alpha.TellsAsync("db", "cannot-degrade");
            await SaysAsync(alpha, ["status"], "witness gamma does not answer", "stands still");
            await cluster.FollowAsync("db", "cannot-degrade");

            await beta.KillAsync();
            Assert.DoesNotContain(
                "replica-learning", await alpha.TellsAsync("db", "replica-excluded", "one-complete-replica"),
                StringComparer.Ordinal);
            await SaysAsync(alpha, ["volume", "show", "db"],
                "degraded", "closed, excluded", "a power cut of node alpha");
            await SaysAsync(alpha, ["volume", "list"], "1 of 2", "depends on the disk of node alpha alone");
            await TheLeaderExportsAsync([alpha, cluster.Witness],
                "qublk_volume_excluded_replicas{volume=\"db\"} 1", "qublk_node_witness{node=\"gamma\"} 1");

            await alpha.KillAsync();
            await beta.StartAsync();
            await beta.TellsAsync("db", "takeover-impossible", "replica-excluded");
            (await beta.AskAsync("volume", "attach", "db", "--nbd", "--takeover", "--yes"))
                .Refused(8, "nothing was changed", "excluded");
            JsonElement waits = await beta.FindingAsync("db", "takeover-impossible");
            Assert.Contains("node beta cannot take over", $"{waits}", StringComparison.Ordinal);
            Assert.Contains("--keep beta --is-off alpha", $"{waits}", StringComparison.Ordinal);
            Assert.Same(alpha, cluster.HostOf(waits));
        });
    }

    // On a busy host a node may answer late, and count as lost for one look.
    private static async Task SaysAsync(TestNode node, string[] command, params string[] phrases)
    {
        string text = "";
        await Wait.UntilAsync(
            async () => Has(text = (await node.AskAsync(command)).Text, phrases), () => text);
        TestContext.Current.TestOutputHelper?.WriteLine(text);
    }

    internal static async Task TheLeaderExportsAsync(TestNode[] nodes, params string[] lines)
    {
        using var web = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        await Wait.UntilAsync(
            async () => Has(string.Concat(await Task.WhenAll(
                nodes.Select(node => web.GetStringAsync($"http://{node.Address}:7453/metrics")))), lines),
            () => $"no node exports {string.Join(", ", lines)}");
    }

    private static bool Has(string text, string[] parts) =>
        parts.All(part => text.Contains(part, StringComparison.Ordinal));
}
