using Ublk.Node.Drills.History;
using Xunit;
using static Ublk.Tests.Cluster.Nvme.NvmeBed;

namespace Ublk.Tests.Cluster.Nvme;

/// <summary>Nodes reboot in order right after a write. The host goes on, and has that write.</summary>
public sealed class OrderlyRebootTests
{
    [Fact]
    public Task TheOnlyNodeReboots() => RunAsync(nodes: 1, test: async cluster =>
    {
        await using NvmeClient host = Connect(await cluster.Alpha.ExportAsync("db"), cluster.Alpha);
        await RebootAsync(host, 1, cluster.Alpha);
    });

    [Fact]
    public Task AnyOfThreeNodesReboot() => RunAsync(async cluster =>
    {
        (TestNode alpha, TestNode beta, TestNode gamma) = (cluster.Alpha, cluster.Beta, cluster.Gamma);
        await using NvmeClient host = Connect(await alpha.ExportAsync("db"), cluster.Nodes);
        TestNode[][] groups = [[alpha, beta], [alpha, beta, gamma], [beta, gamma]];
        byte value = 0;
        foreach (TestNode[] group in groups)
        {
            await RebootAsync(host, ++value, group);
            await TestCluster.UntilInSyncAsync(alpha, "db");
        }

        await gamma.KillAsync();
        await RebootAsync(host, ++value, alpha);
        await gamma.StartAsync();
        await TestCluster.UntilInSyncAsync(alpha, "db");
        Assert.Equal(value, await host.ReadAsync());
        Assert.All(cluster.ImagesOf((await alpha.VolumeAsync("db"))!.Value),
            image => Assert.Equal(value, ImageFile.BytesOf(image)[0]));
        Assert.DoesNotContain(cluster.Nodes, node => node.ReadLog().Contains("host-fenced"));
    });

    private static async Task RebootAsync(NvmeClient host, byte value, params TestNode[] nodes)
    {
        Assert.Equal(0, await host.WriteAsync(value));
        await Task.WhenAll(nodes.Select(node => node.TerminateAsync()));
        Array.ForEach(nodes, node => Directory.Delete(node.Run, recursive: true));
        await Task.WhenAll(nodes.Select(node => node.StartAsync()));
        Assert.Equal(value, await host.ReadAsync());
    }
}
