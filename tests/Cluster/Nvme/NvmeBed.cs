using System.Net;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Drills.History;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Nvme;

/// <summary>Real daemons that serve NVMe/TCP, and hosts for them.</summary>
internal static class NvmeBed
{
    public const string Host = "nqn.2014-08.com.example:host";
    public const int IoError = 0x4006;

    public static async Task RunAsync(Func<TestCluster, Task> test, int nodes = 3, bool isVolatile = false)
    {
        Assert.SkipWhen(isVolatile && !Signals.IsRoot, "disks that lose power need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes, diskMebibytes: isVolatile ? 256 : 0, isVolatile: isVolatile,
            set: node => node.Settings["nvme"] = "on");
        await cluster.GuardAsync(() => test(cluster));
    }

    public static IPEndPoint Port(this TestNode node) => new(IPAddress.Parse(node.Address), 4420);

    /// <summary>Creates a volume that this node serves to the host, and returns its subsystem.</summary>
    public static async Task<string> ExportAsync(this TestNode node, string volume, params string[] options)
    {
        await node.CreateAsync(volume, options);
        await node.DoAsync("volume", "attach", volume, "--nvme", Host, "--nvme-secret", "none", "--wait");
        return (await node.ExportOfAsync(volume)).Subsystem;
    }

    public static async Task<NvmeView> ExportOfAsync(this TestNode node, string volume)
    {
        using AdminClient client = node.Client();
        return (await client.CallAsync(VolumeApi.Volume.For(volume), default)).Attachment!.Nvme!;
    }

    public static NvmeClient Connect(string subsystem, params IEnumerable<TestNode> nodes) =>
        new([.. nodes.Select(Port)], subsystem, Host, TimeProvider.System);

    /// <summary>Waits until the host is connected to every node, of which one serves it.</summary>
    public static async Task UntilConnectedAsync(this TestNode node, string volume)
    {
        IReadOnlyList<NvmePathView> paths = [];
        await Wait.UntilAsync(
            async () => (paths = (await node.ExportOfAsync(volume)).Paths).All(path => path.IsConnected()) &&
                paths.Count(path => path.State == NvmePathState.Optimized) == 1,
            () => string.Join(", ", paths));
    }

    /// <summary>Fills the first block with a value, and returns the status.</summary>
    public static Task<int> WriteAsync(this NvmeClient host, byte value, bool isFua = false) =>
        host.TransferAsync(isWrite: true, 0, Enumerable.Repeat(value, 4096).ToArray(), isFua)
            .WaitAsync(Wait.Limit);

    public static async Task<byte> ReadAsync(this NvmeClient host)
    {
        byte[] block = new byte[4096];
        Assert.Equal(0, await host.TransferAsync(isWrite: false, 0, block).WaitAsync(Wait.Limit));
        return Assert.Single(block.Distinct());
    }
}
