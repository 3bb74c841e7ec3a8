using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Hosts reboot while volumes are attached: everything recovers without an operator.</summary>
public sealed class RebootTests
{
    // Each host has a volume, one of them with automatic failover. The hosts lose all memory and return one
    // after the other, so the first has no quorum until the next returns.
    [Fact]
    public async Task AllHostsBootAtOnceAndHaveTheirVolumesAgain()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            var loads = new List<BlockLoad>();
            foreach (TestNode node in cluster.Nodes)
            {
                string volume = $"of-{node.Name}";
                await node.DoAsync("volume", "create", volume, "--size", "64M");
                await node.DoAsync("volume", "attach", volume, "--nbd");
                loads.Add(await BlockLoad.StartAsync(node.SocketOf(volume), volume));
            }

            await cluster.Alpha.DoAsync("volume", "set", "of-beta", "--failover", "auto");
            foreach (TestNode first in cluster.Nodes)
            {
                await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));
                foreach (TestNode node in cluster.Nodes)
                {
                    Directory.Delete(node.Run, recursive: true);
                }

                // No replica knows any more what it had applied, so the source may be one that lagged.
                loads.ForEach(load => load.DoubtUnflushed());
                await first.StartAsync();
                foreach (TestNode node in cluster.Nodes.Where(node => node != first))
                {
                    await node.StartAsync();
                }

                await Task.WhenAll(cluster.Nodes.Select(
                    node => TestCluster.UntilServedAsync(node, $"of-{node.Name}", node)));
                await Task.WhenAll(loads.Select(load => load.GoOnAsync(300)));
            }

            foreach ((BlockLoad load, TestNode node) in loads.Zip(cluster.Nodes))
            {
                _ = await load.FinishAsync();
                await load.DisposeAsync();
                await cluster.DetachAndCompareAsync(node, $"of-{node.Name}");
            }
        });
    }

    // A node writes its copy of the metadata once a second. It boots before the voter that could correct it.
    [Fact]
    public async Task AHostThatLosesItsPowerRightAfterAnAttachHasItsVolumeAgain()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(2);
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Beta;
            await host.DoAsync("volume", "create", "db", "--size", "64M", "--replicas", "2");
            await host.TerminateAsync();
            string view = Directory.GetFiles(host.Data, "cluster.json", SearchOption.AllDirectories).Single();
            byte[] before = await File.ReadAllBytesAsync(view);
            await host.StartAsync();
            await host.DoAsync("volume", "attach", "db", "--nbd");

            await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));
            Directory.Delete(host.Run, recursive: true);
            await File.WriteAllBytesAsync(view, before);
            await host.StartAsync();
            await cluster.Alpha.StartAsync();
            await TestCluster.UntilServedAsync(host, "db", host);
            await cluster.DetachAndCompareAsync(host, "db");
        });
    }
}
