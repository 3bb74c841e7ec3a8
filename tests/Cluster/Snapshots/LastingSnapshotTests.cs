using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Safeguards;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>A snapshot that a person has taken stays until a person deletes it.</summary>
public sealed class LastingSnapshotTests
{
    [Theory]
    [InlineData("xfs")]
    [InlineData("ext4")]
    public Task WritesWaitAtTheFloorUntilTheNamedSnapshotIsDeleted(string kind) =>
        Trials.OnDisksAsync(1, kind, async cluster =>
    {
        TestNode node = cluster.Alpha;
        await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 16 * Mebibyte });
        byte[] old = await node.FillAsync("db", 8, seed: 1);
        _ = await node.TakeAsync(Of("db", "old"));
        _ = await node.FillAsync("db", 8, seed: 2);
        await cluster.Disks[0].LeaveAsync(FloorOf(node) - Mebibyte);
        await node.UntilPrintedAsync("status", " in db@old");

        // Blocks that the volume owns need no space, but new ones do.
        _ = await node.FillAsync("db", 8, seed: 3);
        Task<byte[]> written = node.FillAsync("db", 12, seed: 4);
        _ = await node.TellsAsync("db", "replica-no-space");
        Assert.False(written.IsCompleted);
        Assert.InRange(FreeOn(node), FloorOf(node) - (6 * Mebibyte), FloorOf(node));
        AreSame(old, (await node.BytesAsync("db@old"))[..old.Length]);

        await cluster.Disks[0].LeaveAsync(Mebibyte);
        cluster.Disks[0].Fill();
        await node.DoAsync("snapshot", "delete", "db@old", "--yes");
        byte[] bytes = await written.WaitAsync(Wait.Limit);
        AreSame(bytes, ImageFile.BytesOf(Assert.Single(await cluster.ImagesAsync("db")))[..bytes.Length]);
    });

    [Fact]
    public Task AFullDiskDropsOnlyScheduledSnapshotsThatFreeSomething() =>
        Trials.OnDisksAsync(1, "xfs", async cluster =>
    {
        TestNode node = cluster.Alpha;
        byte[] shared = await node.ServeFullAsync("shared", 4), still = await node.ServeFullAsync("still", 4);
        _ = await node.ServeFullAsync("busy", 4);
        _ = await node.TakeAsync(Of("shared", "manual"));
        foreach (string volume in (string[])["shared", "still", "busy"])
        {
            await node.DoAsync("snapshot", "schedule", "set", volume, "--yearly", "2");
            await node.UntilPrintedAsync("snapshot list", $"{volume}@auto-");
        }

        // The oldest scheduled snapshots would go first, if only their own space counted.
        _ = await node.FillAsync("shared", 4, seed: 2);
        _ = await node.FillAsync("busy", 4, seed: 3);
        await cluster.Disks[0].LeaveAsync(FloorOf(node));
        await node.UntilLoggedAsync("snapshot-dropped: snapshot busy@auto-");
        string[] left = [.. (await node.NamesAsync()).Where(name => !name.Contains("busy@"))];
        Assert.Equal(3, left.Length);
        foreach (string name in left)
        {
            AreSame(name.Contains("shared@") ? shared : still, await node.BytesAsync(name));
        }
    });

    [Fact]
    public Task NothingIsDroppedOrAdvisedForBlocksThatACloneHas() =>
        Trials.OnDisksAsync(1, "xfs", async cluster =>
    {
        TestNode node = cluster.Alpha;
        byte[] gold = await node.ServeFullAsync("base", 4);
        await node.DoAsync("snapshot", "schedule", "set", "base", "--yearly", "2");
        await node.UntilPrintedAsync("snapshot list", "base@auto-");
        string source = Assert.Single(await node.NamesAsync());
        await node.DoAsync("volume", "create", "clone", "--from", source, "--wait");
        _ = await node.FillAsync("base", 4, seed: 2);
        _ = await node.ServeFullAsync("busy", 4);
        await node.DoAsync("snapshot", "schedule", "set", "busy", "--yearly", "2");
        await node.UntilPrintedAsync("snapshot list", "busy@auto-");
        _ = await node.FillAsync("busy", 4, seed: 3);

        await cluster.Disks[0].LeaveAsync(FloorOf(node));
        await node.UntilLoggedAsync("snapshot-dropped: snapshot busy@auto-");
        await node.UntilPrintedAsync("status", "would free none");
        AreSame(gold, await node.BytesAsync(source));
    });

    [Fact]
    public Task NoCopyIsFetchedIntoTheReserve() => Trials.OnDisksAsync(3, "xfs", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 4);
        await cluster.AllHaveAsync("db", bytes);
        await Task.WhenAll(cluster.Disks.Skip(1).Select(disk => disk.LeaveAsync(FloorOf(alpha) + Mebibyte)));

        // The command waits for the copies that can be made, and keeps no snapshot with too few.
        (await alpha.TypeAsync("snapshot create db --name weak")).Refused(1, "only 1 replica", "--copies 1");
        Assert.Empty(await alpha.NamesAsync());
        Assert.Empty(alpha.SnapshotFiles());
        await alpha.DoAsync("snapshot", "schedule", "set", "db", "--yearly", "1");
        await alpha.UntilPrintedAsync("snapshot list", "at-risk");
        string name = Assert.Single(await alpha.NamesAsync());
        cluster.Disks[1].MakeRoom();
        await cluster.Beta.UntilLoggedAsync($"snapshot {name} is copied to node beta");
        AreSame(bytes, ImageFile.BytesOf(SnapshotCluster.ImageOf(cluster.Beta, name.Split('@')[1])!));
        Assert.DoesNotContain(name, cluster.Gamma.ReadLog(), StringComparison.Ordinal);
    });

    [Fact]
    public async Task AnUndoSnapshotStaysForSevenDaysUnlessItIsKept()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            byte[] before = [];
            foreach (string volume in (string[])["gone", "kept"])
            {
                _ = await node.ServeFullAsync(volume, 2);
                _ = await node.TakeAsync(Of(volume, "old"));
                before = await node.FillAsync(volume, 2, seed: 7);
                await node.DoAsync("volume", "detach", volume);
                string said = (await node.TypeAsync($"snapshot rollback {volume}@old --yes")).Done().Output;
                Assert.Contains($"'qublk snapshot keep {volume}@undo-", said, StringComparison.Ordinal);
            }

            await node.DoAsync("volume", "create", "later", "--size", "2M");
            _ = await node.TakeAsync(Of("later", "old"));
            Outcome begun = await node.DoAsync("snapshot", "rollback", "later@old", "--yes", "--no-wait");
            Assert.Contains("stays for 7 days", begun.Text, StringComparison.Ordinal);
            await TestCluster.UntilAsync(
                node, status => status.Member("jobs") is not { } jobs || jobs.EnumerateArray().All(
                    job => job.GetProperty("stage").GetString() == "done"), "the rollback has ended");
            await node.DoAsync("volume", "delete", "later", "--yes");

            string[] undo = [.. (await node.NamesAsync()).Where(name => name.Contains("@undo-"))];
            await node.DoAsync("snapshot", "keep", undo[1]);
            await node.TerminateAsync();
            node.SetClock(TimeSpan.FromDays(6.9));
            await node.StartAsync();
            AreSame(before, await node.BytesAsync(undo[0]));
            await node.TerminateAsync();
            node.SetClock(TimeSpan.FromDays(7.1));
            await node.StartAsync();
            await node.UntilLoggedAsync($"snapshot {undo[0]} on node alpha was deleted");
            Assert.Equal(["gone@old", "kept@old", undo[1]], await node.NamesAsync(), StringComparer.Ordinal);
            AreSame(before, await node.BytesAsync(undo[1]));
        });
    }

    [Fact]
    public async Task ARecoveryOfTheMetadataKeepsEveryUndoSnapshot()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            await node.DoAsync("volume", "create", "db", "--size", "2M");
            _ = await node.TakeAsync(Of("db", "old"));
            await node.DoAsync("snapshot", "rollback", "db@old", "--yes");
            async Task<bool> ExpiresAsync() =>
                (await node.DoAsync("snapshot", "list", "--json")).Output.Contains("\"expiresAt\": \"");
            Assert.True(await ExpiresAsync());
            await node.TerminateAsync();
            await node.DoAsync("metadata", "recover", "--data", node.Data, "--yes");
            await node.StartAsync();
            await node.UntilPrintedAsync("snapshot list", "db@undo-");
            Assert.False(await ExpiresAsync());
        });
    }

    private static long FreeOn(TestNode node) => new DriveInfo(node.Data).AvailableFreeSpace;

    private static long FloorOf(TestNode node) => new DriveInfo(node.Data).TotalSize / 16;
}
