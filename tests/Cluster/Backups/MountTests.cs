using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>One file comes back from a snapshot or a backup of a filesystem that was in use.</summary>
public sealed class MountTests
{
    [Theory]
    [InlineData("ext4", 32)]
    [InlineData("xfs", 300)]
    public Task AJournalIsReplayedBesideTheMountedOriginal(string kind, int mebibytes) =>
        RunAsync(async (node, files) =>
    {
        await using var original = new TestDisk($"{files}/original");
        await original.MountAsync(kind, mebibytes);

        // So far only the journal knows this file.
        (await Qublk.ToolAsync("dd", "if=/etc/passwd", $"of={original.Mount}/users", "conv=fsync")).Done();
        await SaveAsync(node, files, $"{original.Mount}.{kind}");
        (await Qublk.ToolAsync("chmod", "o+x", files, Path.GetDirectoryName(files)!)).Done();
        string backup = $"backup mount {files}/backups db --key-file {files}/key";
        foreach (string source in (string[])["snapshot mount db@monday", backup])
        {
            await MountAsync(node, source, $"{files}/old", async () =>
            {
                Assert.Equal(await File.ReadAllTextAsync("/etc/passwd"),
                    await File.ReadAllTextAsync($"{files}/old/users"));
                Assert.Contains("Permission denied", (await AsNobodyAsync("cat", "old/users")).Error);
                (await AsNobodyAsync("stat", "old")).Done();
                await Assert.ThrowsAsync<IOException>(() => File.WriteAllTextAsync($"{files}/old/new", ""));
                (await AskAsync(node, $"{source} {files}/old")).Refused(6, "is in use");
                await node.DoAsync("backup", "prune", $"{files}/backups", "--wait", "0");
            });
        }

        await node.DoAsync("snapshot", "delete", "db@monday", "--yes");

        Task<Outcome> AsNobodyAsync(string program, string path) => Qublk.ProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal),
            "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", program, $"{files}/{path}");
    });

    [Theory]
    [InlineData("2048,16384\\n32768,16384")] // In sectors of 512 bytes.
    [InlineData("256,2048\\n4096,2048")] // The same in sectors of 4 KiB.
    public Task APartitionIsChosenAndDamageIsNamed(string table) => RunAsync(async (node, files) =>
    {
        string image = $"{files}/disk", source = $"backup mount {files}/backups db --key-file {files}/key";
        await File.WriteAllTextAsync($"{Directory.CreateDirectory($"{files}/tree").FullName}/word", "second");
        (await Qublk.ToolAsync("sh", "-ec",
            $"truncate -s 32M {image}; printf '{table}\\n' | sfdisk -q {image}; " +
            $"mkfs.ext4 -q -E offset={16 << 20} -d {files}/tree {image} 8M")).Done();
        await SaveAsync(node, files, image);
        (await AskAsync(node, $"{source} {files}/old")).Refused(2, "partitions 1 (8 MiB) and 2 (8 MiB)");
        (await AskAsync(node, $"{source} {files}/old --partition 1")).Refused(7, "no filesystem");
        await MountAsync(node, $"{source} --partition 2", $"{files}/old",
            async () => Assert.Equal("second", await File.ReadAllTextAsync($"{files}/old/word")));

        File.Delete(Directory.GetFiles($"{files}/backups/packs", "*", SearchOption.AllDirectories)
            .Single(pack => File.ReadLines(pack).First() == "age-encryption.org/v1"));
        (await AskAsync(node, $"{source} {files}/old --partition 2")).Refused(7, "is not whole");
        Assert.False(Directory.Exists($"{files}/old"));
    });

    private static async Task RunAsync(Func<TestNode, string, Task> test)
    {
        Assert.SkipUnless(Signals.IsRoot && File.Exists("/dev/fuse"), "mounts need root and FUSE");
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(() => test(cluster.Alpha, Path.GetDirectoryName(cluster.Alpha.Log)!));
    }

    // In a process of its own, because the command starts itself again.
    private static Task<Outcome> AskAsync(TestNode node, string line) => node.AskAsync(line.Split(' '));

    // The volume has larger blocks than its filesystem expects, as under a virtual machine.
    private static async Task SaveAsync(TestNode node, string files, string image)
    {
        string naming = $"--naming-key-file {files}/naming";
        (await AskAsync(
            node, $"volume create db --replicas 1 --block-size 4096 --from-image {image} --format raw"))
            .Done();
        await node.DoAsync("snapshot", "create", "db", "--name", "monday");
        (await AskAsync(node, $"backup init {files}/backups --key-file {files}/key {naming}")).Done();
        (await AskAsync(node, $"backup run {files}/backups db {naming}")).Done();
    }

    // The serving process must end by itself once the directory is unmounted.
    private static async Task MountAsync(TestNode node, string source, string directory, Func<Task> use)
    {
        JsonElement mounted = (await AskAsync(node, $"{source} {directory} --json")).Done().Json;
        try
        {
            await use();
        }
        finally
        {
            (await Qublk.ToolAsync("umount", directory)).Done();

            // That also drops the copies in mount namespaces that other tests have made meanwhile.
            Directory.Delete(directory);
        }

        await Wait.UntilAsync(
            () => !Local.ServerProcess.IsAlive(mounted.GetProperty("pid").GetInt32()), "the server goes on");
    }
}
