using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Services;

/// <summary>Hooks that fail or hang. One fails while "hook.fail-VERB" exists beside it.</summary>
public sealed class HookTests
{
    private const string Hook = """
        echo "$1 $2" >>"$0.said"
        while [ -e "$0.hang-$1-$2" ]; do sleep 0.1; done
        echo 'the password is planted'
        [ ! -e "$0.fail-$1" ]
        """;

    [Fact]
    public Task AFailedStartIsShownAndRepeated() => RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        string failing = Touch(alpha, "fail-start");
        await AttachAsync(alpha, "db");
        _ = await alpha.FindingAsync("db", "hook-failed");
        Assert.Equal("degraded", (await alpha.VolumeAsync("db"))!.Value.GetProperty("health").GetString());
        File.Delete(failing);
        await TestCluster.UntilVolumeAsync(
            alpha, "db", one => one.GetProperty("health").GetString() == "healthy", "is healthy");
    });

    [Fact]
    public Task ItsOutputReachesOnlyTheLog() => RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        _ = (Touch(alpha, "fail-start"), Touch(alpha, "fail-stop"));
        await AttachAsync(alpha, "db");
        _ = await alpha.FindingAsync("db", "hook-failed");
        await alpha.UntilLoggedAsync("exit code 1: the password is planted");
        foreach (string command in (string[])["volume explain db", "volume detach db", "events --since 1h"])
        {
            string text = (await alpha.AskAsync(command.Split(' '))).Text;
            Assert.Contains("its output is in its node's log", text);
            Assert.DoesNotContain("planted", text);
        }
    });

    [Fact]
    public Task AFailoverWhoseStartFailsIsTriedElsewhere() => RunAsync(async cluster =>
    {
        _ = (Touch(cluster.Alpha, "fail-start"), Touch(cluster.Beta, "fail-start"));
        await AttachAsync(cluster.Gamma, "db", "--failover", "auto");
        await cluster.Gamma.KillAsync();
        await Task.WhenAll(
            UntilSaidAsync(cluster.Alpha, "start db"), UntilSaidAsync(cluster.Beta, "start db"));
    });

    [Fact]
    public Task AFailedStopRefusesAMove() => RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await AttachAsync(alpha, "db");
        _ = Touch(alpha, "fail-stop");
        (await alpha.AskAsync("volume", "move", "db", "beta")).Refused(6, "could not be stopped");
        await TestCluster.UntilServedAsync(alpha, "db", alpha);
        await alpha.DoAsync("volume", "detach", "db", "--force", "--yes");
    });

    [Fact]
    public Task OneVolumesHookDelaysNoOther() => RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await AttachAsync(alpha, "slow");
        string hanging = Touch(alpha, "hang-stop-slow");
        Task<Outcome> detach = alpha.DoAsync("volume", "detach", "slow");
        await UntilSaidAsync(alpha, "stop slow");
        await AttachAsync(alpha, "db");
        await UntilSaidAsync(alpha, "start db");
        Assert.False(detach.IsCompleted);
        File.Delete(hanging);
        await detach;
    });

    [Fact]
    public Task AHostThatIsCutOffStopsItsUsers() => RunAsync(
        async cluster =>
        {
            await AttachAsync(cluster.Alpha, "db", "--failover", "auto", "--on-quorum-loss", "error");
            await AttachAsync(cluster.Alpha, "waiting", "--failover", "auto");
            cluster.Network.Plug(0, isIn: false);
            await UntilSaidAsync(cluster.Alpha, "stop db");
            Assert.DoesNotContain(
                "stop waiting", await File.ReadAllTextAsync($"{cluster.Alpha.Log}.hook.said"));
        },
        isApart: true);

    /// <summary>Gives a node the hook, from its next start.</summary>
    internal static void Install(TestNode node)
    {
        string hook = node.Settings["hook"] = $"{node.Log}.hook";
        _ = Directory.CreateDirectory(Path.GetDirectoryName(hook)!);
        _ = ShellScript.Write(hook, Hook);
        _ = Touch(node, "said");
    }

    /// <summary>Creates a file beside a node's hook, and returns its path.</summary>
    internal static string Touch(TestNode node, string name)
    {
        File.WriteAllText($"{node.Log}.hook.{name}", "");
        return $"{node.Log}.hook.{name}";
    }

    internal static Task UntilSaidAsync(TestNode node, string line) => Wait.UntilAsync(
        () => File.ReadLines($"{node.Log}.hook.said").Contains(line, StringComparer.Ordinal),
        $"{node.Name} was not told '{line}'");

    private static async Task RunAsync(Func<TestCluster, Task> test, bool isApart = false)
    {
        Assert.SkipWhen(isApart && !Signals.IsRoot, "network namespaces need root");
        await using TestCluster cluster = await TestCluster.StartAsync(isApart: isApart, set: Install);
        await cluster.GuardAsync(() => test(cluster));
    }

    private static async Task AttachAsync(TestNode node, string volume, params string[] options)
    {
        await node.DoAsync(["volume", "create", volume, "--size", "8M", .. options]);
        await node.DoAsync("volume", "attach", volume, "--nbd");
    }
}
