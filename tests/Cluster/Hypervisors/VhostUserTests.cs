using System.Text;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Hypervisors;

/// <summary>A guest on real daemons. <see cref="TestFrontend"/> takes the part of QEMU.</summary>
public sealed class VhostUserTests : IDisposable
{
    private const uint In = 0, Out = 1, GetId = 8;
    private const byte Ok = 0, IoError = 1;
    private const int Block = 4096, Usage = 2, Busy = 6;

    private readonly TestFrontend _guest = new();

    private TestRing Ring => _guest.Rings[0];

    [Fact]
    public async Task AGuestOutlivesItsDaemonButNotAnotherWriter()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            await host.DoAsync("volume", "create", "db", "--size", "16M");
            (await host.AskAsync("volume", "attach", "db", "--nbd", "--vhost-user"))
                .Refused(Usage, "leave out the block device and NBD");
            await host.DoAsync("volume", "attach", "db", "--vhost-user");
            await ConnectAsync(host);
            (await host.AskAsync("volume", "detach", "db")).Refused(Busy, "a guest uses volume db");

            // Without a quorum, the write is still in flight when the daemon dies.
            cluster.Beta.Freeze();
            cluster.Gamma.Freeze();
            BeginWrite(1);
            await Wait.UntilAsync(() => Ring.Word(TestRing.Used + 4 + 8 * TestRing.Size) == 1);
            await host.KillAsync();
            cluster.Beta.Thaw();
            cluster.Gamma.Thaw();
            await host.StartAsync();
            await ConnectAsync(host);
            Assert.Equal((1, Ok), Ring.Take());
            Assert.Equal(Ok, Ring.Request(In, Block / 512, (TestRing.Data, Block)));
            Assert.Equal(Block, _guest.Memory.Slice(TestRing.Data, Block).Count((byte)1));

            await host.KillAsync();
            await cluster.Beta.DoAsync("volume", "attach", "db", "--nbd", "--takeover", "--yes");
            _ = await cluster.Beta.FillAsync("db", 1, seed: 1);
            await cluster.Beta.DoAsync("volume", "detach", "db");
            await host.StartAsync();
            await host.DoAsync("volume", "attach", "db", "--vhost-user");
            await ConnectAsync(host);
            Assert.Equal(IoError, Ring.Request(Out, 0, (TestRing.Data, Block)));
            (await host.AskAsync("volume", "share", "db", "beta")).Refused(Busy, "restart the guest");
        });
    }

    [Theory]
    [InlineData("durable")]
    [InlineData("applied")]
    public async Task AGuestThatWasOfferedNoFlushLosesNothingInAPowerCut(string later)
    {
        Assert.SkipUnless(Signals.IsRoot, "disks that lose power need root");
        await using TestCluster cluster =
            await TestCluster.StartAsync(nodes: 1, diskMebibytes: 256, isVolatile: true);
        await cluster.GuardAsync(async () =>
        {
            const int Blocks = 100;
            TestNode host = cluster.Alpha;
            await host.DoAsync("volume", "create", "db", "--size", "16M", "--ack", "durable");
            await host.DoAsync("volume", "attach", "db", "--vhost-user");
            await ConnectAsync(host);
            Assert.Equal(0ul, _guest.Offered & TestFrontend.Flush);
            _guest.Declined |= TestFrontend.Flush;
            await host.DoAsync("volume", "set", "db", "--ack", later);
            await host.TerminateAsync();
            await host.StartAsync();
            await ConnectAsync(host);
            for (byte block = 1; block < Blocks; block++)
            {
                BeginWrite(block);
                Assert.Equal((block, Ok), Ring.Take());
            }

            await cluster.CutPowerAsync(0);
            await cluster.VolatileDisks[0].PowerOnAsync();
            string image = Directory.GetFiles(host.FolderOf(null), "*.img").Single();
            AdminRequests.AreSame(
                [.. Enumerable.Range(0, Blocks * Block).Select(at => (byte)(at / Block))],
                (await File.ReadAllBytesAsync(image))[..(Blocks * Block)]);
        });
    }

    [Fact]
    public async Task ADeadGuestsMemoryIsFreedWithoutAQuorum()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            bool IsMapped() =>
                File.ReadAllText($"/proc/{host.ProcessId}/maps")
                    .Contains("memfd:guest", StringComparison.Ordinal);
            await host.DoAsync("volume", "create", "db", "--size", "16M");
            await host.DoAsync("volume", "attach", "db", "--vhost-user");
            string socket = await ConnectAsync(host);
            Assert.True(IsMapped());

            // The read waits for the write, and reaches the kernel when its memory has gone.
            cluster.Beta.Freeze();
            cluster.Gamma.Freeze();
            BeginWrite(1);
            Ring.Prepare(2, In, Block / 512, (TestRing.Data, Block));
            Ring.Offer(2);
            await Wait.UntilAsync(() => Ring.Word(TestRing.Used + 4 + 8 * TestRing.Size) == 2);
            _guest.Disconnect();
            await Wait.UntilAsync(() => !IsMapped());

            _ = _guest.Connect(socket);
            _guest.Start();
            cluster.Beta.Thaw();
            cluster.Gamma.Thaw();
            Assert.Equal([(1, Ok), (2, Ok)], Enumerable.Range(0, 2).Select(_ => Ring.Take()).Order());
            Assert.Equal(Ok, Ring.Request(In, Block / 512, (TestRing.Data, Block)));
            Assert.Equal(Block, _guest.Memory.Slice(TestRing.Data, Block).Count((byte)1));
        });
    }

    [Fact]
    public async Task NamesThatBeginAlikeGetDistinctSerialsWhichARestoreKeeps()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            (string Name, string Serial)[] disks =
            [
                ("production-database-data", "production-database-"),
                ("production-database-wal", "a9ad00b41d3c8f5bcf5f"),
            ];
            foreach ((string name, string serial) in disks)
            {
                await host.DoAsync("volume", "create", name, "--size", "16M");
                Assert.Equal(serial, await SerialAsync(host, name));
                await host.DoAsync("volume", "create", $"{name}-restored", "--size", "16M");
                await host.DoAsync("volume", "rename", name, $"{name}-old");
                await host.DoAsync("volume", "rename", $"{name}-restored", name);
                Assert.Equal(serial, await SerialAsync(host, name));
            }

            (string lost, string known) = disks[0];
            await host.DoAsync("volume", "delete", lost, "--yes");
            await host.DoAsync("volume", "create", $"{lost}-restored", "--size", "16M");
            await host.DoAsync("volume", "rename", $"{lost}-restored", lost);
            Assert.Equal(known, await SerialAsync(host, lost));
        });
    }

    public void Dispose() => _guest.Dispose();

    private static async Task<string> SerialAsync(TestNode host, string name)
    {
        using var guest = new TestFrontend();
        await host.DoAsync("volume", "attach", name, "--vhost-user");
        _ = await ConnectAsync(host, guest, name);
        Assert.Equal(Ok, guest.Rings[0].Request(GetId, 0, (TestRing.Data, 20)));
        await host.DoAsync("volume", "detach", name, "--force", "--yes");
        return Encoding.UTF8.GetString(guest.Memory.Slice(TestRing.Data, 20));
    }

    private Task<string> ConnectAsync(TestNode host) => ConnectAsync(host, _guest, "db");

    internal static async Task<string> ConnectAsync(TestNode host, TestFrontend guest, string name)
    {
        string? socket = null;
        await TestCluster.UntilVolumeAsync(
            host, name,
            volume => volume.TryGetProperty("attachment", out var attachment) &&
                attachment.TryGetProperty("vhostUser", out var path) &&
                (socket = path.GetString()) is not null,
            "it has a socket");
        _ = guest.Connect(socket!);
        guest.Start();
        return socket!;
    }

    private void BeginWrite(byte block)
    {
        _guest.Memory.Slice(TestRing.Data + block * Block, Block).Fill(block);
        Ring.Prepare(block, Out, (ulong)block * Block / 512, (TestRing.Data + block * Block, Block));
        Ring.Offer(block);
    }
}
