using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Safeguards.Trials;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>A dead disk is treated as a dead node is.</summary>
public sealed class DeadDiskTests
{
    [Fact]
    public Task AVolumeGrowsAndItsSnapshotIsAtRisk() => OnDisksAsync(3, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        TestDisk disk = await OnlyDiskOfBetaAsync(cluster);
        _ = await alpha.ServeFullAsync("db", 4);
        _ = await alpha.TakeAsync(Of("db", "one") with { Copies = 1, Node = "beta" });
        await disk.UnmountAsync();
        _ = await alpha.TellsAsync("db", "replica-file-missing", "snapshots-at-risk");
        Assert.Equal("at-risk", await StateOfSnapshotAsync(alpha));
        (await alpha.AskAsync("snapshot", "create", "db", "--node", "beta")).Refused(6, "has lost its disk");

        await alpha.DoAsync("volume", "resize", "db", "8M");
        byte[] bytes = await alpha.FillAsync("db", 8, seed: 2);
        await disk.MountAgainAsync();
        await TestCluster.UntilInSyncAsync(alpha, "db");
        await cluster.AllHaveAsync("db", bytes);
        Assert.Equal("safe", await StateOfSnapshotAsync(alpha));
        await cluster.Beta.KillAsync();
        Assert.Equal("at-risk", await StateOfSnapshotAsync(alpha));
    });

    [Fact]
    public Task ALossIsAcceptedWhileTheHostRuns() => OnDisksAsync(2, "ext4", async cluster =>
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        TestDisk disk = await OnlyDiskOfBetaAsync(cluster);
        byte[] bytes = await beta.ServeFullAsync("db", 4);
        await alpha.CreateAsync("loose", "--quorum", "1");
        _ = await alpha.TakeAsync(Of("db", "one") with { Copies = 1, Node = "beta" });
        await disk.UnmountAsync();
        Assert.Contains(
            "'qublk volume accept-loss db --keep alpha'",
            (await alpha.FindingAsync("db", "quorum-lost-suspended")).GetProperty("text").GetString());
        (await alpha.AskAsync("volume", "resize", "db", "8M")).Refused(1, "on node beta", "volume explain");

        // One replica of this volume is a write quorum, so its return would not be harmless.
        (await alpha.AskAsync("volume", "accept-loss", "loose", "--keep", "alpha", "--yes"))
            .Refused(2, "never return", "--is-off beta");

        // The command is refused until the writer's lease has ended.
        string[] accept = ["volume", "accept-loss", "db", "--keep", "alpha", "--yes"];
        Outcome accepted = null!;
        await Wait.UntilAsync(
            async () => !(accepted = await alpha.AskAsync(accept)).Error.Contains("is still served"),
            () => accepted.Error);
        _ = accepted.Done();
        (await beta.FillAsync("db", 1, seed: 2)).CopyTo(bytes, 0);

        // Without space for another copy, the snapshot lies only beside the orphan.
        await cluster.Disks[0].LeaveAsync(70 << 20);
        await disk.MountAgainAsync();
        _ = await alpha.TellsAsync("db", "node-orphan-files");
        Assert.Equal("at-risk", await StateOfSnapshotAsync(alpha));
        Assert.Equal(["alpha"], TestCluster.HoldersOf(await cluster.ViewAsync("db")));

        // The refused resize has lengthened the image.
        await cluster.AllHaveAsync("db", [.. bytes, .. new byte[4 * Mebibyte]]);
    });

    private static async Task<TestDisk> OnlyDiskOfBetaAsync(TestCluster cluster)
    {
        await cluster.Beta.DoAsync("disk", "remove", "data");
        return await cluster.AddDiskAsync(cluster.Beta, "only");
    }

    private static async Task<string?> StateOfSnapshotAsync(TestNode node) =>
        (await node.GetAsync("volumes/db/snapshots/one")).GetProperty("state").GetString();
}
