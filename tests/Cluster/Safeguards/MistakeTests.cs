using Ublk.Tests.Cluster.Backups;
using Ublk.Tests.Cluster.Exports;
using Ublk.Tests.Cluster.Monitoring;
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
