using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>A copy of a node's data directory is started on another host.</summary>
public sealed class DuplicateTests
{
    private const int BadImage = 7;

    [Fact]
    public async Task OfTwoDaemonsWithOneIdentityOnlyOneRuns()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4, strangers: 1);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode clone) = (cluster.Alpha, cluster.Beta, cluster.Nodes[3]);
            await alpha.ServeAsync("db");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            await CloneAsync(alpha, clone);
            string[] both = [alpha.Data, clone.Data, $"({alpha.Address}:", $"({clone.Address})"];

            await clone.RefusesToStartAsync(BadImage, both);
            clone.Settings["address"] = clone.Address;
            await clone.RefusesToStartAsync(BadImage, both);
            await beta.TellsAsync("db", "node-duplicated");
            string finding = $"{(await beta.FindingAsync("db", "node-duplicated")).Member("text")}";
            string events = (await beta.DoAsync("events", "--since", "1h")).Output;
            Assert.All(both, word => Assert.All([finding, events], text => Assert.Contains(word, text)));
            Assert.Contains($"{alpha.Address}:", (await beta.DoAsync("node", "show", "alpha")).Output);
            await load.GoOnAsync(100);
            await load.FinishAsync();
            Assert.DoesNotContain("is served again", clone.ReadLog());

            // The directory moves, and then the old host is started by mistake.
            await alpha.TerminateAsync();
            await CloneAsync(alpha, clone);
            await clone.StartAsync();
            await TestCluster.UntilServedAsync(beta, "db", alpha);

            // It asks only one of them for the node's address.
            await TestCluster.UntilServedAsync(cluster.Gamma, "db", alpha);
            await alpha.RefusesToStartAsync(BadImage, "another daemon answers as node alpha", clone.Data);
            await TestCluster.UntilInSyncAsync(beta, "db");
        });
    }

    [Fact]
    public async Task ACopyThatStartedFirstStopsWhenItsOriginalAnswers()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2, strangers: 1);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode clone) = (cluster.Alpha, cluster.Beta);
            await alpha.TerminateAsync();
            await CloneAsync(alpha, clone);
            await clone.StartAsync();
            await alpha.StartAsync();
            Assert.NotEqual(0, await clone.EndedAsync());
            await alpha.UntilLoggedAsync("two daemons had the identity of node alpha");
            Assert.Contains(clone.Data, (await alpha.DoAsync("status")).Output);
        });
    }

    private static async Task CloneAsync(TestNode original, TestNode clone)
    {
        if (clone.IsRunning)
        {
            await clone.KillAsync();
        }

        Directory.Delete(clone.Data, recursive: true);
        bool isRunning = original.IsRunning;
        if (isRunning)
        {
            original.Freeze();
        }

        Outcome copied = await Qublk.ProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal), "cp", "-a", original.Data, clone.Data);
        if (isRunning)
        {
            original.Thaw();
        }

        _ = copied.Done();
    }
}
