using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>
/// No other node reaches the repository of a schedule, so everything says when its node goes.
/// </summary>
public sealed class StrandedScheduleTests
{
    private const string Stranded = "db gets no more backups: node gamma, which ran its schedule";

    [Fact]
    public async Task ALostAReplacedAndARemovedNodeAreNamedAtOnce()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
            string repository = $"{Path.GetDirectoryName(alpha.Log)}/repository";
            string hidden = $"{repository}-away";
            await alpha.CreateAsync("db", "--node", "alpha");
            await alpha.DoAsync("backup", "init", repository);
            await gamma.DoAsync("backup", "schedule", "set", repository, "db", "--keep-daily", "7");
            await gamma.UntilLoggedAsync("backup-done");
            string token = await cluster.TokenAsync();

            Directory.Move(repository, hidden);
            await gamma.DestroyAsync();
            await cluster.UntilMissedAsync(gamma);
            Assert.Contains("gets no backups while node gamma", (await alpha.DoAsync("status")).Output);
            await alpha.TellsAsync("db", "backup-node-away");

            await gamma.StartAsync();
            await TestCluster.UntilAsync(
                alpha, status => status.Member("leader")?.GetString() is "alpha" or "beta", "is led");
            string joined = (await gamma.DoAsync("node", "join", token, "--replaces", "gamma")).Error;
            await IsStrandedAsync(alpha, joined);
            await UntilToldAsync(cluster, "backup-stranded");
            Directory.Move(hidden, repository);
            await gamma.TypeAdviceAsync(joined, "backup schedule set");
            await UntilToldAsync(cluster, "backup-rescheduled");
            Assert.DoesNotContain(
                "backup-node-away", (await gamma.DoAsync("volume", "explain", "db")).Output);

            await Wait.UntilAsync(
                () => Task.FromResult(gamma.ReadLog().Split("backup-done").Length > 2), () => "no backup");
            Directory.Move(repository, hidden);
            Assert.Contains(
                "the backups of volume db end when node gamma",
                (await alpha.DoAsync("node", "drain", "gamma")).Error);
            string removed = (await alpha.DoAsync("node", "remove", "gamma", "--yes")).Error;
            await IsStrandedAsync(alpha, removed);
            Directory.Move(hidden, repository);
            await alpha.TypeAdviceAsync(removed, "backup schedule set");
            await alpha.UntilLoggedAsync("backup-done");
        });
    }

    private static async Task IsStrandedAsync(TestNode node, string said)
    {
        Assert.Contains(Stranded, said);
        Assert.Contains(Stranded, (await node.DoAsync("status")).Output);
        Assert.Contains(Stranded, (await node.DoAsync("backup", "schedule", "show", "db")).Output);
        Assert.Contains(
            "Node gamma, which ran its schedule,", (await node.AskAsync("volume", "explain", "db")).Output);
    }

    private static Task UntilToldAsync(TestCluster cluster, string kind) => Wait.UntilAsync(
        () => Task.FromResult(cluster.Nodes.Any(node => node.ReadLog().Contains(kind))),
        () => $"no node tells {kind}");
}
