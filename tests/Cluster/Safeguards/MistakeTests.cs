using System.Text.Json;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Cluster.Backups;
using Ublk.Tests.Cluster.Exports;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Monitoring;
using Ublk.Tests.Cluster.Standbys;
using Xunit;
using static Ublk.Tests.Cluster.Safeguards.Trials;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>What somebody types who has not read the manual.</summary>
public sealed class MistakeTests
{
    private const int Busy = 6, BadImage = 7;
    private const UnixFileMode Owner = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    [Fact]
    public Task ADiskInMemoryOrOnAServedVolumeIsRefused() => OnDisksAsync(1, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await using var memory = new TestDisk($"{alpha.Log}.ram");
        await memory.MountAsync(32);
        (await alpha.AskAsync("disk", "add", memory.Mount)).Refused(Busy, "is in memory");
        Assert.Empty(Directory.GetFileSystemEntries(memory.Mount));

        // A loop device stands in for the volume's, which would need the ublk driver.
        await using var served = new TestDisk($"{alpha.Log}.served");
        await served.MountExt4Async(32);
        await alpha.DoAsync("volume", "create", "db", "--size", "8M");
        _ = File.CreateSymbolicLink(
            $"{Directory.CreateDirectory($"{alpha.Run}/devices").FullName}/db",
            (await Qublk.ToolAsync("findmnt", "-no", "SOURCE", served.Mount)).Done().Output.Trim());
        (await alpha.AskAsync("disk", "add", served.Mount)).Refused(Busy, "is on volume db");
    });

    [Fact]
    public async Task ANodeInMemoryIsRefused()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 2, strangers: 1, diskMebibytes: 64,
            set: node => node.Settings["volatile"] = node.Name == "alpha" ? "on" : "off");
        await cluster.GuardAsync(async () =>
        {
            TestNode beta = cluster.Beta;
            string token = (await cluster.Alpha.DoAsync("token", "create", "--json")).Json
                .GetProperty("token").GetString()!;
            (await beta.TypeAsync($"node init --address {beta.Address}")).Refused(Busy, "in memory");
            (await beta.TypeAsync($"node join {token} --address {beta.Address}")).Refused(Busy, "in memory");
            Assert.False(beta.IsNodes);
        });
    }

    [Fact]
    public async Task ADiskThatSendsNoFlushesIsRefused()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster =
            await TestCluster.StartAsync(nodes: 1, diskMebibytes: 64, filesystem: "ext4",
                set: node => node.Settings["volatile"] = "off");
        await cluster.GuardAsync(async () =>
        {
            await using var disk = new TestDisk($"{cluster.Alpha.Log}.fast");
            await disk.MountExt4Async(64);
            await disk.RemountAsync("nobarrier");
            (await cluster.Alpha.AskAsync("disk", "add", disk.Mount)).Refused(Busy, "with nobarrier");
            await disk.RemountAsync("barrier");
            await cluster.Alpha.DoAsync("disk", "add", disk.Mount);
        });
    }

    [Fact]
    public Task NoRepositoryOrKeyGoesIntoMemory() => RunAsync(async (alpha, bench) =>
    {
        string place = $"/dev/shm/qublk-test-{Environment.ProcessId}-unused";
        const string Init = "env -u QUBLK_VOLATILE \"$@\" backup init";
        (await bench.ShellAsync(alpha, $"{Init} {place}")).Refused(2, "is in memory");
        (await bench.ShellAsync(alpha, $"{Init} repository --key-file {place} --naming-key-file naming"))
            .Refused(2, "is in memory");
        Assert.False(Path.Exists(place) || Path.Exists(bench.PathOf("repository")));
    });

    [Fact]
    public Task ARottenReplicaIsNotImported() => RunAsync(async (alpha, bench) =>
    {
        byte[] disk = Workbench.Disk(8 * Mebibyte);
        await File.WriteAllBytesAsync(bench.PathOf("old.img"), disk);
        const string Create = "\"$@\" volume create --format raw --from-image";
        (await bench.ShellAsync(alpha, $"{Create} old.img old")).Done();
        await alpha.TerminateAsync();
        (await bench.ShellAsync(alpha, $"cp -a {alpha.FolderOf(null)} copy; ln -s copy/*.img link")).Done();
        await alpha.StartAsync();
        await alpha.DoAsync("volume", "delete", "old", "--yes");
        (await bench.ShellAsync(alpha, $"{Create} link sound")).Done();
        await Workbench.AssertHoldsAsync(alpha, "sound", disk, disk.Length);
        (await bench.ShellAsync(alpha, $"printf rot 1<>link; {Create} link rotten"))
            .Refused(BadImage, "is a replica that has corrupt blocks", "a copy of only its image");
        Assert.Null(await alpha.VolumeAsync("rotten"));
        (await bench.ShellAsync(alpha, "\"$@\" local export link --nbd ./socket --read-only"))
            .Refused(BadImage, "is a replica that has corrupt blocks");
    });

    [Fact]
    public Task AStandbysReplicaIsNotImported() => SmallSites.RunAsync(async (a, b) =>
    {
        await a.ServeAsync("db");
        byte[] bytes = await a.FillAsync("db", 8, seed: 1);
        (await b.FollowAsync(a, "db", "--wait")).Done();
        await b.UntilPrintedAsync("snapshot list", "db@");
        await b.TerminateAsync();
        string image = Directory.GetFiles(b.FolderOf(null), "*.img").Single();
        (await a.AskAsync("volume", "create", "copy", "--from-image", image, "--format", "raw"))
            .Refused(BadImage, "belongs to a standby");
        (await a.AskAsync("replica", "check", image, "--checksums")).Refused(BadImage, "of its points");

        // Its point is whole, until it rots.
        string point = Directory.GetFiles($"{image}.snap", "*.img").Single();
        await a.DoAsync("volume", "create", "copy", "--from-image", point, "--format", "raw");
        AreSame(bytes, (await a.BytesAsync("copy"))[..bytes.Length]);
        (await a.AskAsync("local", "export", point, "--nbd", $"{a.Log}.nbd")).Refused(BadImage, "snapshot's");
        await ImageFile.RotAsync(point);
        Assert.Contains("does not match its checksum",
            (await a.AskAsync("volume", "create", "rotten", "--from-image", point, "--format", "raw")).Error);
        Assert.Contains("does not match its checksum",
            (await a.AskAsync("local", "export", point, "--nbd", $"{a.Log}.nbd", "--read-only")).Error);
    });

    [Fact]
    public Task EverythingHasChangedSinceAnUnknownMark() => RunAsync(async (alpha, _) =>
    {
        using AdminClient client = alpha.Client();
        async Task<ReadingView> OpenAsync(string volume)
        {
            await alpha.CreateAsync(volume);
            return await client.CallAsync(
                DataApi.OpenReading, new ReadingRequest { Volume = volume, Local = true }, default);
        }

        (ReadingView other, ReadingView db) = (await OpenAsync("other"), await OpenAsync("db"));
        RangePage page = await client.CallAsync(DataApi.ReadingRanges.For(db.Id), new(other.Mark), default);
        Assert.False(page.IsKnown);
        Assert.Equal([0, db.SizeBytes], page.Ranges);
    });

    [Fact]
    public Task NoRepositoryIsMadeInAnEmptyMountPoint() => RunAsync(async (alpha, bench) =>
    {
        const string Init = "LIBMOUNT_FSTAB=fstab \"$@\" backup init share/backups";
        (await bench.ShellAsync(alpha, $"mkdir share; echo \"server:/ $PWD/share nfs rw\" >fstab; {Init}"))
            .Refused(2, "is not mounted");
        Assert.Empty(Directory.GetFileSystemEntries(bench.PathOf("share")));
    });

    [Fact]
    public Task ARestoreKeepsTheSerialNumberInAnyOrder() => RunAsync(async (alpha, bench) =>
    {
        const string First = "a-guest-with-a-long-name-0", Second = "a-guest-with-a-long-name-1";
        (await bench.ShellAsync(alpha, $"""
            set -e
            "$@" backup init repository
            for name in {First} {Second}; do
                "$@" volume create $name --size 1M
                "$@" backup run repository $name --local
            done
            for name in {First} {Second}; do "$@" volume delete $name --yes; done
            for name in {Second} {First}; do "$@" volume create $name --from-backup repository:$name; done
            """)).Done();
        Assert.Null((await alpha.VolumeAsync(First))!.Value.Member("hasHashedSerial"));
        Assert.True((await alpha.VolumeAsync(Second))!.Value.GetProperty("hasHashedSerial").GetBoolean());
    });

    [Fact]
    public async Task AHookThatKnowsNoFreezeMakesNoFrozenSnapshot()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 1, set: node => node.Settings["hook"] = "/bin/true");
        await cluster.GuardAsync(async () =>
        {
            _ = await cluster.Alpha.ServeFullAsync("db", 1);
            (await cluster.Alpha.TypeAsync("snapshot create db --freeze")).Refused(1, "does not exist");
            Assert.Empty(await cluster.Alpha.NamesAsync());
        });
    }

    [Fact]
    public Task ARestoredVolumeThatTakesTheNameTakesTheSchedules() => RunAsync(async (alpha, _) =>
    {
        OneNodeRepository repository = await OneNodeRepository.MakeAsync(alpha);
        (string good, byte[] bytes) = await repository.FillAndRunAsync(seed: 1);
        byte[] spoiled = await alpha.FillAsync("db", 8, seed: 2);
        (await alpha.TypeAsync($"backup schedule set {repository.Root} db --keep-last 3")).Done();
        (await alpha.TypeAsync("snapshot schedule set db --name yearly --yearly 1")).Done();
        await alpha.UntilLoggedAsync("volume db: backup-done");
        await alpha.UntilPrintedAsync("snapshot list", "db@auto-");
        string snapshot = Assert.Single(await alpha.NamesAsync());

        (await alpha.TypeAsync($"volume create db-restored --from-backup {repository.Root}:{good}")).Done();
        (await alpha.TypeAsync("volume label db tier=gold")).Done();
        (await alpha.TypeAsync("volume detach db")).Done();
        (await alpha.TypeAsync("volume rename db db-old")).Done();
        (await alpha.TypeAsync("volume rename db-restored db")).Done();
        Assert.Equal("gold", $"{(await alpha.VolumeAsync("db"))!.Value.Member("labels")?.Member("tier")}");
        await TestCluster.UntilVolumeAsync(
            alpha, "db", db => db.Member("lastBackup") is not null && db.Member("snapshots") is not null,
            "has a backup and a snapshot");
        JsonElement backup = (await alpha.VolumeAsync("db"))!.Value.GetProperty("lastBackup");
        await repository.HoldsAsync(backup.GetProperty("backup").GetString()!, bytes);
        string[] names = await alpha.NamesAsync();
        string own = Assert.Single(names, name => name.StartsWith("db@", StringComparison.Ordinal));
        AreSame(bytes, await alpha.BytesAsync(own));
        AreSame(spoiled, await alpha.BytesAsync(snapshot.Replace("db@", "db-old@")));
    });

    [Fact]
    public Task ADeviceThatIsWrittenMeanwhileMakesNoVolume() => RunAsync(async (alpha, bench) =>
    {
        Assert.SkipUnless(Signals.IsRoot, "loop devices need root");
        byte[] disk = Workbench.Disk(8 * Mebibyte);
        await File.WriteAllBytesAsync(bench.PathOf("disk.raw"), disk);
        const string Loop = "loop=$(losetup --find --show disk.raw) || exit; trap 'losetup -d $loop' EXIT; ";
        const string Create = "\"$@\" volume create vm --from-image $loop --format raw";

        // The writer keeps the device open, as a guest does, so its writes stay in the page cache.
        (await bench.ShellAsync(alpha, $"{Loop}exec 3<>$loop; {{ {Create}; echo $? >code; }} & " +
            "until [ -s code ]; do printf x 1<>$loop; done; exec 3<&-; exit $(cat code)"))
            .Refused(Busy, "was written while it was copied");
        Assert.Null(await alpha.VolumeAsync("vm"));

        (await bench.ShellAsync(alpha, Loop + Create)).Done();
        disk[0] = (byte)'x';
        await Workbench.AssertHoldsAsync(alpha, "vm", disk, disk.Length);
    });

    [Fact]
    public Task NorDoesAVdiFileThatIsWrittenMeanwhile() => RunAsync(async (alpha, bench) =>
    {
        await File.WriteAllBytesAsync(bench.PathOf("disk.raw"), Workbench.Disk(8 * Mebibyte));
        (await bench.ShellAsync(alpha, "qemu-img convert -O vdi disk.raw disk.vdi || exit; " +
            "{ \"$@\" volume create vm --from-image disk.vdi; echo $? >code; } & " +
            "until [ -s code ]; do printf x | dd of=disk.vdi bs=1M seek=1 conv=notrunc status=none; done; " +
            "exit $(cat code)"))
            .Refused(Busy, "was written while it was copied");
        Assert.Null(await alpha.VolumeAsync("vm"));
    });

    [Fact]
    public Task AReplicaOnADeviceKeepsItsMetadataOnADisk() => RunAsync(async (alpha, bench) =>
    {
        Assert.SkipUnless(Signals.IsRoot, "loop devices need root");
        string id = new('1', 32);
        string loop = "truncate -s 8M disk; loop=$(losetup --find --show disk) || exit; " +
            "trap 'losetup -d $loop' EXIT; ln -sf $loop link; ";
        string format = $"\"$@\" replica format --import --replica 1 --cluster {id} --volume {id}";
        (await bench.ShellAsync(alpha, $"{loop}{format} $loop")).Refused(2, "would be in memory");
        (await bench.ShellAsync(alpha, $"{loop}{format} link")).Refused(2, "may be another disk");
        (await bench.ShellAsync(alpha, $"{loop}ln -s link by-name; {format} by-name")).Done();
        Assert.True(File.Exists(bench.PathOf("by-name.qmeta")));
    });

    [Fact]
    public Task AnImportedDeviceKeepsItsSectors() => RunAsync(async (alpha, bench) =>
    {
        Assert.SkipUnless(Signals.IsRoot, "loop devices need root");
        await File.WriteAllBytesAsync(bench.PathOf("disk.raw"), Workbench.Disk(8 * Mebibyte));
        (await bench.ShellAsync(alpha,
            "loop=$(losetup --find --show --sector-size 4096 disk.raw) || exit; " +
            "trap 'losetup -d $loop' EXIT; \"$@\" volume create vm --from-image $loop --format raw")).Done();
        Assert.Equal(4096, (await alpha.VolumeAsync("vm"))!.Value.GetProperty("blockBytes").GetInt32());
    });

    [Fact]
    public Task ASecondSubvolumeOfOneBtrfsIsRefused() => OnDisksAsync(1, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await using var disk = new TestDisk($"{alpha.Log}.pool");
        await disk.MountAsync("btrfs", 300);
        (await Qublk.ToolAsync("btrfs", "subvolume", "create", $"{disk.Mount}/one")).Done();
        (await Qublk.ToolAsync("btrfs", "subvolume", "create", $"{disk.Mount}/two")).Done();
        await alpha.DoAsync("disk", "add", $"{disk.Mount}/one");
        (await alpha.AskAsync("disk", "add", $"{disk.Mount}/two")).Refused(Busy, "same filesystem");
    });

    [Fact]
    public Task AnImageThatIsWrittenMeanwhileMakesNoVolume() => RunAsync(async (alpha, bench) =>
    {
        byte[] disk = Workbench.Disk(8 * Mebibyte);
        await File.WriteAllBytesAsync(bench.PathOf("disk.raw"), disk);
        const string Create = "\"$@\" volume create vm --from-image disk.raw";
        const string Write = "printf x 1<>disk.raw";
        (await bench.ShellAsync(alpha, $"{{ {Create}; echo $? >code; }} & cd {bench.PathOf("")}; " +
            $"until [ -s code ]; do {Write}; done; exit $(cat code)"))
            .Refused(Busy, "was written while it was copied");
        Assert.Null(await alpha.VolumeAsync("vm"));

        (await bench.ShellAsync(alpha, Create)).Done();
        disk[0] = (byte)'x';
        await Workbench.AssertHoldsAsync(alpha, "vm", disk, disk.Length);
    });

    [Fact]
    public Task AReplicaIsNeitherWrittenAloneNorServedBesideItsCopy() => RunAsync(async (alpha, bench) =>
    {
        const string Export = "timeout 60 \"$@\" local export --nbd ./other";
        string image = bench.PathOf("m/1"), id = new('1', 32);
        byte[] disk = Workbench.Disk(8 * Mebibyte);
        await File.WriteAllBytesAsync(bench.PathOf("disk.raw"), disk);
        (await bench.ShellAsync(alpha, "mkdir m; cp disk.raw m/1; ln -s m/1 link; " +
            $"\"$@\" replica format m/1 --import --replica 1 --cluster {id} --volume {id}")).Done();
        OneNodeRepository repository = await OneNodeRepository.MakeAsync(alpha);
        _ = await repository.FillAndRunAsync(seed: 1);

        (await bench.ShellAsync(alpha, $"{Export} m/1")).Refused(BadImage, "of a replica", "--read-only");
        (await bench.ShellAsync(alpha, $"{Export} link")).Refused(BadImage, "of a replica");
        (await repository.AskAsync("restore", "db", image, "--overwrite")).Refused(BadImage, "of a replica");
        await (await ImageServer.StartAsync(bench.PathOf(""), image, "--read-only")).DisposeAsync();

        await using (await ImageServer.StartAsync(bench.PathOf(""), "--mirror", image))
        {
            (await bench.ShellAsync(alpha, $"cp -a m copy; QUBLK_RUN_DIR=$PWD/run {Export} --mirror copy/1"))
                .Refused(Busy, "is a copy of a replica that is being served");
        }

        AreSame(disk, await File.ReadAllBytesAsync(image));
    });

    [Fact]
    public Task ADeviceThatLooksLikeAnotherFormatIsNotServed() => RunAsync(async (alpha, bench) =>
    {
        Assert.SkipUnless(Signals.IsRoot, "loop devices need root");
        (await bench.ShellAsync(alpha, """
            seq 1000 | gzip >disk && truncate -s 1M disk && loop=$(losetup --find --show disk) || exit
            trap 'losetup --detach $loop' EXIT
            timeout 60 "$@" local export --nbd ./nbd $loop
            """)).Refused(BadImage, "compressed with gzip", "--format raw");
    });

    [Fact]
    public Task AFileWithASecretIsClosedToOthersWhenItIsRead() => RunAsync(async (alpha, bench) =>
    {
        // No command gets as far as calling this server: the unknown setting ends a daemon at once.
        await using TestWebhook server = await TestWebhook.StartAsync();
        await File.WriteAllTextAsync(bench.PathOf("s3"),
            $"endpoint = {server.Url}\naccess_key_id = a\nsecret_access_key = b\n");
        await File.WriteAllTextAsync(
            bench.PathOf("hooked.json"), $$"""{"notify": ["{{server.Url}}/s"], "x": 1}""");
        await File.WriteAllTextAsync(bench.PathOf("plain.json"), """{"x": 1}""");
        (await bench.ShellAsync(alpha, """
            set -e
            "$@" backup init repository --key-file restore.key --naming-key-file naming.key
            "$@" access create desk --role read --output access.json
            "$@" volume create db --size 1M
            chmod 604 s3 *.json *.key
            "$@" backup run repository db --local --naming-key-file naming.key
            "$@" backup verify repository --key-file restore.key
            XDG_CONFIG_HOME=$PWD "$@" access import access.json --as desk
            for file in hooked.json plain.json; do "$@" serve --config $file || [ $? = 2 ]; done
            """)).Done();
        _ = Ublk.Backups.S3.S3Credentials.ReadFile(bench.PathOf("s3"));
        Assert.All(
            ["s3", "hooked.json", "access.json", "restore.key", "naming.key"],
            name => Assert.Equal(Owner, File.GetUnixFileMode(bench.PathOf(name))));
        Assert.Equal(Owner | UnixFileMode.OtherRead, File.GetUnixFileMode(bench.PathOf("plain.json")));
    });

    private static async Task RunAsync(Func<TestNode, Workbench, Task> test)
    {
        using var bench = new Workbench();
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(() => test(cluster.Alpha, bench));
    }
}
