using System.Net;
using Ublk.Node.Services.Host;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills;

/// <summary>A time in which a host had an address at every look, on that host's clock.</summary>
internal sealed record HeldSpan(long FromNs, long ToNs);

/// <summary>Records when this host has an address. Thread-safe.</summary>
internal sealed class AddressWatch(IPAddress address)
{
    private volatile HeldSpan[] _spans = [];

    public IReadOnlyList<HeldSpan> Spans => _spans;

    public async Task RunAsync(Func<bool> isWanted, TimeProvider time)
    {
        bool wasHere = false;
        while (isWanted())
        {
            long beforeNs = BootClock.NowNs;
            bool isHere = FloatingAddress.IsHere(address);
            if (isHere)
            {
                _spans = wasHere ? [.. _spans[..^1], _spans[^1] with { ToNs = beforeNs }]
                    : [.. _spans, new(BootClock.NowNs, beforeNs)];
            }

            wasHere = isHere;
            await Task.Delay(ServiceWatch.Pause, time);
        }
    }
}
