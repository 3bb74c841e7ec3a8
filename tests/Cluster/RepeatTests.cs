using Ublk.Testing;
using Ublk.Tests.Cluster.Services;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Each changing command runs twice at once, and then once more, against real daemons.</summary>
public sealed class RepeatTests
{
    private const int NotFound = 5;
    private const int Busy = 6;
    private const int TimedOut = 8;

    private readonly HashSet<string> _run = new(StringComparer.Ordinal);

    [Fact]
    public async Task EveryCommandCanBeRepeated()
    {
        await using TestCluster cluster = await TestCluster.PrepareAsync(4);
        await cluster.GuardAsync(async () =>
        {
            await JoinAsync(cluster);
            await ChangeVolumesAsync(cluster.Alpha, cluster.Beta);
            await ChangeNodesAsync(cluster.Alpha, cluster.Beta);
            await ShareAsync(cluster.Alpha, cluster.Beta);
            await ChangePoliciesAsync(cluster.Alpha, cluster.Beta);
            await ChangeTheRestAsync(cluster.Alpha, cluster.Beta);
            await LoseANodeAsync(cluster);
        });
        await ServiceCluster.RunAsync(ChangeServicesAsync);
        Assert.Empty(AutomationPage.ClusterCommands.Keys.Except(_run, StringComparer.Ordinal));
    }

    private async Task JoinAsync(TestCluster cluster)
    {
        TestNode alpha = cluster.Alpha;
        (await alpha.TypeAsync("volume delete db --yes --if-exists")).Refused(NotFound, "no cluster");
        string init = $"node init --address {alpha.Address} --name alpha";
        await RepeatAsync(alpha, alpha, $"{init} --if-not-exists --wait");
        (await alpha.TypeAsync(init)).Refused(Busy, "already");
        (await alpha.TypeAsync($"{init} --domain r --if-not-exists")).Refused(Busy, "domain is none, not r");
        string token = await cluster.TokenAsync("--uses", "3");
        foreach (TestNode node in cluster.Nodes.Skip(1))
        {
            await RepeatAsync(
                node, node,
                $"node join {token} --address {node.Address} --name {node.Name} --if-not-exists --wait");
        }

        Assert.Equal(3, (await cluster.Nodes[3].StatusAsync()).GetProperty("nodes").EnumerateArray()
            .Count(node => node.GetProperty("isVoter").GetBoolean()));
    }

    private async Task ChangeVolumesAsync(TestNode one, TestNode other)
    {
        const string Create = "volume create db --size 4M --node alpha --node beta --node gamma";
        await RepeatAsync(one, other, $"{Create} --if-not-exists --wait");
        (await one.TypeAsync(Create)).Refused(Busy, "volume db already exists");
        (await one.TypeAsync("volume create db --size 8M --checksums --if-not-exists"))
            .Refused(Busy, "size is 4 MiB, not 8 MiB; checksums is false, not true");
        foreach (string line in (string[])
        [
            "volume resize db 8M", "volume attach db --node alpha --nbd --wait", "volume move db beta",
            "volume resize db 12M", "volume set db --failover auto --quorum 3",
            "volume add-replica db --node delta --if-not-exists --wait",
            "volume remove-replica db 3 --yes --if-exists",
            "volume replace-replica db 4 --node gamma --if-exists",
        ])
        {
            await RepeatAsync(one, other, line);
        }

        Assert.Equal(["alpha", "beta", "gamma"], TestCluster.HoldersOf((await one.VolumeAsync("db"))!.Value));
        await AlwaysAsync(one, "volume scrub db --wait");
        await RepeatAsync(one, other, "volume detach db --wait");
        await RepeatAsync(one, other, "volume delete db --yes --if-exists");
        (await one.TypeAsync("volume delete db --yes")).Refused(NotFound, "no volume db");
    }

    private async Task ChangeNodesAsync(TestNode one, TestNode other)
    {
        await RepeatAsync(one, other, "apply - --yes", "volumes: [{name: web, size: 4M, nodes: [gamma]}]");
        foreach (string line in (string[])
        [
            "node set gamma --domain rack", "node cordon gamma", "node drain gamma", "node uncordon gamma",
            "node maintain gamma", "node maintain gamma --end", "cluster set --overcommit 2",
        ])
        {
            await RepeatAsync(one, other, line);
        }

        await RepeatAsync(one, other, "disk drain data --node alpha");
        await RepeatAsync(one, other, "disk remove data --node alpha --if-exists");
        await RepeatAsync(one, one, $"disk add {one.Data} --class ssd");
        await RepeatAsync(one, other, "node balance", isNeeded: false);
        await RepeatAsync(one, other, "node clean gamma", isNeeded: false);
        await AlwaysAsync(one, "node rotate gamma");
        await AlwaysAsync(one, "cluster rotate");
    }

    private async Task ShareAsync(TestNode one, TestNode other)
    {
        (await one.TypeAsync("volume attach web --node alpha --nbd")).Done();
        (await one.TypeAsync("node cordon alpha")).Done();
        (await one.TypeAsync("volume attach web --node alpha --nbd")).Done();
        (await one.TypeAsync("node uncordon alpha")).Done();
        await RepeatAsync(one, other, "volume share web beta --wait");
        await RepeatAsync(one, other, "volume unshare web alpha");
        (await one.TypeAsync("volume detach web")).Done();
    }

    private async Task ChangePoliciesAsync(TestNode one, TestNode other)
    {
        foreach (string line in (string[])
        [
            "volume rename web shop --if-exists", "volume label shop tier=gold", "volume protect shop",
            "volume unprotect shop", "volume set shop --limit-iops 100", "volume rename shop web --if-exists",
        ])
        {
            await RepeatAsync(one, other, line);
        }
    }

    private async Task ChangeTheRestAsync(TestNode one, TestNode other)
    {
        string? token = (await AlwaysAsync(one, "token create")).Json.GetProperty("id").GetString();
        await RepeatAsync(one, other, $"token revoke {token} --if-exists");
        await RepeatAsync(one, other, "login create viewer --if-not-exists");
        Assert.Equal("", (await one.TypeAsync("login create viewer --if-not-exists")).Done().Output);
        await RepeatAsync(one, other, "login revoke viewer --if-exists");
        await RepeatAsync(
            one, other, $"access create desk --role read --if-not-exists --output {one.Run}/desk.json");
        await RepeatAsync(one, other, "access revoke desk --if-exists");
        Outcome job = (await one.TypeAsync("job list --json")).Done();
        await RepeatAsync(one, other, $"job cancel {job.Json[0].GetProperty("id")}", isNeeded: false);
        await RepeatAsync(one, other, "log level debug --node gamma");
        await RepeatAsync(one, other, "drill stop --wait", isNeeded: false);
        await AlwaysAsync(one, "drill stop --all");
        await RepeatAsync(one, other, "drill allow");
        await RepeatAsync(one, other, "drill clean", isNeeded: false);
    }

    private async Task ChangeServicesAsync(ServiceCluster cluster)
    {
        string parts = $"{string.Join(' ', ServiceCluster.Parts)} --node alpha";
        await RepeatAsync(cluster.Alpha, cluster.Beta, $"service create web {parts} --if-not-exists");
        await cluster.SettleAsync();
        foreach (string line in (string[])
        [
            "service move web beta", "service set web --check none", "service pause web",
            "service resume web", "service stop web", "service start web",
            "service delete web --yes --if-exists",
        ])
        {
            await RepeatAsync(cluster.Alpha, cluster.Beta, line);
        }

        // Of two services that want the same volumes, one gets them.
        Outcome[] rivals = await Task.WhenAll(
            cluster.Alpha.TypeAsync($"service create one {parts}"),
            cluster.Beta.TypeAsync($"service create other {parts}"));
        Assert.True(
            rivals is [{ Code: 0 }, { Code: Busy }] or [{ Code: Busy }, { Code: 0 }],
            string.Join('\n', rivals.Select(one => one.Text)));
        _ = Assert.Single(await cluster.HoldersAsync());
    }

    private async Task LoseANodeAsync(TestCluster cluster)
    {
        TestNode alpha = cluster.Alpha;
        (await alpha.TypeAsync("volume delete web --yes")).Done();
        (await alpha.TypeAsync("volume create pair --size 4M --node alpha --node delta")).Done();
        (await alpha.TypeAsync("volume create app --size 4M --node alpha --node beta --node delta")).Done();
        (await alpha.TypeAsync("volume attach app --node delta --nbd")).Done();
        await cluster.Nodes[3].KillAsync();
        await RepeatAsync(alpha, cluster.Beta, "node takeover delta --yes");
        (await alpha.TypeAsync("volume replace-replica app 3 --node gamma")).Done();
        (await alpha.TypeAsync("volume set pair --failover auto --wait --timeout 1s"))
            .Refused(TimedOut, "on node delta is not in sync yet");
        await RepeatAsync(alpha, null, "volume accept-loss pair --keep alpha --is-off delta --yes");
        await RepeatAsync(alpha, null, "volume resolve pair --keep --yes", isNeeded: false);
        await TestCluster.UntilVolumeAsync(
            alpha, "pair", volume => TestCluster.HoldersOf(volume) is ["alpha"], "has one replica");
        await RepeatAsync(alpha, cluster.Beta, "node remove delta --yes --if-exists");
    }

    // Runs a command on two nodes at once, or on one alone, and then again.
    private async Task RepeatAsync(
        TestNode one, TestNode? other, string line, string? input = null, bool isNeeded = true)
    {
        Note(line);
        Outcome[] first = await Task.WhenAll(
            new[] { one, other }.OfType<TestNode>().Select(node => node.TypeAsync($"{line} --json", input)));
        bool[] changed = Array.ConvertAll(first, OwnProcess.Changed);
        Assert.True(changed.Contains(true) == isNeeded, $"{line}: {first[0].Text}");
        Outcome again = await one.TypeAsync($"{line} --json", input);
        Assert.False(again.Changed(), $"{line}: {again.Text}");
    }

    private async Task<Outcome> AlwaysAsync(TestNode node, string line)
    {
        Note(line);
        Assert.True((await node.TypeAsync($"{line} --json")).Changed(), line);
        Outcome again = await node.TypeAsync($"{line} --json");
        Assert.True(again.Changed(), line);
        return again;
    }

    private void Note(string line) => _run.Add(AutomationPage.ClusterCommands.Keys.Single(
        command => $"{line} ".StartsWith($"{command} ", StringComparison.Ordinal)));
}
