using System.Security.Cryptography;
using System.Text.Json;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>A cluster of the release is upgraded node by node, while a volume is in use.</summary>
public sealed class UpgradeTests
{
    private const int BadImage = 7;
    private const int ReleasedLevel = 18;

    private readonly Dictionary<long, string?> _kindsOfJobs = [];

    [Fact]
    public async Task AClusterIsUpgradedUnderLoad()
    {
        string[] released = await ReleasedProgram.CommandAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(
            set: node => node.Program = node.OperatorProgram = released);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode host, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            await host.ServeAsync("db", "--checksums");
            await using BlockLoad load = await BlockLoad.StartAsync(host.SocketOf("db"), "db");
            Assert.InRange(LevelOf(await alpha.StatusAsync()), 0, ReleasedLevel - 1);

            // The release's commands come first, so that the new voter applies them at the old level.
            await InstallAsync(cluster, alpha, Qublk.Command, load);
            await ElectAsync(cluster, leader => leader.IsReleased());
            await ChangeAsync(cluster, gamma);
            await ChangeAsync(cluster, alpha);
            await IsHeldBackAsync(cluster, "beta gamma");
            await FailOverAndBackAsync(cluster, load);

            await InstallAsync(cluster, alpha, released, load);
            await CompareVotersAsync(cluster, alpha);
            await InstallAsync(cluster, alpha, Qublk.Command, load);
            await InstallAsync(cluster, gamma, Qublk.Command, load);
            await ElectAsync(cluster, leader => !leader.IsReleased());
            await ChangeAsync(cluster, host);
            await ChangeAsync(cluster, gamma);
            await IsHeldBackAsync(cluster, "beta");

            // The last node of the release holds the level back while it is down, too.
            await UntilSafeAsync(cluster, host);
            await host.TerminateAsync();
            await cluster.UntilMissedAsync(host);
            await TestCluster.UntilChangedAsync(alpha);
            await IsHeldBackAsync(cluster, "beta");

            host.Program = host.OperatorProgram = Qublk.Command;
            await host.StartAsync();
            await Task.WhenAll(cluster.Nodes.Select(UntilRisenAsync));
            await load.GoOnAsync(100);
            await UntilSafeAsync(cluster, host);
            await ChangeAsync(cluster, host);
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(host, "db");

            await alpha.TerminateAsync();
            alpha.Program = alpha.OperatorProgram = released;
            await RefusesDirectoryAsync(alpha, ClusterRules.Level);
        });
    }

    [Fact]
    public async Task ADirectoryThatMissedTheLevelGetsItLater()
    {
        string[] released = await ReleasedProgram.CommandAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 2, diskMebibytes: 160, set: node => node.Program = released);
        await cluster.GuardAsync(async () =>
        {
            TestNode full = cluster.Beta;
            await full.RestartAsync(Qublk.Command);
            cluster.Disks[1].Fill();
            await cluster.Alpha.RestartAsync(Qublk.Command);
            await TestCluster.UntilAsync(full, status => LevelOf(status) > ReleasedLevel, "has risen");
            Assert.InRange(LevelOf(Read(IdentityOf(full))), 0, ReleasedLevel);
            cluster.Disks[1].MakeRoom();
            await UntilRisenAsync(full);
        });
    }

    [Fact]
    public async Task TodaysProgramRefusesTheDirectoryOfALaterOne()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.DoAsync("upgrade", "check", "--data", node.Data);
            await node.TerminateAsync();
            await File.WriteAllTextAsync(
                IdentityOf(node), """{"format": 3, "level": 99, "identity": "in another form"}""");
            await RefusesDirectoryAsync(node, level: 99);
        });
    }

    // Restarts a node with another program, as soon as an operator may.
    private static async Task InstallAsync(
        TestCluster cluster, TestNode node, string[] program, BlockLoad load)
    {
        await UntilSafeAsync(cluster, node);
        await node.RestartAsync(node.OperatorProgram = program);
        await load.GoOnAsync(100);
        await UntilSafeAsync(cluster, node);
    }

    private static async Task UntilSafeAsync(TestCluster cluster, TestNode next)
    {
        await cluster.Alpha.DoAsync("upgrade", "plan", "--node", next.Name, "--wait");
        await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
    }

    // Restarts the leader of the metadata until a wanted node leads.
    private static async Task ElectAsync(TestCluster cluster, Func<TestNode, bool> isWanted)
    {
        while (await cluster.LeaderAsync() is var leader && !isWanted(leader))
        {
            await leader.RestartAsync(leader.Program);
            await UntilSafeAsync(cluster, leader);
        }
    }

    // From beta to alpha, and back: the third node is cordoned.
    private static async Task FailOverAndBackAsync(TestCluster cluster, BlockLoad load)
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        await beta.DoAsync("node", "cordon", "gamma");
        await beta.DoAsync("volume", "set", "db", "--failover", "auto");
        foreach ((TestNode host, TestNode next) in new[] { (beta, alpha), (alpha, beta) })
        {
            await UntilSafeAsync(cluster, host);
            await host.KillAsync();
            await TestCluster.UntilServedAsync(cluster.Gamma, "db", next);
            load.Redirect(next.SocketOf("db"));
            await load.GoOnAsync(200);
            await host.StartAsync();
        }

        await UntilSafeAsync(cluster, alpha);
        await alpha.DoAsync("volume", "set", "db", "--failover", "manual");
        await alpha.DoAsync("node", "uncordon", "gamma");
    }

    // Compares after each command, because a later one may remove what differs.
    private async Task ChangeAsync(TestCluster cluster, TestNode asked)
    {
        await DoAsync("volume create web --size 4M");
        await DoAsync("volume attach web --nbd --wait");
        Assert.Equal("scrub", (await DoAsync("volume scrub web")).GetProperty("kind").GetString());
        await DoAsync("snapshot create web --name before");
        await DoAsync("volume detach web");
        JsonElement rollback = await DoAsync("snapshot rollback web@before --yes");
        Assert.Equal("rollback", rollback.GetProperty("kind").GetString());

        // The job waits while no node may take its writer.
        await Task.WhenAll(cluster.Nodes.Select(node => asked.DoAsync("node", "cordon", node.Name)));
        JsonElement waiting = await DoAsync("snapshot rollback web@before --no-undo --yes --no-wait");
        Assert.True((await DoAsync($"job cancel {waiting.GetProperty("id")}")).GetProperty("changed")
            .GetBoolean());
        await Task.WhenAll(cluster.Nodes.Select(node => asked.DoAsync("node", "uncordon", node.Name)));
        await DoAsync("volume delete web --yes");

        // Maintenance would move the load's volume, or the leadership.
        TestNode leader = await cluster.LeaderAsync();
        TestNode plain = leader == cluster.Gamma ? cluster.Alpha : cluster.Gamma;
        await DoAsync($"node maintain {plain.Name}");
        await DoAsync($"node maintain {plain.Name} --end");

        async Task<JsonElement> DoAsync(string line)
        {
            Outcome outcome = await asked.DoAsync([.. line.Split(' '), "--json"]);
            await CompareVotersAsync(cluster, asked);
            return outcome.Json;
        }
    }

    // Each voter computes its state from the log, and saves it.
    private async Task CompareVotersAsync(TestCluster cluster, TestNode asked)
    {
        ulong newest = RevisionOf(await asked.StatusAsync());
        JsonElement[] states = [];
        await Wait.UntilAsync(
            () => Task.FromResult(
                (states = [.. cluster.Nodes.Select(SavedStateOf)]).Select(RevisionOf).Distinct().ToArray()
                    is [ulong revision] && revision >= newest),
            () => $"the voters stay at revisions {string.Join(", ", states.Select(RevisionOf))}");
        foreach ((TestNode node, JsonElement state) in cluster.Nodes.Zip(states))
        {
            Assert.True(
                JsonElement.DeepEquals(states[0], state),
                $"The voters' states differ.\nalpha: {states[0]}\n{node.Name}: {state}");
            foreach (JsonElement job in (await node.StatusAsync()).GetProperty("jobs").EnumerateArray())
            {
                (long id, string? kind) = (job.GetProperty("id").GetInt64(), job.Member("kind")?.GetString());
                _ = _kindsOfJobs.TryAdd(id, kind);
                Assert.Equal(_kindsOfJobs[id], kind);
            }
        }
    }

    // Alpha runs today's program, and has proposed a command.
    private static async Task IsHeldBackAsync(TestCluster cluster, string releasedNodes)
    {
        Assert.Equal(ReleasedLevel, LevelOf(await cluster.Alpha.StatusAsync()));
        Assert.All(cluster.Nodes, node => Assert.InRange(LevelOf(Read(IdentityOf(node))), 0, ReleasedLevel));
        JsonElement plan = await cluster.Alpha.GetAsync("upgrade");
        JsonElement[] abilities = [.. plan.GetProperty("abilities").EnumerateArray()];
        Assert.Contains(abilities, ability => LevelOf(ability) > ReleasedLevel);
        Assert.All(abilities.Where(ability => LevelOf(ability) > ReleasedLevel), ability => Assert.Equal(
            releasedNodes, string.Join(' ', ability.GetProperty("heldBackBy").EnumerateArray())));
        Assert.All(abilities, ability => Assert.Equal(
            LevelOf(ability) <= ReleasedLevel, ability.GetProperty("isAvailable").GetBoolean()));
    }

    private static Task UntilRisenAsync(TestNode node) => TestCluster.UntilAsync(
        node,
        status => LevelOf(status) == ClusterRules.Level &&
            LevelOf(Read(IdentityOf(node))) == ClusterRules.Level,
        "its status and its directory have today's level");

    private static async Task RefusesDirectoryAsync(TestNode node, int level)
    {
        string[] files = FilesOf(node);
        await node.RefusesToStartAsync(BadImage, node.Data, $"needs a program of level {level}");
        (await node.AskAsync("upgrade", "check", "--data", node.Data)).Refused(BadImage, $"level {level}");
        (await node.AskAsync("metadata", "recover", "--data", node.Data, "--yes"))
            .Refused(BadImage, $"level {level}");
        Assert.Equal(files, FilesOf(node));
    }

    private static int LevelOf(JsonElement json) => json.Member("level")?.GetInt32() ?? 0;

    private static ulong RevisionOf(JsonElement state) => state.GetProperty("revision").GetUInt64();

    private static string IdentityOf(TestNode node) => Path.Combine(node.Data, "node.json");

    private static JsonElement SavedStateOf(TestNode node) =>
        Read(Path.Combine(node.Data, "metadata", "cluster.json")).GetProperty("state");

    private static JsonElement Read(string path) => JsonElement.Parse(File.ReadAllBytes(path));

    // Not the lock, which holds no data.
    private static string[] FilesOf(TestNode node) =>
    [
        .. Directory.EnumerateFiles(node.Data, "*", SearchOption.AllDirectories)
            .Where(path => Path.GetFileName(path) != "lock").Order(StringComparer.Ordinal)
            .Select(path => $"{path} {Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(path)))}"),
    ];
}
