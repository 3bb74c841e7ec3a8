using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Long writes of a node whose link is full, which one peer passes on to the other.</summary>
public sealed class RelayTests
{
    private const int Mebibyte = 1 << 20, Depth = 8;

    public RelayTests() => Assert.SkipUnless(Signals.IsRoot, "network namespaces need root");

    [Fact]
    public async Task TheWriterSendsEachByteOnceAndOutlastsFaultsOfThePeer()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(isApart: true);
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.ServeAsync("db", "--node", "alpha", "--node", "beta", "--node", "gamma");
            await cluster.Network.LimitSendingAsync(0, "200mbit");
            await DuringRelayAsync(cluster, cluster.Beta.KillAsync);
            await cluster.Beta.StartAsync();

            await DuringRelayAsync(cluster, () => Task.Run(() => cluster.Network.Link(1, 2, isUp: false)));
            cluster.Network.Link(1, 2, isUp: true);

            await DuringRelayAsync(cluster, () => Task.Run(cluster.Beta.Freeze));
            cluster.Beta.Thaw();
            await cluster.DetachAndCompareAsync(cluster.Alpha, "db");
        });
    }

    // Writes until alpha sends little more than it writes, causes the fault, and writes some more.
    private static async Task DuringRelayAsync(TestCluster cluster, Func<Task> fault)
    {
        await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
        using NbdClient client = await NbdClient.ConnectAsync(cluster.Alpha.SocketOf("db"), "db", default);
        (int count, int last) = (0, int.MaxValue);
        Task writing = Task.WhenAll(Enumerable.Range(0, Depth).Select(WriteAsync));
        await Wait.UntilAsync(IsRelayedAsync, () => "alpha sends each byte twice");
        await fault();
        Volatile.Write(ref last, Volatile.Read(ref count) + 2 * Depth);
        await writing.WaitAsync(Wait.Limit);

        async Task<bool> IsRelayedAsync()
        {
            (long sent, int before) = (await cluster.Network.SentBytesAsync(0), Volatile.Read(ref count));
            await Wait.UntilAsync(() => Volatile.Read(ref count) > before + Depth, "the writes stand still");
            sent = await cluster.Network.SentBytesAsync(0) - sent;
            return sent < 1.3 * (Volatile.Read(ref count) - before) * Mebibyte;
        }

        async Task WriteAsync(int writer)
        {
            byte[] bytes = new byte[Mebibyte], read = new byte[Mebibyte];
            var random = new Random(writer);
            do
            {
                random.NextBytes(bytes);
                Assert.Equal(0u, await client.WriteAsync(writer * Mebibyte, bytes, isFua: false));
            }
            while (Interlocked.Increment(ref count) < Volatile.Read(ref last));

            Assert.Equal(0u, await client.ReadAsync(writer * Mebibyte, read));
            Assert.Equal(bytes, read);
        }
    }
}
