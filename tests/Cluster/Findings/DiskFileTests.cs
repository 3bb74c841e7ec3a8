using System.Globalization;
using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.Replication.Store;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Ublk.Uring;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>A disk in a file on ext4. The scenario disk-files has boots, power cuts and encryption.</summary>
[Collection(nameof(Alone))] // No other test may get a loop device before it has its discards back.
public sealed class DiskFileTests
{
    public DiskFileTests() => Assert.SkipUnless(Signals.IsRoot, "loop devices need root");

    [Fact]
    public Task ItTakesOverTheReplicasAndGrowsInUseAndOutlastsAFullHost() => OnExt4Async(async host =>
    {
        TestNode alpha = host.Node;
        await alpha.ServeAsync("db");
        await alpha.ServeAsync("web");
        byte[] bytes = await alpha.FillAsync("web", 2, seed: 1);
        await alpha.DoAsync("snapshot", "create", "web", "--name", "old");
        await alpha.FillAsync("web", 2, seed: 2);
        await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
        await File.WriteAllTextAsync($"{host.Image}.qublk-unfinished", "of an interrupted command");
        Assert.True(await host.ChangesAsync("--size", "512M", "--replaces", "host"));
        Assert.False(await host.ChangesAsync("--size", "512M", "--replaces", "host"));
        await alpha.DoAsync("disk", "remove", "host");
        AdminRequests.AreSame(bytes, (await alpha.BytesAsync("web@old"))[..bytes.Length]);

        Assert.True(await host.ChangesAsync("--size", "768M"));
        Assert.InRange(new DriveInfo(host.Mount).TotalSize, 600 << 20, 768 << 20);
        (await host.AddAsync("--size", "512M")).Refused(6, "cannot shrink");
        (await host.AddAsync("--encrypt")).Refused(6, "without encryption");
        (await host.AddAsync("--replaces", "pool")).Refused(2, "cannot replace itself");
        Assert.Equal("1 512", await host.LoopAsync("DIO,LOG-SEC"));

        Assert.NotEqual(0, (await host.RunAsync("fstrim", host.Mount)).Code);
        Assert.True(FileFacts.At(host.Image)?.Sectors * 512 >= 768 << 20, "the file has holes");
        await host.Disk.LeaveAsync(1 << 20);
        host.Disk.Fill();
        await alpha.FillAsync("web", 2, seed: 3);
        await load.GoOnAsync(200);
        await load.FinishAsync();

        // A host that has forgotten the disk gets it back with its data.
        await host.ReleaseAsync();
        File.Delete(host.Fstab);
        await alpha.StartAsync();
        Assert.True(await host.ChangesAsync());
        await TestCluster.UntilInSyncAsync(alpha, "web");
        AdminRequests.AreSame(bytes, (await alpha.BytesAsync("web@old"))[..bytes.Length]);
        Assert.Single(await File.ReadAllLinesAsync(host.Fstab), line => line != "");
    });

    [Fact]
    public Task ACopyOfTheFileDoesNotPassForIt() => OnExt4Async(async host =>
    {
        await host.ChangesAsync("--size", "512M", "--class", "file");
        await host.Node.CreateAsync("db", "--class", "file");
        string replica = Directory.GetFiles(host.Mount, "*.img", SearchOption.AllDirectories).Single();
        await host.ReleaseAsync();
        Assert.False(await IsCopyAsync());
        await Qublk.ToolAsync("cp", host.Image, $"{host.Image}.old");
        File.Move($"{host.Image}.old", host.Image, overwrite: true);
        Assert.True(await IsCopyAsync());

        // No daemon runs, which would stamp it anew.
        async Task<bool> IsCopyAsync()
        {
            await Qublk.ToolAsync("losetup", "--find", host.Image);
            await Qublk.ToolAsync("mount", await host.LoopAsync("NAME"), host.Mount);
            bool isCopy = ReplicaStore.IsCopy(replica);
            await host.ReleaseAsync();
            return isCopy;
        }
    });

    [Fact]
    public Task ARefusalChangesNothing() => OnExt4Async(async host =>
    {
        await host.Node.DoAsync("volume", "create", "db", "--size", "1G");
        (await host.AddAsync("--size", "1M")).Refused(2, "at least 512 MiB");
        (await host.AddAsync("--encrypt")).Refused(2, "a file with --size");
        (await host.AddAsync("--size", "1500M")).Refused(6, "promised to replicas");
        (await host.AddAsync("--size", "1G", "--replaces", "host")).Refused(6, "at least --size 2G");
        (await host.AddAsync("--size", "512M", "--replaces", "hots")).Refused(5, "no disk hots");
        (await host.AddAsync("--size", "512M", "--name", "host")).Refused(6, "has a disk host already");
        (await host.AddAsync("--size", "512M", "--key-file", host.Image + ".key")).Refused(5, "is missing");
        await using var memory = new TestDisk($"{host.Mount}-memory");
        await memory.MountAsync(1);
        (await (host with { Disk = memory }).AddAsync("--size", "512M")).Refused(6, "is on tmpfs");
        Assert.Empty(Directory.GetFiles(host.Disk.Mount));

        await File.WriteAllBytesAsync(host.Image, new byte[2 << 20]);
        (await host.AddAsync("--size", "512M")).Refused(6, "is not a disk");
        AdminRequests.AreSame(new byte[2 << 20], await File.ReadAllBytesAsync(host.Image));
        Assert.False(Path.Exists(host.Fstab) || Path.Exists(host.Mount));
    });

    [Fact]
    public Task TheOfferedSizeLeavesRoomForTheReplicasThatAreStillToMove() => OnExt4Async(async host =>
    {
        TestNode alpha = host.Node;
        await alpha.ServeAsync("db");
        byte[] bytes = await alpha.FillAsync("db", 2, seed: 1);
        await alpha.DoAsync("snapshot", "create", "db", "--name", "old");
        await host.Disk.LeaveAsync((4096L + 16) << 20);
        Outcome refusal = (await host.AddAsync("--size", "200G", "--replaces", "host")).Refused(6);
        string offered = Regex.Match(refusal.Error, "(?<=at most --size )[0-9]+G").Value;

        await host.ChangesAsync("--size", offered);
        await alpha.FillAsync("db", 32, seed: 2);
        await host.ChangesAsync("--size", offered, "--replaces", "host");
        await host.ChangesAsync("--size", "3G");
        AdminRequests.AreSame(bytes, (await alpha.BytesAsync("db@old"))[..bytes.Length]);
    }, mebibytes: 9000);

    [Fact]
    public Task AnUnsafeLoopDeviceIsCorrectedAndADeletedFileIsDrained() => OnExt4Async(async host =>
    {
        TestNode alpha = host.Node;
        await host.ChangesAsync("--size", "512M", "--class", "file");
        await alpha.ServeAsync("db", "--class", "file");
        byte[] bytes = await alpha.FillAsync("db", 2, seed: 1);
        await alpha.DoAsync("snapshot", "create", "db", "--name", "old");
        string loop = await host.LoopAsync("NAME");
        await Qublk.ToolAsync("losetup", "--direct-io=off", loop);
        await alpha.UntilPrintedAsync("doctor", $"-> qublk disk add {host.Image}");
        (await host.RunAsync([.. Qublk.Command, "disk", "add", host.Image])).Done();
        Assert.Equal("1", await host.LoopAsync("DIO"));

        // Under its second name, the test can still find the loop device.
        await Qublk.ToolAsync("ln", host.Image, $"{host.Image}.link");
        try
        {
            File.Delete(host.Image);
            JsonElement finding = await alpha.FindingAsync("db", "node-disk-unwritable");
            Assert.Equal("critical", finding.GetProperty("severity").GetString());
            await alpha.UntilPrintedAsync("volume list", "degraded");
            await alpha.UntilPrintedAsync("disk list", "pool deleted");
            await alpha.UntilPrintedAsync("doctor", "pool.img was deleted");
            await alpha.DoAsync("disk", "add", host.Disk.Mount, "--class", "file");
            await alpha.TypeAdviceAsync(finding.GetProperty("command").GetString()!, "disk drain");
        }
        finally
        {
            File.Move($"{host.Image}.link", host.Image);
        }

        await host.ReleaseAsync();
        await alpha.StartAsync();
        await TestCluster.UntilInSyncAsync(alpha, "db");
        await alpha.DoAsync("volume", "detach", "db");
        AdminRequests.AreSame(bytes, (await alpha.BytesAsync("db"))[..bytes.Length]);
        AdminRequests.AreSame(bytes, (await alpha.BytesAsync("db@old"))[..bytes.Length]);
    });

    [Fact]
    public async Task AnotherNodesDiskIsNeitherWrittenNorKeptMounted()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            await using var owner = new Host(cluster.Beta);
            await owner.Disk.MountExt4Async(3072);
            await owner.ChangesAsync("--size", "512M", "--replaces", "data");
            await cluster.Beta.CreateAsync("db", "--node", "beta");
            await owner.ReleaseAsync();
            File.Delete(owner.Fstab);
            await Qublk.ToolAsync("cp", "--sparse=always", owner.Image, $"{owner.Mount}.before");

            Host other = owner with { Node = cluster.Alpha };
            (await other.AddAsync("--size", "600M")).Refused(6, "nothing was changed");
            Assert.False(File.Exists(other.Fstab));
            await Wait.UntilAsync(async () => await other.LoopAsync("NAME") == "", () => "it stays attached");
            Assert.Null(ImageFile.DifferenceOf(owner.Image, $"{owner.Mount}.before"));

            // Only the daemon refuses another name, so the disk is mounted first.
            await cluster.Beta.StartAsync();
            string[] options = ["--mount-at", $"{owner.Mount}2", "--name", "x"];
            (await owner.RunAsync([.. Qublk.Command, "disk", "add", owner.Image, .. options]))
                .Refused(6, "belongs to disk pool");
            Assert.False(File.Exists(owner.Fstab));
            await Wait.UntilAsync(async () => await owner.LoopAsync("NAME") == "", () => "it stays attached");
            Assert.True(await owner.ChangesAsync());
        });
    }

    [Fact]
    public Task ADeviceWithDataBehindAnEmptyStartIsNotFormatted() => OnExt4Async(async host =>
    {
        await Qublk.ToolAsync("truncate", "--size", "512M", host.Image);
        await Qublk.ToolAsync("mkfs.ext4", "-q", "-E", $"offset={100 << 20}", host.Image, "64M");
        await Qublk.ToolAsync("cp", "--sparse=always", host.Image, $"{host.Mount}.before");
        string device = (await host.RunAsync("losetup", "--find", "--show", host.Image)).Done().Output.Trim();
        string[] add = [.. Qublk.Command, "disk", "add", device, "--mount-at", host.Mount];
        (await host.RunAsync(add)).Refused(6, "data of an unknown kind");

        string above = (await host.RunAsync("losetup", "--find", "--show", "--offset", "100M", device))
            .Done().Output.Trim();
        Outcome inUse = await host.RunAsync(add);
        await Qublk.ToolAsync("losetup", "--detach", above);
        inUse.Refused(6, $"is in use by {above}");
        Assert.Null(ImageFile.DifferenceOf(host.Image, $"{host.Mount}.before"));
    });

    [Theory]
    [InlineData("4096")]
    [InlineData("512")]
    public Task SnapshotsClonesAndRoundsCostOnlyTheirChanges(string blockBytes) => SmallSites.RunAsync(
        async (a, b) =>
        {
            int mebibytes = Thoroughness.Of(64, 2048), pool = 512 + (6 * mebibytes);
            await using Host source = new(a), standby = new(b);
            foreach (Host host in (Host[])[source, standby])
            {
                await host.MoveToExt4Async(pool + 2048);
                Assert.True(await host.ChangesAsync("--size", $"{pool}M", "--replaces", "host"));
            }

            await a.DoAsync("volume", "create", "db", "--size", $"{mebibytes}M", "--block-size", blockBytes);
            await a.DoAsync("volume", "attach", "db", "--nbd");
            await WriteLatency.FillAsync(a, "db", $"--size={mebibytes}M");
            long free = source.FreeBytes;
            await a.DoAsync("snapshot", "create", "db", "--name", "full");
            await a.DoAsync("volume", "create", "clone", "--from", "db@full");
            Assert.InRange(free - source.FreeBytes, long.MinValue, 16 << 20);

            (await b.FollowAsync(a, "db", "--wait")).Done();
            long written = await standby.WrittenBytesAsync();
            await a.FillAsync("db", 1, seed: 1);
            await b.DoAsync("standby", "set", "db", "--every", "2s");
            await TwoSites.CaughtUpAsync(b);
            written = await standby.WrittenBytesAsync() - written;
            TestContext.Current.TestOutputHelper!.WriteLine($"The round wrote {written >> 10} KiB.");
            Assert.InRange(written, 1 << 20, 10 << 20);
        });

    // The host is released before a failure disposes of its node.
    private static async Task OnExt4Async(Func<Host, Task> test, int mebibytes = 3072)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            await using var host = new Host(cluster.Alpha);
            await host.MoveToExt4Async(mebibytes);
            await test(host);
        });
    }

    private sealed record Host(TestNode Node) : IAsyncDisposable
    {
        public TestDisk Disk { get; init; } = new(Path.GetFullPath($"{Node.Data}/../host"));

        public long FreeBytes => new DriveInfo(Mount).AvailableFreeSpace;

        public string Image => $"{Disk.Mount}/pool.img";

        public string Mount => $"{Disk.Mount}-pool";

        public string Fstab => $"{Disk.Mount}-fstab";

        public Task<Outcome> RunAsync(params string[] command) => Qublk.ProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal)
            {
                ["QUBLK_RUN_DIR"] = Node.Run, ["LIBMOUNT_FSTAB"] = Fstab,
            },
            command);

        public Task<Outcome> AddAsync(params string[] options) =>
            RunAsync([.. Qublk.Command, "disk", "add", Image, "--mount-at", Mount, .. options]);

        public async Task<bool> ChangesAsync(params string[] options)
        {
            JsonElement result = (await AddAsync([.. options, "--json"])).Done().Json;
            return result.GetProperty("changed").GetBoolean();
        }

        public async Task<string> LoopAsync(string columns) =>
            (await RunAsync("losetup", "-n", "--raw", "-O", columns, "-j", Image)).Done().Output.Trim();

        public async Task<long> WrittenBytesAsync()
        {
            await Qublk.ToolAsync("sync", "--file-system", Mount);
            string counters =
                await File.ReadAllTextAsync($"/sys/dev/block/{PathStatus.DeviceOf(Mount)}/stat");
            string sectors = counters.Split(' ', StringSplitOptions.RemoveEmptyEntries)[6];
            return 512 * long.Parse(sectors, CultureInfo.InvariantCulture);
        }

        public async Task MoveToExt4Async(int mebibytes)
        {
            await Disk.MountExt4Async(mebibytes);
            await Node.DoAsync("disk", "add", Disk.Mount, "--replaces", "data");
        }

        public async Task ReleaseAsync()
        {
            if (Node.IsRunning)
            {
                await Node.KillAsync();
            }

            if (await LoopAsync("NAME") is { Length: > 0 } loop)
            {
                await RunAsync("umount", "--lazy", loop);
                await Qublk.ToolAsync("losetup", "--detach", loop);
                await Wait.UntilAsync(async () => await LoopAsync("NAME") == "", () => $"{loop} stays");
                await Qublk.ToolAsync("python3", $"{Checkout.Root}/eng/lib/renew-loops.py");
            }
        }

        public async ValueTask DisposeAsync()
        {
            await ReleaseAsync();
            await Disk.DisposeAsync();
        }
    }
}
