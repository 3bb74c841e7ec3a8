using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Nodes that run the current program and a released one form one cluster.</summary>
public sealed partial class MixedReleaseTests
{
    private const int Usage = 2, Busy = 6;

    public static TheoryData<string> Releases() => [.. ReleasedProgram.Names];

    /// <summary>Each release, and which nodes have its program.</summary>
    public static TheoryData<string, string> Released() =>
    [
        .. from release in ReleasedProgram.Names
           from nodes in (string[])(Thoroughness.IsFull ? ["gamma", "alpha gamma"] : ["gamma"])
           select (release, nodes),
    ];

    // Each node is the volume's writer in turn, and loses it; each misses writes, and gets them from another.
    [Theory]
    [MemberData(nameof(Released))]
    public async Task NodesOfMixedReleasesWorkInEveryRole(string release, string released)
    {
        string[] program = await ReleasedProgram.CommandAsync(release);
        await using TestCluster cluster = await TestCluster.StartAsync(
            set: node => node.Program = released.Contains(node.Name) ? program : node.Program);
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            await host.DoAsync("volume", "create", "db", "--size", "64M", "--checksums");
            await host.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(host.SocketOf("db"), "db");
            foreach ((TestNode next, TestNode other) in new[]
            {
                (cluster.Beta, cluster.Gamma), (cluster.Gamma, cluster.Alpha), (cluster.Alpha, cluster.Beta),
            })
            {
                await other.StopAsync();
                await load.GoOnAsync(200);
                await other.StartAsync();
                await TestCluster.UntilInSyncAsync(host, "db");
                await host.KillAsync();
                await next.DoAsync("volume", "attach", "db", "--nbd", "--takeover", "--yes");
                load.Redirect(next.SocketOf("db"));
                await load.GoOnAsync(200);
                await host.StartAsync();
                await TestCluster.UntilInSyncAsync(next, "db");
                await next.DoAsync("volume", "scrub", "db");
                host = next;
            }

            await load.FinishAsync();
            await cluster.Beta.TellsAsync("db", "node-versions-differ");
            if (release == ReleasedProgram.First)
            {
                await RefusesNewerCommandsAsync(cluster);
            }
            else
            {
                await SharesNewerCommandsAsync(cluster);
            }

            TestNode first = await LeaderAsync(cluster, _ => true);
            await ChangeAsync(cluster, $"led-by-{first.Name}");
            await RollsBackAsync(cluster, release, first);
            TestNode second = await LeaderAsync(cluster, node => node.IsReleased() != first.IsReleased());
            await ChangeAsync(cluster, $"led-by-{second.Name}");
            await RollsBackAsync(cluster, release, second);

            await cluster.DetachAndCompareAsync(cluster.Beta, "db");
        });
    }

    // Gamma has the release's program, and beta the current one. Each reads the other's snapshot.
    private static async Task SharesNewerCommandsAsync(TestCluster cluster)
    {
        await cluster.Gamma.ServeAsync("pair", "--node", "beta", "--node", "gamma", "--degrade", "auto");
        foreach ((TestNode asked, TestNode other) in
            new[] { (cluster.Beta, cluster.Gamma), (cluster.Gamma, cluster.Beta) })
        {
            byte[] written = await cluster.Gamma.FillAsync("pair", 1, seed: asked.Name.Length);
            await asked.DoAsync(
                "snapshot", "create", "pair", "--name", asked.Name, "--node", other.Name, "--local");
            AdminRequests.AreSame(written, (await asked.BytesAsync($"pair@{asked.Name}"))[..written.Length]);
            await other.DoAsync("snapshot", "delete", $"pair@{asked.Name}", "--yes");
            await asked.DoAsync("login", "create", $"of-{asked.Name}");
        }

        await cluster.Gamma.DoAsync("login", "revoke", "of-beta");
        await cluster.Beta.DoAsync("login", "revoke", "of-gamma");
    }

    // The leader's program takes a snapshot on replicas of both programs, clones it and rolls back to it.
    private static async Task RollsBackAsync(TestCluster cluster, string release, TestNode leader)
    {
        if (ReleasedProgram.LevelOf(release) < ClusterRules.SnapshotsLevel)
        {
            return;
        }

        string volume = $"of-{leader.Name}", clone = $"clone-{volume}";
        TestNode host = leader.IsReleased() ? cluster.Beta : cluster.Gamma;
        await host.ServeAsync(new VolumeRequest { Name = volume, SizeBytes = 4 * AdminRequests.Mebibyte });
        byte[] written = await host.FillAsync(volume, 4, seed: 1);
        await leader.TakeAsync(AdminRequests.Of(volume, "before"));
        await host.FillAsync(volume, 2, seed: 2);
        await host.DoAsync("volume", "detach", volume);
        await leader.DoAsync("volume", "create", clone, "--from", $"{volume}@before");
        await leader.DoAsync("snapshot", "rollback", $"{volume}@before", "--yes");
        foreach (string name in new[] { volume, clone })
        {
            await host.DoAsync("volume", "attach", name, "--nbd");
            Assert.Equal(StoredContent.Of(written), await StoredContent.OfAsync(host.SocketOf(name), name));
            await cluster.DetachAndCompareAsync(host, name);
        }
    }

    // Gamma has the first release's program, and beta the current one.
    private static async Task RefusesNewerCommandsAsync(TestCluster cluster)
    {
        (await cluster.Beta.AskAsync("cluster", "set", "--overcommit", "2")).Refused(
            Busy, "nothing was changed", "runs an older program", "update it first");
        (await cluster.Beta.AskAsync("login", "create", "guest")).Refused(Busy, "runs an older program");
        (await cluster.Beta.AskAsync(
            "volume", "attach", "db", "--nbd", "--tls-cert", "/c", "--tls-key", "/k", "--tls-ca", "/a"))
            .Refused(Busy, "runs an older program");
        (await cluster.Beta.AskAsync("volume", "create", "new", "--from-image", cluster.Beta.Log))
            .Refused(Busy, "runs an older program");
        (await cluster.Beta.AskAsync("node", "maintain", "beta")).Refused(
            Busy, "runs an older program", "qublk node cordon beta");

        string[] create = ["volume", "create", "pair", "--size", "8M", "--replicas", "2"];
        string[] set = ["volume", "set", "pair", "--degrade"];
        (await cluster.Beta.AskAsync([.. create, "--degrade", "auto"]))
            .Refused(Busy, "runs an older program");
        await cluster.Gamma.DoAsync(create);
        (await cluster.Beta.AskAsync([.. set, "auto"])).Refused(Busy, "runs an older program");
        (await cluster.Gamma.AskAsync([.. set, "auto"])).Refused(Usage, "degrade");
        await cluster.Beta.DoAsync([.. set, "never"]);
        Assert.Equal(
            "never", (await cluster.Beta.VolumeAsync("pair"))!.Value.GetProperty("degrade").GetString());
        await cluster.Gamma.DoAsync("volume", "delete", "pair", "--yes");
    }

    // Restarts the metadata leader until one of the wanted nodes leads.
    private static async Task<TestNode> LeaderAsync(TestCluster cluster, Func<TestNode, bool> isWanted)
    {
        while (true)
        {
            string? name = null;
            await TestCluster.UntilAsync(cluster.Beta, status => (name = status.Member("leader")?.GetString())
                is not null && status.GetProperty("nodes").EnumerateArray()
                .All(node => node.GetProperty("isReachable").GetBoolean()), "has a leader");
            TestNode leader = cluster.Nodes.First(node => node.Name == name);
            if (isWanted(leader))
            {
                return leader;
            }

            await leader.RestartAsync(leader.Program);
        }
    }

    // Each node sends changes to the leader.
    private static async Task ChangeAsync(TestCluster cluster, string volume)
    {
        await cluster.Alpha.DoAsync("volume", "create", volume, "--size", "16M", "--replicas", "2");
        await cluster.Beta.DoAsync("volume", "attach", volume, "--nbd");
        await cluster.Gamma.DoAsync("volume", "resize", volume, "24M");
        await cluster.Alpha.DoAsync("volume", "replace-replica", volume, "1");
        await cluster.Beta.DoAsync("volume", "set", volume, "--ack", "durable");
        await cluster.Gamma.DoAsync("volume", "move", volume, "gamma");
        await cluster.Alpha.DoAsync("node", "rotate", "beta");
        await cluster.Beta.DoAsync("volume", "detach", volume);
        await cluster.Gamma.DoAsync("volume", "delete", volume, "--yes");
    }
}
