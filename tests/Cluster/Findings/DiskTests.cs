using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>Nodes with several disks: real filesystems on loop devices.</summary>
public sealed class DiskTests
{
    public DiskTests() => Assert.SkipUnless(Signals.IsRoot, "loop devices need root");

    [Fact]
    public async Task AReplicaMovesBetweenTheDisksOfItsNodeWhileItIsWritten()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.ServeAsync("db");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            (await alpha.AskAsync("disk", "drain", "data"))
                .Refused(1, "add a disk to node alpha", "still draining", "qublk disk add");
            await alpha.TellsAsync("db", "replica-misplaced");
            (await alpha.AskAsync("disk", "remove", "data")).Refused(6, "has a replica of volume db");
            (await alpha.AskAsync("disk", "add", alpha.Run)).Refused(6, "same filesystem");
            await cluster.AddDiskAsync(alpha, "one");
            await alpha.DoAsync("disk", "drain", "data");
            await alpha.UntilLoggedAsync("reads its replica on this node from now on");
            await load.GoOnAsync(200);
            await alpha.DoAsync("disk", "remove", "data");
            Assert.Empty(Directory.GetFiles(Path.Combine(alpha.Data, "replicas")));
            Assert.Contains("if disk one of node alpha failed now:\n  volume db stays writable",
                (await alpha.AskAsync("drill", "plan")).Output);

            // A class moves the replicas that are on other disks.
            (await alpha.AskAsync("volume", "set", "db", "--class", "nvme")).Refused(5, "no disk has");
            await cluster.AddDiskAsync(alpha, "two", "--class", "NVMe");
            (await alpha.AskAsync("volume", "create", "web", "--size", "1M", "--class", "nvme"))
                .Refused(1, "node beta has no disk of class nvme");
            await alpha.DoAsync("volume", "set", "db", "--class", "nvme");
            await UntilOnAsync(alpha, "db", "two");
            await load.GoOnAsync(200);
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(alpha, "db");
        });
    }

    [Fact]
    public async Task ANodeWithoutADiskAttachesVolumesAndANewDiskGetsItsShare()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await alpha.DoAsync("disk", "remove", "data", "--node", "beta");
            await alpha.DoAsync("disk", "remove", "data");
            await cluster.AddDiskAsync(alpha, "one");
            await beta.ServeAsync("db");
            await alpha.CreateAsync("web");
            byte[] bytes = await beta.FillAsync("db", 2, seed: 1);
            (await alpha.AskAsync("volume", "add-replica", "db", "--node", "beta")).Refused(1, "has no disk");
            await cluster.AddDiskAsync(alpha, "two");
            (await alpha.AskAsync("volume", "add-replica", "db", "--node", "alpha")).Refused(6, "already");
            Assert.Matches("alpha/one +alpha/two", (await alpha.DoAsync("node", "balance", "--plan")).Output);
            await alpha.DoAsync("node", "balance");
            Assert.Equal([1, 1], (await alpha.DoAsync("disk", "list", "--json")).Json.EnumerateArray()
                .Select(disk => disk.GetProperty("replicas").GetInt32()));
            AdminRequests.AreSame(bytes, (await alpha.BytesAsync("db"))[..bytes.Length]);
        });
    }

    [Fact]
    public async Task AHostThatBootsWithoutADiskWritesNothingIntoItsMountPoint()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await beta.DoAsync("disk", "remove", "data");
            TestDisk disk = await cluster.AddDiskAsync(beta, "one");
            await alpha.ServeAsync("db");
            await alpha.CreateAsync("old");
            byte[] bytes = await alpha.FillAsync("db", 1, seed: 1);
            await alpha.DoAsync("snapshot", "create", "db", "--name", "first", "--node", "beta");
            await beta.TerminateAsync();
            await disk.UnmountAsync();
            await beta.StartAsync();

            await alpha.TellsAsync("db", "node-disk-unwritable", "replica-file-missing");
            _ = await alpha.FillAsync("db", 2, seed: 2);
            (await alpha.AskAsync("volume", "create", "web", "--size", "1M")).Refused(1, "disk mounted?");
            (await beta.AskAsync("disk", "add", disk.Mount)).Refused(6, "is not mounted");
            await alpha.DoAsync("volume", "delete", "old", "--yes");
            Assert.Empty(Directory.GetFileSystemEntries(disk.Mount));

            await disk.MountAgainAsync();
            await TestCluster.UntilInSyncAsync(alpha, "db");
            AdminRequests.AreSame(bytes, (await alpha.BytesAsync("db@first"))[..bytes.Length]);
            await alpha.TellsAsync("db", "node-orphan-files");
            await cluster.DetachAndCompareAsync(alpha, "db");
        });
    }

    [Fact]
    [Trait("Kind", "Long")]
    public async Task ADiskThatFailsCostsItsOwnReplicasUntilTheyAreRebuilt()
    {
        (string Volume, string State, Func<TestDisk, Task> Cause)[] faults =
        [
            ("gone", "missing", disk => disk.UnmountAsync()),
            ("stiff", "read-only", disk => disk.RemountAsync("abort")),
            ("full", "full", disk => Task.Run(disk.Fill)),
            ("frozen", "failing", disk => disk.FreezeAsync()),
            ("calm", "ok", _ => Task.CompletedTask),
        ];
        await using TestCluster cluster =
            await TestCluster.StartAsync(set: node => node.Settings["rebuild"] = "1m");
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("disk", "remove", "data");
            await alpha.DoAsync("cluster", "set", "--overcommit", "2");
            List<(TestDisk Disk, BlockLoad Load)> parts = [];
            foreach ((string name, _, _) in faults)
            {
                TestDisk disk = await cluster.AddDiskAsync(alpha, name);
                await alpha.ServeAsync(name);
                await UntilOnAsync(alpha, name, name);
                parts.Add((disk, await BlockLoad.StartAsync(alpha.SocketOf(name), name, blocks: 16384)));
                parts[^1].Load.Rest = TimeSpan.FromMilliseconds(40);
            }

            await Task.WhenAll(faults.Zip(parts, (fault, part) => fault.Cause(part.Disk)));
            await TestCluster.UntilAsync(
                cluster.Beta,
                status => status.GetProperty("nodes")[0] is var node && faults.All(fault =>
                    node.GetProperty("disks").EnumerateArray().Any(disk =>
                        disk.Member("name")?.GetString() == fault.Volume &&
                        disk.Member("state")?.GetString() == fault.State)),
                "alpha answers, and tells each disk's state");
            await Task.WhenAll(parts.Select(part => part.Load.GoOnAsync(200)));
            foreach (((string name, _, _), (_, BlockLoad load)) in faults.Zip(parts))
            {
                await UntilOnAsync(alpha, name, "calm");
                await load.GoOnAsync(200);
                await load.FinishAsync();
                await load.DisposeAsync();
            }

            Assert.DoesNotMatch("volume calm: (replica|quorum)", alpha.ReadLog());
            Assert.Empty(Directory.GetFileSystemEntries(parts[0].Disk.Mount));
            await parts[3].Disk.ThawAsync();
            await Task.WhenAll(faults.Select(fault => cluster.DetachAndCompareAsync(alpha, fault.Volume)));
        });
    }

    // The replica of that node is the only one there, and in sync.
    private static Task UntilOnAsync(TestNode node, string volume, string disk) =>
        TestCluster.UntilVolumeAsync(
            node, volume,
            found => found.GetProperty("replicas").EnumerateArray()
                .Where(one => one.GetProperty("node").GetString() == node.Name).ToArray() is [var own] &&
                own.Member("disk")?.GetString() == disk && own.Member("stage")?.GetString() == "in-sync",
            $"is on disk {disk}");
}
