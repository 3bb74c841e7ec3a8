using System.Security.Cryptography;
using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>The released program does no harm to a cluster that has used a newer command level.</summary>
public sealed class DowngradeTests
{
    private const int Busy = 6;
    private const int BadImage = 7;

    [Fact]
    public async Task TheReleaseIsRefusedOrKeptOut()
    {
        string[] released = await ReleasedProgram.CommandAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode absent, TestNode nonVoter) =
                (cluster.Alpha, cluster.Gamma, cluster.Nodes[3]);
            await absent.TerminateAsync();
            await nonVoter.DoAsync("login", "create", "guest");

            // Killed at once: the directory is marked before the command is acknowledged.
            await RefusesAsync(nonVoter, released);
            await TestCluster.UntilAsync(cluster.Beta, status => LevelOf(status) == 5, "has used the level");
            await RefusesAsync(cluster.Beta, released);
            cluster.Beta.Program = Qublk.Command;
            await cluster.Beta.StartAsync();

            // This voter's directory knows nothing of the level.
            absent.Program = released;
            await absent.StartAsync();
            await Wait.UntilAsync(
                () => Task.FromResult((alpha.ReadLog() + cluster.Beta.ReadLog())
                    .Contains("Node gamma runs a program of level 0")),
                () => "nobody keeps gamma out");
            string token = await cluster.TokenAsync();
            Outcome plan = await alpha.AskAsync("upgrade", "plan", "--node", "beta");
            Assert.True(plan.Code == Busy && plan.Output.Contains("gamma runs too old a program"), plan.Text);

            Directory.Delete(nonVoter.Data, recursive: true);
            await nonVoter.StartAsync();
            (await nonVoter.AskAsync("node", "join", token, "--address", nonVoter.Address, "--name", "late"))
                .Refused(Busy, "not admitted", "needs a program of level 5");

            // In the log it would follow the leader, and be one revision short for the skipped login.
            ulong newest = RevisionOf(await alpha.StatusAsync());
            await TestCluster.UntilAsync(absent, status => RevisionOf(status) == newest, "has asked");
            Assert.Null((await absent.StatusAsync()).Member("leader"));

            await absent.RestartAsync(Qublk.Command);
            await TestCluster.UntilAsync(absent, status => status.Member("leader") is not null, "is led");
            Assert.Contains("guest", (await absent.DoAsync("login", "list")).Output);
        });
    }

    [Fact]
    public async Task AnOldNodeThatIsDownKeepsTheWayBackOpen()
    {
        string[] released = await ReleasedProgram.CommandAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode nonVoter) = (cluster.Alpha, cluster.Nodes[3]);
            (await alpha.TypeAsync("volume create db --size 4M --node alpha --node beta")).Done();
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await nonVoter.RestartAsync(released);
            await TestCluster.UntilAsync(
                alpha, status => status.GetProperty("nodes")[3].Member("level")?.GetInt32() == 0, "sees it");
            await nonVoter.TerminateAsync();
            await alpha.DoAsync("volume", "scrub", "db");
            Assert.Equal(0, (await alpha.StatusAsync()).Member("level")?.GetInt32() ?? 0);
        });
    }

    [Fact]
    public async Task TodaysProgramRefusesTheDirectoryOfALaterOne()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.DoAsync("cluster", "set", "--overcommit", "2");
            Outcome fit = await node.DoAsync("upgrade", "check", "--data", node.Data, "--json");
            Assert.Equal(2, fit.Json.GetProperty("directoryLevel").GetInt32());
            await node.TerminateAsync();

            string path = Path.Combine(node.Data, "node.json");
            await File.WriteAllTextAsync(
                path, """{"format": 3, "level": 99, "identity": "in another form"}""");
            string[] files = FilesOf(node);
            await node.RefusesToStartAsync(BadImage, node.Data, "needs a program of level 99");
            (await node.AskAsync("upgrade", "check", "--data", node.Data)).Refused(BadImage, "level 99");
            (await node.AskAsync("metadata", "recover", "--data", node.Data, "--yes"))
                .Refused(BadImage, "level 99");
            Assert.Equal(files, FilesOf(node));
        });
    }

    [Fact]
    public async Task ADirectoryThatMissedTheLevelGetsItLater()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2, diskMebibytes: 160);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Beta;
            string path = Path.Combine(node.Data, "node.json");
            string first = await File.ReadAllTextAsync(path);
            bool IsRaised() => File.ReadAllText(path).Contains("\"level\": 2,");

            cluster.Disks[1].Fill();
            await node.DoAsync("cluster", "set", "--overcommit", "2");
            Assert.Equal(first, await File.ReadAllTextAsync(path));
            cluster.Disks[1].MakeRoom();
            await Wait.UntilAsync(() => Task.FromResult(IsRaised()), () => "the level is not recorded");

            // As a program with levels, but without format 2, leaves it. Nobody else can tell the level.
            await node.TerminateAsync();
            await cluster.Alpha.TerminateAsync();
            await File.WriteAllTextAsync(path, first);
            await node.StartAsync();
            Assert.True(IsRaised());
        });
    }

    private static async Task RefusesAsync(TestNode node, string[] released)
    {
        await node.KillAsync();
        string[] files = FilesOf(node);
        node.Program = released;
        await node.RefusesToStartAsync(BadImage, "node.json");
        Assert.Equal(files, FilesOf(node));
    }

    private static int LevelOf(JsonElement status) => status.GetProperty("level").GetInt32();

    private static ulong RevisionOf(JsonElement status) => status.GetProperty("revision").GetUInt64();

    // Not the lock, which a killed daemon may hold for a moment longer.
    private static string[] FilesOf(TestNode node) =>
    [
        .. Directory.EnumerateFiles(node.Data, "*", SearchOption.AllDirectories)
            .Where(path => Path.GetFileName(path) != "lock").Order(StringComparer.Ordinal)
            .Select(path => $"{path} {Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(path)))}"),
    ];
}
