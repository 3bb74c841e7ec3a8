using System.Globalization;
using Ublk.Csi.Protocol;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>A real node plugin checks, repairs and trims filesystems.</summary>
[Collection(nameof(Alone))]
public sealed class FilesystemTests
{
    private const string Pod = "pod", Order = "volume label db qublk.csi/repair=yes";

    [Fact]
    public Task ASmallErrorIsCorrectedAndFailuresHaveALimit() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        Kubelet kubelet = await FillAsync(host, alpha, "ext4");
        await SpoilAsync(host, alpha, "debugfs", "-w", "-R", "freei file");
        await SpoilAsync(host, alpha, "debugfs", "-w", "-R", "ssv state 2");
        for (int round = 0; round < 3; round++)
        {
            Assert.Null(await kubelet.StartPodAsync(Pod));
            await host.DoAsync("touch", $"{kubelet.TargetOf(Pod)}/{round}");
            await host.DoAsync("mount", "-o", "remount,abort", kubelet.TargetOf(Pod));
            await kubelet.EndPodAsync(Pod);
        }

        await alpha.UntilLoggedAsync("e2fsck has corrected the filesystem of volume db");
        Assert.Contains("has failed 3 times within an hour", await kubelet.StartPodAsync(Pod));
        (await alpha.TypeAsync("volume label db qublk.csi/repair=no")).Done();
        Assert.Contains("is neither yes nor", await kubelet.StartPodAsync(Pod));
        await RepairAsync(alpha, kubelet);
    });

    [Fact]
    public Task ADamagedXfsWaitsForTheOrderToRepairIt() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        Kubelet kubelet = await FillAsync(host, cluster.Alpha, "xfs");
        await SpoilAsync(
            host, cluster.Alpha, "xfs_db", "-x", "-c", "sb 0", "-c", "addr rbmino", "-c",
            "write -d core.magic 0");
        Assert.Contains($"'qublk {Order}'", await kubelet.StartPodAsync(Pod));
        await RepairAsync(cluster.Alpha, kubelet);
    });

    [Fact]
    public Task ATrimInPiecesReachesAllFreeSpace() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        Kubelet kubelet = await FillAsync(host, alpha, "xfs", size: "4G", trim: "1s");
        Assert.Null(await kubelet.StartPodAsync(Pod));
        string image = Directory.GetFiles(Path.GetDirectoryName(alpha.Run)!, "*.img", new EnumerationOptions
        {
            RecurseSubdirectories = true,
        }).Single();

        // XFS puts each new directory into the next quarter of the volume.
        await InPodAsync("for n in 1 2 3 4; do mkdir $n && yes | head -c 8M >$n/large; done");
        int full = await MebibytesAsync();
        await InPodAsync("rm -r 1 2 3 4");
        await Wait.UntilAsync(async () => await MebibytesAsync() < full - 28, () => "the space stays in use");
        await alpha.UntilLoggedAsync("volume db is trimmed");
        await kubelet.EndPodAsync(Pod);
        await ReadAsync(kubelet);

        Task InPodAsync(string script) =>
            host.DoAsync("sh", "-ec", $"cd {kubelet.TargetOf(Pod)}; {script}; sync --file-system .");
        async Task<int> MebibytesAsync() =>
            int.Parse((await host.DoAsync("du", "-m", image)).Split()[0], CultureInfo.InvariantCulture);
    });

    [Fact]
    public Task CopiesOfItsMountsDoNotHoldAVolume() => TestHost.RunAsync(1, async (host, cluster) =>
    {
        TestNode alpha = cluster.Alpha;
        Kubelet kubelet = await FillAsync(host, alpha, "ext4");
        Assert.Null(await kubelet.StartPodAsync(Pod));

        // Any program that waits will do, in a container that no unmount reaches.
        string[] container = host.Container(alpha, "agent", $"{host.Folder}/kubelet");
        container[Array.IndexOf(container, "--propagation") + 1] = "private";
        int agent = host.Start(alpha, container, "csi", "node", "--endpoint", "/tmp/agent.sock").Id;
        await alpha.UntilLoggedAsync("listens at /tmp/agent.sock");
        Assert.Contains("globalmount", await File.ReadAllTextAsync($"/proc/{agent}/mounts"));
        await kubelet.EndPodAsync(Pod);
        Assert.DoesNotContain("globalmount", await File.ReadAllTextAsync($"/proc/{agent}/mounts"));
        await ReadAsync(kubelet);
    });

    private static async Task<Kubelet> FillAsync(
        TestHost host, TestNode node, string type, string size = "300M", string trim = "never")
    {
        VolumeCapability use = CsiCalls.Files;
        use.Mount.FsType = type;
        await node.ProvisionAsync("db", use);
        (await node.TypeAsync($"volume resize db {size}")).Done();
        string root = Directory.CreateDirectory($"{host.Folder}/kubelet").FullName;
        string socket = $"{node.Run}/csi.sock";
        await host.DoAsync("mount", "--bind", "--make-shared", root, root);
        _ = host.Start(
            node, host.Container(node, "plugin", root), "csi", "node", "--endpoint", socket,
            "--trim-interval", trim);
        await node.UntilLoggedAsync($"listens at {socket}");
        var kubelet = new Kubelet(host, root, socket) { Use = use };
        Assert.Null(await kubelet.StartPodAsync(Pod));
        await File.WriteAllTextAsync(kubelet.FileOf(Pod), "kept");
        await kubelet.EndPodAsync(Pod);
        return kubelet;
    }

    private static async Task SpoilAsync(TestHost host, TestNode node, params string[] command)
    {
        (await node.TypeAsync("volume attach db")).Done();
        await host.DoAsync([.. command, $"{node.Run}/devices/db"]);
        (await node.TypeAsync("volume detach db")).Done();
    }

    private static async Task RepairAsync(TestNode node, Kubelet kubelet)
    {
        (await node.TypeAsync(Order)).Done();
        await ReadAsync(kubelet);
        Assert.DoesNotContain("qublk.csi/repair", (await node.TypeAsync("volume show db")).Done().Output);
        await ReadAsync(kubelet);
    }

    private static async Task ReadAsync(Kubelet kubelet)
    {
        Assert.Null(await kubelet.StartPodAsync(Pod));
        Assert.Equal("kept", await File.ReadAllTextAsync(kubelet.FileOf(Pod)));
        await kubelet.EndPodAsync(Pod);
    }
}
