using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Volumes share the daemon's memory, and return it when they are idle.</summary>
public sealed class IdleTests
{
    private const int Volumes = 8, Bytes = 8 << 20;

    // The reserve, and room for the heap and for the compiler of a build that is not native.
    private const long LimitKiB = (32 + 40 + (4 * Volumes)) << 10;

    [Fact]
    public async Task VolumesThatWereBusyKeepTheirDataAndLittleMemory()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            int[] volumes = [.. Enumerable.Range(1, Volumes)];
            foreach (int volume in volumes)
            {
                await alpha.DoAsync("volume", "create", $"v{volume}", "--size", "8M");
            }

            Dictionary<TestNode, long> before = cluster.Nodes.ToDictionary(node => node, MemoryOf);
            foreach (int volume in volumes)
            {
                await alpha.DoAsync("volume", "attach", $"v{volume}", "--nbd");
            }

            await Task.WhenAll(volumes.Select(volume => UseAsync(alpha, volume)));
            foreach (TestNode node in cluster.Nodes)
            {
                await Wait.UntilAsync(
                    () => Task.FromResult(MemoryOf(node) - before[node] < LimitKiB),
                    () => $"{node.Name} keeps {MemoryOf(node) - before[node]} KiB for {Volumes} volumes");
            }

            // The exports share their buffers, which must outlive the export that came first.
            await cluster.DetachAndCompareAsync(alpha, "v1");
            await UseAsync(alpha, Volumes);
        });
    }

    private static long MemoryOf(TestNode node) => Footprint.Of(node.ProcessId).MemoryKiB;

    private static async Task UseAsync(TestNode node, int volume)
    {
        using NbdClient client = await NbdClient.ConnectAsync(
            node.SocketOf($"v{volume}"), $"v{volume}", TestContext.Current.CancellationToken);
        byte[] written = new byte[Bytes], read = new byte[Bytes];
        new Random(volume).NextBytes(written);
        Assert.Equal(0u, await client.WriteAsync(0, written, isFua: false));
        Assert.Equal(0u, await client.ReadAsync(0, read));
        Assert.True(written.AsSpan().SequenceEqual(read), $"volume v{volume} returns other bytes");
    }
}
