using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Raft;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>The metadata's log is compacted at its real interval, in daemons with locked memory.</summary>
[Trait("Kind", "Compaction")]
public sealed class CompactionTests
{
    private const long Interval = RaftLogOptions.SnapshotInterval;
    private const int EntriesPerPage = 64;
    private const int Clients = 8;

    [Fact]
    public async Task AClusterServesThroughTwoCompactionsAndAVoterCatchesUpAcrossOne()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode absent) = (cluster.Alpha, cluster.Gamma);
            Assert.All(cluster.Nodes, RequireLockedMemory);
            await alpha.ServeAsync("db");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            load.Rest = TimeSpan.FromMilliseconds(100);
            await ChangeUntilCompactedAsync(cluster.Nodes, Interval);
            await Task.WhenAll(cluster.Nodes.Select(node => UntilCompactedAsync(node, Interval)));

            await absent.TerminateAsync();
            await ChangeUntilCompactedAsync([alpha, cluster.Beta], 2 * Interval);
            await absent.StartAsync();
            await Task.WhenAll(cluster.Nodes.Select(node => UntilCompactedAsync(node, 2 * Interval)));

            foreach (TestNode node in cluster.Nodes)
            {
                await TestCluster.UntilInSyncAsync(alpha, "db");
                await node.RestartAsync(node.Program);
            }

            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(alpha, "db");
        });
    }

    // The archive was made with 0.4, as root, on one node that serves db. The node's domain was changed until
    // the daemon exited at its first compaction with "Unable to discard physical memory"; its next start
    // called the log damaged. The node was founded with its clock 19 years ahead, so its certificate lasts.
    // The audit log was left out for its size.
    [Fact]
    public async Task ADirectoryInWhichAReleaseIsStuckStarts()
    {
        await using TestCluster cluster = await TestCluster.PrepareAsync(1, node =>
        {
            new StoredRelease("Incidents/stuck-compaction").Install(node, "127.41.0");
            Assert.False(IsCompacted(node, Interval));
        });
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await UntilCompactedAsync(node, Interval);
            await TestCluster.UntilServedAsync(node, "db", node);
            Assert.Equal(
                StoredRelease.ContentIn(StoredRelease.DirectoryOf(node))["db"],
                await StoredContent.OfAsync(node.SocketOf("db"), "db"));
        });
    }

    /// <summary>How often a node's log has been compacted; 0 if it keeps none.</summary>
    internal static long CompactionsOf(TestNode node) => Directory.Exists(PagesOf(node))
        ? (Directory.EnumerateFiles(PagesOf(node)).Select(page => long.Parse(Path.GetFileName(page)))
            .DefaultIfEmpty().Min() + 1) * EntriesPerPage / Interval
        : 0;

    private static string PagesOf(TestNode node) =>
        Path.Combine(node.Data, "metadata", "raft", "log", "metadata");

    private static void RequireLockedMemory(TestNode node)
    {
        string locked = File.ReadLines($"/proc/{node.ProcessId}/status")
            .Single(line => line.StartsWith("VmLck:", StringComparison.Ordinal));
        Assert.SkipWhen(locked.EndsWith(" 0 kB", StringComparison.Ordinal), "locking memory needs root");
    }

    // Ends early if a daemon exits.
    private static Task ChangeUntilCompactedAsync(IReadOnlyList<TestNode> nodes, long index) => Task.WhenAll(
        Enumerable.Range(0, Clients).Select(async _ =>
        {
            using AdminClient client = nodes[0].Client();
            bool HasExited() => nodes.Any(node => !node.IsRunning);
            while (!HasExited() && !nodes.All(node => IsCompacted(node, index)))
            {
                await Wait.UntilAsync(
                    async () => HasExited() || await TryChangeAsync(client),
                    () => "the metadata accepts no change");
            }
        }));

    // A busy host may have an election.
    private static async Task<bool> TryChangeAsync(AdminClient client)
    {
        try
        {
            TokenView token = await client.CallAsync(TokenApi.CreateToken, new TokenRequest(), default);
            await client.CallAsync(TokenApi.RevokeToken.For(token.Id), default);
            return true;
        }
        catch (CommandException)
        {
            return false;
        }
    }

    private static Task UntilCompactedAsync(TestNode node, long index) => Wait.UntilAsync(
        () =>
        {
            Assert.True(node.IsRunning, $"{node.Name} has exited");
            return Task.FromResult(IsCompacted(node, index));
        },
        () => $"{node.Name} keeps entries before {index}");

    private static bool IsCompacted(TestNode node, long index) =>
        Directory.EnumerateFiles(PagesOf(node))
            .All(page => long.Parse(Path.GetFileName(page)) >= index / EntriesPerPage);
}
