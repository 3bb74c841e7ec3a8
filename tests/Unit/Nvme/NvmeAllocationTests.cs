using System.Net;
using Microsoft.AspNetCore.Connections;
using Ublk.Frontend.Nvme;
using Ublk.Testing;
using Ublk.Uring;
using Ublk.Wire.Transport;
using Xunit;
using static Ublk.Tests.Unit.Nvme.Calls;
using static Ublk.Tests.Unit.Nvme.NvmeRig;

namespace Ublk.Tests.Unit.Nvme;

public sealed class NvmeAllocationTests
{
    [Fact]
    public async Task RequestsOverASocketAllocateNothingOnTheLoop()
    {
        using var rig = new NvmeRig();
        rig.Open();
        LoopThread thread =
            await LoopThread.StartAsync(new() { Name = "nvme" }, TimeProvider.System, _ => { });
        RingTransport transport =
            await thread.Loop.InvokeAsync(() => new RingTransport(thread.Loop, NvmeServer.TransportOptions));
        await using IConnectionListener listener = await new RingConnectionListenerFactory(transport, new())
            .BindAsync(new IPEndPoint(IPAddress.Loopback, 0), TestContext.Current.CancellationToken);
        async Task ServeAsync(ConnectionContext? socket) => Assert.Null(await NvmeServer.ServeAsync(
            (RingConnection)socket!,
            _ => Task.FromResult<NvmeAdmission?>(new(1) { Volume = (rig.Subsystem, transport) }), () => { }));

        using BlockingHost admin = new(listener.EndPoint), io = new(listener.EndPoint);
        Task served = Task.WhenAll(
            ServeAsync(await listener.AcceptAsync(TestContext.Current.CancellationToken)),
            ServeAsync(await listener.AcceptAsync(TestContext.Current.CancellationToken)));
        _ = io.Connect(Name, Host, admin.Connect(Name, Host));

        // The timers of a connection allocate a little, so one run without any counts.
        long allocated = -1;
        await Wait.UntilAsync(
            async () => (allocated = await AllocatedAsync(thread.Loop, io)) == 0,
            () => $"the requests allocate {allocated} bytes");
        await transport.StopAsync();
        await served;
        await thread.Loop.InvokeAsync(transport.Dispose);
        await thread.StopAsync();
    }

    private static async Task<long> AllocatedAsync(Loop loop, BlockingHost io)
    {
        long before = 0;
        Assert.True(loop.Post(() => Volatile.Write(ref before, GC.GetAllocatedBytesForCurrentThread())));
        await Wait.UntilAsync(() => Volatile.Read(ref before) > 0);
        for (int round = 0; round < 10; round++)
        {
            _ = io.Ask(Write(Namespace, 0, new byte[4096]));
            _ = io.Ask(Read(Namespace, 0, 512 << 10));
            _ = io.Ask(Discard(Namespace, (0, 8)));
            _ = io.Ask(new(0, Namespace));
            byte[] request = io.Exchange(LongWrite(Namespace, 0, 64 << 10).Encode(1), new byte[24]);
            byte[] data = Data(BitConverter.ToUInt32(request, 8), 0, new byte[64 << 10]);
            Assert.True(io.Exchange(data, new byte[24]) is [5, .., 0, 0]);
        }

        return await loop.InvokeAsync(GC.GetAllocatedBytesForCurrentThread) - before;
    }
}
