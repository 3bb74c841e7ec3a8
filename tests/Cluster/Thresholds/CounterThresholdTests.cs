using System.Globalization;
using System.Text.RegularExpressions;
using Ublk.Common;
using Ublk.Node.Drills.History;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Tests.Cluster.Hypervisors;
using Ublk.Tests.Cluster.Nvme;
using Ublk.Tests.Cluster.Safeguards;
using Xunit;

namespace Ublk.Tests.Cluster.Thresholds;

/// <summary>The short counters of the protocols begin again, twice.</summary>
public sealed partial class CounterThresholdTests
{
    // Every read is one record in each direction, and a segment of TCP holds at least one record. A key that
    // the two sides derive differently would only end the connection, and the writer would open another.
    [Fact]
    [Trait("Kind", "Long")]
    public async Task AConnectionBetweenNodesOutlastsTwoKeys()
    {
        const long RecordsPerKey = 1 << 20, Reads = 50_000;
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            byte[] bytes = await host.ServeFullAsync("db", 1, "beta");
            (string peer, _) = await BusiestConnectionAsync(cluster.Beta);
            for (long segments = 0; segments < (2 * RecordsPerKey) + Reads;)
            {
                await Qublk.ToolAsync(
                    "fio", "--name=reads", "--ioengine=nbd", "--rw=read", "--bs=4k",
                    $"--io_size={Reads * 4096}", $"--uri=nbd+unix:///db?socket={host.SocketOf("db")}");
                (string now, long count) = await BusiestConnectionAsync(cluster.Beta);
                Assert.Equal(peer, now);
                Assert.True(count > segments + (Reads / 2), $"only {count - segments} segments were sent");
                segments = count;
            }

            Assert.Equal(StoredContent.Of(bytes), await StoredContent.OfAsync(host.SocketOf("db"), "db"));
        });
    }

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

    // The writer's end of a connection to a node's replicas, and the segments of its quieter direction.
    private static async Task<(string Peer, long Segments)> BusiestConnectionAsync(TestNode node)
    {
        static long Number(Group digits) => long.Parse(digits.Value, CultureInfo.InvariantCulture);
        Outcome listed = await new TestProcess(
            "ss", "-tinOH", "state", "established", "src", $"{node.Address}:{NodePorts.Default}").RunAsync();
        return Connection().Matches(listed.Done().Output)
            .Select(one => (Peer: one.Groups["peer"].Value,
                Segments: Math.Min(Number(one.Groups["out"]), Number(one.Groups["in"]))))
            .MaxBy(one => one.Segments);
    }

    [GeneratedRegex(@":\d+ +(?<peer>\S+:\d+)\s.*data_segs_out:(?<out>\d+) data_segs_in:(?<in>\d+)")]
    private static partial Regex Connection();
}
