using System.Security.Cryptography;
using Ublk.Testing;
using Ublk.Tests.Cluster.Backups;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>A device that is used under another name is neither taken away nor overwritten.</summary>
[Collection(nameof(Alone))]
public sealed class RawDeviceTests
{
    private const int Busy = 6;

    [Fact]
    public Task APodKeepsTheDeviceThatItHasOpen() => TestHost.RunAsync(2, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        await host.DoAsync("cp", "--archive", await AttachAsync(alpha), "/dev/data");
        byte[] written;
        await using (FileStream pod = Open(host, "/dev/data"))
        {
            foreach (string line in (string[])
                ["volume detach db", "volume move db beta", "node maintain alpha --force"])
            {
                (await alpha.TypeAsync(line)).Refused(Busy, "is in use");
            }

            (await alpha.TypeAsync("node maintain alpha --end")).Done();
            (await alpha.TypeAsync("node drain alpha")).Refused(Busy, "is in use");
            written = Fill(pod);
        }

        await DetachAsync(alpha);
        AreSame(written, await alpha.BytesAsync("db"));
    });

    // The pod's program may have closed the device for a while, or its container may be restarting.
    [Fact]
    public Task APodKeepsTheDeviceThatItsKubeletHolds() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        string device = await AttachAsync(alpha), mapped = $"{host.Folder}/volumeDevices/db/dev/pod";
        await host.DoAsync("install", "-D", "/dev/null", mapped);
        await host.DoAsync("mount", "--bind", device, mapped);
        string loop = await host.DoAsync("losetup", "--find", "--show", mapped);
        byte[] written;
        try
        {
            (await alpha.TypeAsync("volume detach db")).Refused(Busy, "is in use");
            await using FileStream pod = Open(host, device);
            written = Fill(pod);
        }
        finally
        {
            await host.DoAsync("losetup", "--detach", loop);
        }

        await DetachAsync(alpha);
        AreSame(written, await alpha.BytesAsync("db"));
    });

    [Fact]
    public Task ARestoreSparesThePartitionOfAPod() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        var repository = await OneNodeRepository.MakeAsync(alpha);
        (string backup, _) = await repository.FillAndRunAsync(seed: 1);
        string image = $"{host.Folder}/disk";
        byte[] before = RandomNumberGenerator.GetBytes(8 * Mebibyte);
        await File.WriteAllBytesAsync(image, before);
        string disk = await host.DoAsync("losetup", "--find", "--show", "--partscan", image);
        try
        {
            await host.DoAsync("addpart", disk, "1", "2048", "2048");
            string number = await File.ReadAllTextAsync($"/sys/class/block/{Path.GetFileName(disk)}p1/dev");
            await host.DoAsync(["mknod", "/dev/data", "b", .. number.Trim().Split(':')]);
            await using FileStream pod = Open(host, "/dev/data");
            Outcome restore = await Qublk.RunAsync(
                alpha.Program, alpha.Run, "backup", "restore", repository.Root, backup, disk, "--overwrite");
            AreSame(before, await File.ReadAllBytesAsync(image));
            restore.Refused(Busy, $"is in use by process {Environment.ProcessId}");
        }
        finally
        {
            await host.DoAsync("losetup", "--detach", disk);
        }
    });

    private static async Task<string> AttachAsync(TestNode node)
    {
        await node.ProvisionAsync("db", CsiCalls.Blocks);
        return (await node.TypeAsync("volume attach db --json")).Done().Json
            .GetProperty("attachment").GetProperty("device").GetString()!;
    }

    // Where udev runs, it opens a device for a moment after a writer has closed it.
    private static Task DetachAsync(TestNode node) => Wait.UntilAsync(
        async () => (await node.TypeAsync("volume detach db")).Code == 0, () => "the device stays in use");

    private static FileStream Open(TestHost host, string device) =>
        new(host.Reach(device), FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);

    private static byte[] Fill(FileStream device)
    {
        byte[] bytes = RandomNumberGenerator.GetBytes(Mebibyte);
        device.Write(bytes);
        device.Flush(flushToDisk: true);
        return bytes;
    }
}
