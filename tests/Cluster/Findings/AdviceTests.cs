using System.Text.RegularExpressions;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>
/// The advice in refusals and results is typed as printed, in the state that caused it. It must help, and
/// leave the volume's data as it was.
/// </summary>
public sealed class AdviceTests
{
    [Fact]
    public Task AboutAttachments() => WithDataAsync(3, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await FollowAsync(alpha, "volume create spare --size 8M", "volume attach");
        await MendAsync(alpha, "volume delete spare --yes", "volume detach");
        await MendAsync(alpha, "volume attach db --node beta --nbd", "volume move");
        await MendAsync(alpha, $"volume attach db --node beta --nbd {alpha.Run}/other.nbd", "volume detach");
        await FollowAsync(alpha, "volume unshare db beta", "volume detach");
        await MendAsync(alpha, "volume move db beta", "volume attach");
        await alpha.DoAsync("volume", "detach", "db");
        await FollowAsync(alpha, "volume share db alpha", "volume attach");
        await alpha.DoAsync("volume", "share", "db", "beta");
        await MendAsync(alpha, $"volume share db beta --nbd {alpha.Run}/shared.nbd", "volume unshare");
        await MendAsync(alpha, "volume move db gamma", "volume unshare");
    });

    [Fact]
    public Task AboutNodes() => WithDataAsync(4, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await FollowAsync(alpha, "node cordon beta", "node uncordon");
        await FollowAsync(alpha, "node maintain delta", "node maintain");
        string file = $"{alpha.Log}.yaml";
        await File.WriteAllTextAsync(file, "volumes: [{name: new, size: 8M, nodes: [delta]}]");
        foreach ((string state, string remedy) in new[] { ("cordon", "uncordon"), ("maintain", "maintain") })
        {
            foreach (string command in (string[])
                ["volume share db delta", "volume move db delta", "volume attach db --node delta --nbd"])
            {
                (await alpha.TypeAsync($"node {state} delta")).Done();
                await FollowAsync(alpha, command, $"node {remedy}");
            }

            (await alpha.TypeAsync($"node {state} delta")).Done();
            await MendAsync(alpha, $"apply {file} --dry-run", $"node {remedy}");
        }

        await alpha.DoAsync("node", "maintain", "delta");
        await MendAsync(alpha, "node uncordon delta", "node maintain");
        await alpha.DoAsync("node", "maintain", "delta");
        await FollowAsync(alpha, "status", "node maintain");
        Outcome drained = await FollowAsync(alpha, "node remove gamma --yes", "node drain");
        await alpha.TypeAdviceAsync(drained.Text, "node remove");
        await FollowAsync(alpha, "node drain beta", "node uncordon");
    });

    [Fact]
    public Task AboutReplicasAndDiskSpace() => WithDataAsync(4, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.CreateAsync("lone", "--node", "delta");
        await FollowAsync(alpha, "volume remove-replica lone 1 --yes", "volume replace-replica");
        await FollowAsync(
            alpha, "volume add-replica db --node beta --quorum 3 --if-not-exists", "volume set");

        long tooLarge = new DriveInfo(alpha.Data).AvailableFreeSpace * 4 / 3 / AdminRequests.Mebibyte;
        await MendAsync(alpha, $"volume create large --size {tooLarge}M --replicas 1", "cluster set");
        await alpha.DoAsync("volume", "delete", "large", "--yes");
    });

    [Fact]
    public Task AboutSnapshotsAndBackups() => WithDataAsync(3, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await FollowAsync(alpha, "snapshot list", "snapshot create", "db");
        await FollowAsync(alpha, "snapshot create db@first", "snapshot create");
        await MendAsync(alpha, "snapshot create db --name first", "snapshot delete");

        string repository = $"{alpha.Log}'s backups";
        Outcome missing = await alpha.AskAsync("backup", "list", repository);
        Outcome made = await alpha.TypeAdviceAsync(missing.Error, "backup init");
        await alpha.TypeAdviceAsync(made.Text, "backup run", "db");
        await alpha.TypeAdviceAsync(
            (await alpha.AskAsync("backup", "verify", repository, "db/none")).Error, "backup list");
        await alpha.DoAsync("backup", "schedule", "set", repository, "db", "--at", "03:00");
        await FollowAsync(alpha, "backup schedule show db", "backup schedule set");
        await alpha.DoAsync("backup", "schedule", "clear", "db");
    });

    [Fact]
    public Task AboutANodeThatIsDown() => WithDataAsync(3, async cluster =>
    {
        (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
        foreach (string volume in (string[])["moved", "detached", "shared"])
        {
            await gamma.ServeAsync(volume);
        }

        await alpha.DoAsync("volume", "move", "db", "gamma");
        await alpha.DoAsync("volume", "share", "shared", "alpha");
        await gamma.KillAsync();
        await cluster.UntilMissedAsync(gamma);
        await MendAsync(alpha, "volume unshare shared gamma", "volume unshare");
        await FollowAsync(alpha, "volume detach db", "volume attach");
        string file = $"{alpha.Log}.yaml";
        await File.WriteAllTextAsync(file, "volumes: [{name: moved, attachment: {node: beta, nbd: true}}]");
        await MendAsync(alpha, $"apply {file} --dry-run", "volume attach");
        await File.WriteAllTextAsync(file, "volumes: [{name: detached, attachment: absent}]");
        await MendAsync(alpha, $"apply {file} --dry-run", "volume detach");
        Assert.Contains("did not compare all of replica 3 on node gamma",
            (await alpha.DoAsync("volume", "scrub", "db")).Text, StringComparison.Ordinal);
    });

    [Fact]
    public async Task AboutANewCluster()
    {
        await using TestCluster cluster = await TestCluster.PrepareAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.StartAsync();
            await alpha.TypeAdviceAsync(
                (await MendAsync(alpha, "volume list", "node init", alpha.Address)).Text, "token create");
            await FollowAsync(alpha, "volume list", "volume create", "db", "8M");
            await FollowAsync(alpha, "login list", "login create", "ops");
            await MendAsync(alpha, "login create ops", "login revoke");
            await FollowAsync(alpha, "log level --for 1m", "log level");
            await alpha.DoAsync("drill", "stop", "--all");
            await FollowAsync(alpha, "drill status", "drill allow");
            foreach (string mistake in (string[])
            [
                "volume show none", "volume move db none", "volume remove-replica db 9 --yes", "job 99",
                "volume remove-replica db x --yes", "snapshot show db@none", "snapshot show db", "job x",
                "token revoke x", "login revoke none", "access revoke none", "drill run none",
                "drill report x", "upgrade plan --node none", "volume accept-loss db --keep none --yes",
            ])
            {
                await FollowAsync(alpha, mistake, "[a-z]+", "db");
            }
        });
    }

    private static async Task WithDataAsync(int nodes, Func<TestCluster, Task> work)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes);
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.ServeAsync("db", "--node", "alpha", "--node", "beta", "--node", "gamma");
            byte[] data = await cluster.Alpha.FillAsync("db", 1, seed: 1);
            await work(cluster);
            AdminRequests.AreSame(data, (await cluster.Alpha.BytesAsync("db"))[..data.Length]);
        });
    }

    // Runs a command, whatever it only asks to look at, and then its advice that begins with a verb.
    private static async Task<Outcome> FollowAsync(
        TestNode node, string command, string verb, params string[] values)
    {
        string said = (await node.TypeAsync(command)).Text;
        foreach (Match look in Regex.Matches(said, "(?<=see )'qublk [^'A-Z]*'"))
        {
            await node.TypeAdviceAsync(look.Value, "");
        }

        return await node.TypeAdviceAsync(said, verb, values);
    }

    // The command fails before its advice is followed, and works afterwards.
    private static async Task<Outcome> MendAsync(
        TestNode node, string command, string verb, params string[] values)
    {
        Outcome refusal = await node.TypeAsync(command);
        Assert.True(refusal.Code != 0, $"{command}: {refusal.Text}");
        Outcome mended = await node.TypeAdviceAsync(refusal.Text, verb, values);
        (await node.TypeAsync(command)).Done();
        return mended;
    }
}
