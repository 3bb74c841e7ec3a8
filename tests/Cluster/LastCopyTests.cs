using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Files that may be the last copy of some data outlive jobs, undos and cleanups.</summary>
public sealed class LastCopyTests
{
    private const int Busy = 6, TimedOut = 8;

    [Fact]
    public async Task AnUndoKeepsItsCopyUntilTheVolumeIsWhole()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            await alpha.ServeAsync(Volume("db", "alpha", "beta") with { WriteQuorum = 1 });
            await beta.KillAsync();
            byte[] bytes = await alpha.FillAsync("db", 2, seed: 1);

            // The copy is complete when the job finds that its new quorum is out of reach.
            Outcome undone = await alpha.AskAsync("volume", "add-replica", "db", "--quorum", "3");
            undone.Refused(TimedOut, "the change was undone");
            AdminRequests.AreSame(bytes, await File.ReadAllBytesAsync(Assert.Single(ImagesOn(gamma))));
            Assert.Contains("stay on node gamma", undone.Error);
            (await alpha.AskAsync("node", "clean", "gamma")).Refused(Busy, "db is not healthy");

            await beta.StartAsync();
            await TestCluster.UntilInSyncAsync(gamma, "db");
            await alpha.DoAsync("node", "clean", "gamma");
            Assert.Empty(ImagesOn(gamma));
        });
    }

    // A recovery below this release's level gives the forgotten replica's number out again.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task ANewReplicaAfterARecoveryDeletesNoForgottenOne(bool isUpgraded)
    {
        string[] program = isUpgraded ? Qublk.Command : await ReleasedProgram.CommandAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2, set: node =>
        {
            if (node.Name == "alpha")
            {
                node.Program = node.OperatorProgram = program;
            }
        });
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await alpha.DoAsync("volume", "create", "db", "--size", "2M", "--node", "alpha");
            await alpha.TerminateAsync();
            await Qublk.ToolAsync("cp", "-a", alpha.Data, $"{alpha.Data}.old");
            await alpha.StartAsync();
            await alpha.DoAsync("volume", "add-replica", "db");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            byte[] bytes = await alpha.FillAsync("db", 2, seed: 1);
            await alpha.DoAsync("volume", "detach", "db");
            string lastCopy = Assert.Single(ImagesOn(beta));

            await alpha.DestroyAsync();
            Directory.Move($"{alpha.Data}.old", alpha.Data);
            await alpha.DoAsync("metadata", "recover", "--data", alpha.Data, "--yes");
            await alpha.StartAsync();
            await TestCluster.UntilVolumeAsync(
                beta, "db", volume => TestCluster.HoldersOf(volume) is ["alpha"], "has one replica again");
            if (!isUpgraded)
            {
                (await alpha.AskAsync("volume", "add-replica", "db")).Refused(Busy, "repeat the command");
            }

            await alpha.DoAsync("volume", "add-replica", "db");
            Assert.Contains(ImagesOn(beta), image => image.EndsWith(
                isUpgraded ? "-1002.img" : "-3.img", StringComparison.Ordinal));
            (await alpha.AskAsync("node", "clean", "beta")).Refused(Busy, "recovered metadata");
            AdminRequests.AreSame(bytes, ImageFile.BytesOf(lastCopy));
        });
    }

    [Fact]
    public async Task TheOnlyCopyOfASnapshotOutlivesItsReplica()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
            await alpha.ServeAsync(Volume("db", "alpha", "beta", "gamma"));
            byte[] bytes = await alpha.FillAsync("db", 2, seed: 1);
            await alpha.TakeAsync(AdminRequests.Of("db", "kept") with { Node = "gamma", Copies = 1 });

            await gamma.KillAsync();
            await alpha.DoAsync("volume", "remove-replica", "db", "3", "--yes");

            // The job waits for gamma, so replica 2 is about to leave for as long as this takes.
            await alpha.DoAsync("volume", "replace-replica", "db", "2", "--node", "gamma", "--no-wait");
            await alpha.TakeAsync(AdminRequests.Of("db", "late") with { Node = "beta", Copies = 1 });
            await gamma.StartAsync();
            await TestCluster.UntilAsync(
                gamma, status => status.GetProperty("jobs").EnumerateArray().Count(
                    job => job.GetProperty("stage").GetString() != "running") == 2, "its jobs have ended");
            await TestCluster.UntilInSyncAsync(gamma, "db");

            // The old files stay until a replica has their copy.
            await Wait.UntilAsync(
                async () => (await alpha.AskAsync("node", "clean", "gamma")).Code == 0,
                () => "the orphan is still needed");
            AdminRequests.AreSame(bytes, await alpha.BytesAsync("db@kept"));
            AdminRequests.AreSame(bytes, await alpha.BytesAsync("db@late"));
            Assert.DoesNotContain(
                ImagesOn(gamma), image => image.EndsWith("-3.img", StringComparison.Ordinal));
        });
    }

    private static VolumeRequest Volume(string name, params string[] nodes) =>
        new() { Name = name, SizeBytes = 2 * AdminRequests.Mebibyte, Nodes = nodes };

    private static string[] ImagesOn(TestNode node) =>
        Directory.GetFiles(Path.Combine(node.Data, "replicas"), "*.img");
}
