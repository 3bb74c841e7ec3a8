using Ublk.Frontend.Targets;
using Ublk.Frontend.Ublk;
using Ublk.Testing;
using Ublk.Uring.Native;

namespace Ublk.Tests.Guest;

internal static class TimeoutCases
{
    private static readonly UblkDeviceOptions s_options = new()
    {
        QueueDepth = 2,
        RequestTimeout = TimeSpan.FromSeconds(1),
    };

    public static async Task HeldRequestAsync()
    {
        await using Bench bench = await Bench.StartAsync();
        var target = new FaultTarget(
            new MemoryTarget(Bench.DiskBytes, s_options.RequiredTargetRequests));
        UblkDevice device = await bench.CreateAsync(target, s_options);
        using (var client = new Client(device))
        {
            long free = bench.Pool.FreeBytes;
            await bench.OnLoopAsync(() =>
            {
                target.Add(new FaultRule { Action = FaultAction.HoldRequest, Count = 1 });
                return true;
            });
            Bench.Equal(-Errno.ETIMEDOUT, client.WriteNow(4096, 0), "write the target holds");
            Bench.Equal(1L, bench.Counters[UblkCounter.Timeouts], "timeouts");
            client.Memory(4096).Fill(0x11);
            Bench.Equal(4096, client.WriteNow(4096, 4096), "write meanwhile");
            Bench.Check(bench.Pool.FreeBytes < free, "the held request keeps its memory");
            await bench.OnLoopAsync(() => target.Release(1));
            Bench.Equal(free, await bench.OnLoopAsync(() => bench.Pool.FreeBytes), "memory is back");
            Bench.Equal(4096, client.ReadNow(4096, 4096), "read afterwards");
            Bench.Equal((byte)0x11, client.Memory(4096)[0], "content");
        }

        await device.StopAsync(force: false);
    }
}
