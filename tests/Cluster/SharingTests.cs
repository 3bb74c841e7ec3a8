using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>A volume on two nodes, as during the live migration of a guest.</summary>
public sealed class SharingTests
{
    private const int Usage = 2, Busy = 6;

    [Fact]
    public async Task OneClientMovesBetweenTwoNodesAndSeesNoError()
    {
        string hook = Path.Combine(Path.GetTempPath(), $"qublk-sharing-hook-{Environment.ProcessId}");
        _ = ShellScript.Write(hook, "echo \"$1\" >>\"$QUBLK_RUN_DIR/said\"");
        await using TestCluster cluster = await TestCluster.StartAsync(set: node =>
            (node.Settings["hook"], node.Settings["silence"]) = (hook, SharedVolume.LongSilence));
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await using SharedVolume volume = await SharedVolume.StartAsync(alpha, beta);
            await IsRefusedWhatNeedsOneNodeAsync(cluster);

            // Opening the export and flushing it needs no turn.
            ulong epoch = await SharedVolume.EpochAsync(alpha);
            using (NbdClient idle = await SharedVolume.ConnectAsync(beta))
            {
                Assert.Equal(0u, await idle.FlushAsync());
            }

            Assert.Equal(epoch, await SharedVolume.EpochAsync(beta));
            foreach (TestNode node in (TestNode[])[beta, alpha, beta, alpha])
            {
                await volume.MoveClientAsync(node);
            }

            await alpha.DoAsync("volume", "resize", "db", "32M");
            await volume.WriteBesideAsync(beta, firstBlock: 5000);
            await volume.MoveClientAsync(beta);
            await volume.WriteBesideAsync(alpha, firstBlock: 6000);
            Assert.Equal(["start"], Said(alpha));
            Assert.Empty(Said(beta));

            (await alpha.AskAsync("volume", "unshare", "db", "beta")).Refused(Busy, "NBD clients");
            await beta.DoAsync("volume", "unshare", "db", "alpha");
            JsonElement after = (await beta.DoAsync("volume", "unshare", "db", "alpha", "--json")).Json;
            Assert.Null(after.Member("sharing"));
            Assert.False(File.Exists(alpha.SocketOf("db")));
            (await alpha.AskAsync("volume", "unshare", "db", "beta")).Refused(Busy, "volume detach db");
            await Wait.UntilAsync(() => Task.FromResult(Said(beta) is ["start"]), () => "no hook on beta");
            Assert.Equal(["start", "stop"], Said(alpha));

            // A migration back fails, after its destination has taken the turn.
            await volume.PauseClientAsync();
            await beta.DoAsync("volume", "share", "db", "alpha");
            await volume.WriteBesideAsync(alpha, firstBlock: 7000);
            await beta.DoAsync("volume", "unshare", "db", "alpha");
            await volume.MoveClientAsync(beta);
            await volume.FinishAsync(beta);
            await cluster.DetachAndCompareAsync(beta, "db");
            (await beta.AskAsync("volume", "share", "db", "alpha")).Refused(Busy, "not attached");
        });
        File.Delete(hook);

        static string[] Said(TestNode node) =>
            Path.Combine(node.Run, "said") is var path && File.Exists(path) ? File.ReadAllLines(path) : [];
    }

    private static async Task IsRefusedWhatNeedsOneNodeAsync(TestCluster cluster)
    {
        TestNode gamma = cluster.Gamma;
        JsonElement again = (await gamma.DoAsync("volume", "share", "db", "beta", "--json")).Json;
        Assert.Contains(cluster.Beta.SocketOf("db"),
            again.GetProperty("sharing").GetProperty("destination").GetProperty("nbd").GetString());
        await gamma.TellsAsync("db", "shared", "healthy");
        Assert.Contains("shared by alpha (nbd", (await gamma.DoAsync("volume", "list")).Output);
        (await gamma.AskAsync("volume", "share", "db", "gamma")).Refused(Busy, "volume unshare db beta");
        (await gamma.AskAsync("volume", "move", "db", "gamma")).Refused(Busy, "volume unshare db alpha");
        (await gamma.AskAsync("volume", "detach", "db")).Refused(Busy, "is shared");
        (await gamma.AskAsync("volume", "share", "db", "beta", "--nbd", "a/b")).Refused(Usage, "absolute");
    }
}
