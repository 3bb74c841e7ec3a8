using Ublk.Backups;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>Backups when the disk of the repository, or that of the replicas, has no room.</summary>
public sealed class BackupDiskSpaceTests
{
    [Fact]
    public async Task AFullXfsIsPrunedByHandAndByASchedule()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            string mount = $"{Path.GetDirectoryName(node.Log)}/xfs";
            await using var disk = new TestDisk(mount);
            await disk.MountAsync("xfs", 300);
            _ = Directory.CreateDirectory($"{mount}/replicas");
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node, "xfs/repository");
            foreach (int seed in Enumerable.Range(1, 4))
            {
                await repository.FillAndScheduleAsync(seed, "--keep-last 4");
            }

            string script = await File.ReadAllTextAsync($"{repository.Root}/restore.sh");
            await FillAsync(disk, mount);
            (await repository.AskAsync("prune")).Done();
            await LeaveAnExpiredLockAsync(repository.Root);
            Assert.Contains("deleted 1 of 4",
                (await repository.AskAsync("prune", "--keep-last", "3", "--wait", "0", "--yes"))
                    .Done().Output);
            Assert.Equal(script, await File.ReadAllTextAsync($"{repository.Root}/restore.sh"));

            byte[] bytes = await node.FillAsync("db", 8, seed: 5);
            await FillAsync(disk, mount);
            await node.DoAsync(
                "backup", "schedule", "set", repository.Root, "db", "--keep-last", "1", "--yes");
            await Wait.UntilAsync(
                () => Task.FromResult(node.ReadLog().Split("the scheduled backup of volume db").Length > 5),
                () => "the schedule does not run a fifth time");
            Assert.DoesNotContain("backup-failed", node.ReadLog());
            _ = Assert.Single(Directory.GetFiles($"{repository.Root}/backups/db"));
            await repository.HoldsAsync("db", bytes);
        });
    }

    [Fact]
    public async Task AQuietVolumeIsBackedUpFromANearlyFullDisk()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1, diskMebibytes: 256);
        await cluster.GuardAsync(async () =>
        {
            const string Cause = "are kept for the volumes' writes";
            TestNode node = cluster.Alpha;
            using AdminClient client = node.Client();
            OneNodeRepository repository = await OneNodeRepository.MakeAsync(node);
            byte[] bytes = await node.FillAsync("db", 8, seed: 1);
            await cluster.Disks[0].LeaveAsync(16 * Mebibyte);
            await repository.HoldsAsync(await repository.RunAsync(), bytes);
            (await node.AskAsync("snapshot", "create", "db", "--local")).Refused(6, Cause);

            await using (SnapshotReading cut =
                await client.OpenAsync(new ReadingRequest { Volume = "db", Local = true }))
            {
                bytes = await node.FillAsync("db", 8, seed: 2);
                Assert.Contains(Cause, (await Assert.ThrowsAsync<IOException>(cut.BytesAsync)).Message);
            }

            await node.DoAsync("volume", "detach", "db");
            (await repository.AskAsync("run", "db")).Done();
            await repository.HoldsAsync("db", bytes);
        });
    }

    // The lock is written twice, as a renewal does.
    private static async Task LeaveAnExpiredLockAsync(string root)
    {
        using var store = new DirectoryStore(root);
        string key = new LockName(LockKind.Prune, "far", "elsewhere", 1, "0").Key;
        await store.PutAsync(key, ReadOnlyMemory<byte>.Empty, default);
        await store.PutAsync(key, ReadOnlyMemory<byte>.Empty, default);
        File.SetLastWriteTimeUtc($"{root}/{key}", DateTime.UtcNow.AddHours(-1));
    }

    // Until not even an empty file can be created.
    private static async Task FillAsync(TestDisk disk, string mount)
    {
        Assert.NotEqual(
            Uring.PathStatus.DeviceOf($"{mount}/.."), Uring.PathStatus.DeviceOf(mount),
            StringComparer.Ordinal);
        await disk.LeaveAsync(Mebibyte);
        disk.Fill();
        _ = Assert.Throws<IOException>(() =>
        {
            for (int number = 0; number < 100_000; number++)
            {
                File.WriteAllBytes($"{mount}/replicas/{Path.GetRandomFileName()}", []);
            }
        });
    }
}
