using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Hosts and disks that are lost for good.</summary>
public sealed partial class LossTests
{
    private const int Usage = 2, NotFound = 5, Busy = 6, TimedOut = 8;

    [Fact]
    public async Task TheManualLeadsFromOneHostToThreeHealthyReplicas()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode gamma = cluster.Gamma;
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
            await load.GoOnAsync(300);
            await load.PauseAsync();
            await TestCluster.UntilInSyncAsync(gamma, "db");
            (await AcceptAsync(gamma, "gamma", "alpha,beta")).Refused(Busy, "answers", "--keep");
            foreach (TestNode lost in (TestNode[])[cluster.Alpha, cluster.Beta])
            {
                await lost.DestroyAsync();
                await lost.StartAsync();
            }

            Assert.Contains("was last written at 20", await WalkAsync(cluster, "## Two hosts are gone"));
            await gamma.UntilEventAsync(EventKinds.LossAccepted);
            load.Redirect(gamma.SocketOf("db"));
            load.Resume();
            await load.GoOnAsync(300);
            await load.FinishAsync();
            await TestCluster.UntilVotersAsync(gamma, 3);
            await TestCluster.UntilInSyncAsync(gamma, "db");
            JsonElement volume = (await gamma.VolumeAsync("db"))!.Value;
            Assert.Equal(
                (3, 2), (TestCluster.HoldersOf(volume).Length, volume.GetProperty("writeQuorum").GetInt32()));
            await cluster.DetachAndCompareAsync(gamma, "db");
        });
    }

    [Fact]
    public async Task AHostThatLostItsDiskIsBackWithOneCommand()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4, strangers: 1);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode gamma, TestNode stranger) =
                (cluster.Alpha, cluster.Gamma, cluster.Nodes[3]);
            await alpha.DoAsync("node", "set", "gamma", "--domain", "cellar");
            await alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await alpha.DoAsync("volume", "create", "idle", "--size", "8M");
            await alpha.DoAsync(
                "volume", "create", "pair", "--size", "64M", "--node", "alpha", "--node", "gamma");
            await gamma.DoAsync("volume", "attach", "db", "--nbd");
            await alpha.DoAsync("volume", "attach", "pair", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(gamma.SocketOf("db"), "db");
            string token = await cluster.TokenAsync();
            (await stranger.AskAsync("node", "join", token, "--replaces", "gamma"))
                .Refused(Busy, "still answers");
            (await stranger.AskAsync("node", "join", token, "--replaces", "omega"))
                .Refused(NotFound, "omega");
            await gamma.DestroyAsync();
            await gamma.StartAsync();

            Task<Outcome> endless = alpha.AskAsync("volume", "set", "idle", "--quorum", "3");
            await Wait.UntilAsync(
                async () => (await AcceptAsync(alpha, "alpha", "gamma", "pair")).Code == 0,
                () => "the loss of one of two replicas is not accepted");
            await TestCluster.UntilServedAsync(alpha, "pair", alpha);
            (await AcceptAsync(alpha, "alpha", "gamma", "pair")).Done();
            (await AcceptAsync(alpha, "alpha,beta", "gamma")).Refused(Busy, "without any loss");
            (await AcceptAsync(alpha, "alpha", "alpha")).Refused(Usage, "either kept or off");

            (await endless).Refused(TimedOut, "would stand still");
            Outcome joined = await gamma.DoAsync("node", "join", token, "--replaces", "gamma");
            Assert.Contains("has taken the place", joined.Output);
            JsonElement node = await gamma.GetAsync("nodes/gamma");
            Assert.Equal(
                ("cellar", $"{gamma.Address}:7450", 2),
                (node.GetProperty("domain").GetString(), node.GetProperty("address").GetString(),
                node.GetProperty("replicas").GetInt32()));
            Assert.Equal(3, (await gamma.GetAsync("nodes")).GetArrayLength());

            // The new node is needed now, as a voter and for its replica.
            await TestCluster.UntilVotersAsync(gamma, 3);
            await alpha.KillAsync();
            await load.GoOnAsync(300);
            await gamma.DoAsync("volume", "resize", "db", "96M");
            await load.FinishAsync();
        });
    }

    private static Task<Outcome> AcceptAsync(TestNode asked, string keep, string off, string volume = "db") =>
        asked.AskAsync("volume", "accept-loss", volume, "--keep", keep, "--is-off", off, "--yes");

    // Runs the commands of a section of the manual, each on the host that its comment names.
    private static async Task<string> WalkAsync(TestCluster cluster, string heading)
    {
        string[] manual =
            await File.ReadAllLinesAsync(Path.Combine(Checkout.Root, "docs", "operate/recovery.md"));
        var said = new List<string>();
        string token = "";
        foreach (Match line in manual.SkipWhile(text => text != heading).Skip(1)
            .TakeWhile(text => !text.StartsWith('#')).Select(text => CommandLine.Match(text))
            .Where(match => match.Success))
        {
            TestNode node = cluster.Nodes.Single(one => one.Name == line.Groups["host"].Value);
            string[] words = [.. line.Groups["command"].Value.Split(' ').Select(word => word switch
            {
                "/var/lib/qublk" => node.Data,
                "ADDRESS" => node.Address,
                "-" => token,
                _ => word,
            })];
            if (words is ["systemctl", var verb, "qublk"])
            {
                await (verb == "stop" ? node.TerminateAsync() : node.StartAsync());
                continue;
            }

            said.Add((await node.DoAsync(words[1..])).Output);
            token = words[1] == "token" ? said[^1].Split().MaxBy(word => word.Length)! : token;
        }

        return string.Concat(said);
    }

    [GeneratedRegex(
        "^(?<command>(qublk|systemctl) .*?) +# on (?<host>[a-z]+)", RegexOptions.ExplicitCapture, 1000)]
    private static partial Regex CommandLine { get; }
}
