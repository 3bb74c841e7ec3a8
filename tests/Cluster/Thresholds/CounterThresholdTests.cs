using Ublk.Node.Drills.History;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Tests.Cluster.Hypervisors;
using Ublk.Tests.Cluster.Nvme;
using Ublk.Tests.Cluster.Safeguards;
using Xunit;

namespace Ublk.Tests.Cluster.Thresholds;

/// <summary>The short counters of the protocols begin again, twice.</summary>
public sealed class CounterThresholdTests
{
    // The index passes 65,535 in the middle of a batch, for whose last answer the guest wants an interrupt.
    [Fact]
    public async Task TheIndexesOfAVirtqueueWrapAround()
    {
        const int Batch = 100, Block = 4096;
        const uint In = 0;
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            byte[] bytes = await host.ServeFullAsync("db", 1, "alpha");
            await host.DoAsync("volume", "detach", "db");
            await host.DoAsync("volume", "attach", "db", "--vhost-user");
            using var guest = new TestFrontend();
            _ = await VhostUserTests.ConnectAsync(host, guest, "db");
            TestRing ring = guest.Rings[0];
            for (int done = 0, turn = 0; done <= 2 << 16; done += Batch, turn = (turn + 1) % Batch)
            {
                long interrupts = ring.Interrupts;
                ring.Word(TestRing.Available + 4 + (2 * TestRing.Size)) = (ushort)(done + Batch - 1);
                for (int head = 0; head < Batch; head++)
                {
                    ulong sector = (ulong)(turn + head) * Block / 512;
                    ring.Prepare(head, In, sector, (TestRing.Data + (head * Block), Block));
                    ring.Offer(head);
                }

                Assert.True(SpinWait.SpinUntil(() => ring.Interrupts > interrupts, Wait.Limit), $"at {done}");
                Assert.Equal(
                    Enumerable.Range(0, Batch).Select(head => (head, (byte)0)),
                    Enumerable.Range(0, Batch).Select(_ => ring.Take()).Order().ToArray());
                Assert.True(guest.Memory.Slice(TestRing.Data, Batch * Block)
                    .SequenceEqual(bytes.AsSpan(turn * Block, Batch * Block)));
            }
        });
    }

    // A node has 64 IDs, and each of a host's two connections takes the next.
    [Fact]
    public Task TheIdsOfNvmeControllersWrapAround() => NvmeBed.RunAsync(
        async cluster =>
        {
            string subsystem = await cluster.Alpha.ExportAsync("db");
            for (byte value = 0; value <= 64; value++)
            {
                await using NvmeClient host = NvmeBed.Connect(subsystem, cluster.Alpha);
                Assert.Equal(value, await host.ReadAsync());
                Assert.Equal(0, await host.WriteAsync((byte)(value + 1)));
            }
        },
        nodes: 1);
}
