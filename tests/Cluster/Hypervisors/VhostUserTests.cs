using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Hypervisors;

/// <summary>A guest on real daemons. <see cref="TestFrontend"/> takes the part of QEMU.</summary>
public sealed class VhostUserTests : IDisposable
{
    private const uint In = 0, Out = 1;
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

    public void Dispose() => _guest.Dispose();

    private async Task ConnectAsync(TestNode host)
    {
        string? socket = null;
        await TestCluster.UntilVolumeAsync(
            host, "db",
            volume => volume.TryGetProperty("attachment", out var attachment) &&
                attachment.TryGetProperty("vhostUser", out var path) &&
                (socket = path.GetString()) is not null,
            "it has a socket");
        _ = _guest.Connect(socket!);
        _guest.Start();
    }

    private void BeginWrite(byte block)
    {
        _guest.Memory.Slice(TestRing.Data + block * Block, Block).Fill(block);
        Ring.Prepare(block, Out, (ulong)block * Block / 512, (TestRing.Data + block * Block, Block));
        Ring.Offer(block);
    }
}
