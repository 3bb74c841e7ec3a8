using Ublk.Testing.Network;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>Findings caused by slow links, and by firewalls that block some ports.</summary>
public sealed class NetworkFindingTests
{
    private static readonly string[] s_voters = ["--node", "alpha", "--node", "beta", "--node", "gamma"];

    public NetworkFindingTests() => Assert.SkipUnless(Signals.IsRoot, "network namespaces need root");

    [Fact]
    public async Task AReplicaReturnsOverASlowLine()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(isApart: true);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.ServeAsync("db", "--node", "alpha", "--node", "gamma");
            await alpha.DoAsync("volume", "create", "large", "--size", "4G");
            await alpha.DoAsync("volume", "attach", "large", "--nbd");
            cluster.Network.Spoil(2, new LineFaults(TimeSpan.FromMilliseconds(60), 0), LineFaults.None);
            await alpha.TellsAsync("db", "claiming", "reconciling").WhileRepeatingAsync(async () =>
            {
                await alpha.DoAsync("volume", "detach", "db");
                await alpha.DoAsync("volume", "attach", "db", "--nbd");
            });

            await cluster.Gamma.KillAsync();
            long[] places = ScatteredWrites.Places(0, 4096, 1 << 20, blocks: 1);
            await new ScatteredWrites(alpha.SocketOf("large"), "large", places, 1).WriteAsync();
            await cluster.Gamma.StartAsync();
            await alpha.TellsAsync("large", "replica-behind").WhileRepeatingAsync(async () =>
            {
                await alpha.DoAsync("volume", "detach", "large", "--force", "--yes");
                await alpha.DoAsync("volume", "attach", "large", "--nbd");
                await alpha.TellsAsync("large", "replica-resyncing");
            });

            await cluster.Beta.KillAsync();
            await alpha.TellsAsync("large", "served-while-copying");
        });
    }

    [Fact]
    public async Task ALinkThatIsTooSlowIsNamed()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(isApart: true);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.ServeAsync("db", s_voters);
            await cluster.Network.LimitAsync(2, "20mbit");
            await alpha.TellsAsync("db", "replica-link-slow")
                .WhileRepeatingAsync(() => alpha.FillAsync("db", 16, seed: 1));
        });
    }

    [Fact]
    public async Task AHostHearsOfNoChange()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(4, isApart: true);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha, delta = cluster.Nodes[3];
            await delta.ServeAsync("db", "--node", "alpha", "--node", "beta", "--node", "delta");
            await delta.ServeAsync("grown", s_voters);
            await delta.ServeAsync("left", s_voters);
            await delta.ServeAsync("fewer", s_voters);
            await cluster.BlockDeltasQuestionsAsync();
            await delta.TellsAsync("db", "node-unseen-from-here");
            _ = alpha.AskAsync("volume", "detach", "left");
            _ = alpha.AskAsync("volume", "resize", "grown", "128M");
            await alpha.TellsAsync("grown", "size-change-under-way");

            _ = alpha.AskAsync("volume", "replace-replica", "db", "2", "--node", "gamma");
            await alpha.TellsAsync("db", "replica-learning");
            _ = alpha.AskAsync("volume", "remove-replica", "fewer", "2", "--yes");
            await alpha.TellsAsync("fewer", "change-under-way");
            await alpha.TellsAsync("left", "attached-not-running");
        });
    }

    [Fact]
    public async Task AHostLosesItsVolumeAndIsNotTold()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(4, isApart: true);
        await cluster.GuardAsync(async () =>
        {
            TestNode delta = cluster.Nodes[3];
            await delta.ServeAsync("db", s_voters);
            await delta.ServeAsync("kept", s_voters);
            await cluster.BlockDeltasQuestionsAsync();
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd", "--takeover", "--yes");
            await delta.TellsAsync("db", "writer-ended");
            await delta.KillAsync();
            await delta.StartAsync();
            await delta.TellsAsync("db", "writer-failed");

            // Each start of the daemon uses up one of the epochs that the node was given.
            while (await BeginsToServeAsync(delta, "kept"))
            {
                await delta.KillAsync();
                await delta.StartAsync();
            }

            await delta.TellsAsync("kept", "claiming-without-epoch");
        });
    }

    private static async Task<bool> BeginsToServeAsync(TestNode node, string volume)
    {
        bool isServed = false;
        await TestCluster.UntilVolumeAsync(
            node, volume, view => view.Member("attachment") is { } there &&
                ((isServed = there.Member("nbd") is not null) ||
                    there.GetProperty("stage").GetString() == "claiming" &&
                    there.Member("problem") is not null),
            "is served, or has no epoch");
        return isServed;
    }
}
