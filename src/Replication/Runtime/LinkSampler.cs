using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Asks the kernel whether the network is what holds a connection's bytes back. A peer with a slow disk or
/// processor closes its receive window instead. Source: struct tcp_info in linux/tcp.h.
/// </summary>
internal sealed class LinkSampler(Socket socket)
{
    private const int TcpInfo = 11, InfoBytes = 192;
    private const int AckedBytesAt = 120, UnsentBytesAt = 144, BusyUsAt = 168, WindowLimitedUsAt = 176;
    private const long PauseNs = 200_000_000, RemembersNs = 1_000_000_000, LeastBusyUs = 20_000;

    private Sample _last;
    private (long BytesPerSecond, long At)? _full;

    /// <summary>
    /// What the link has carried while it was full; null if it was not, in the last second.
    /// </summary>
    public long? LimitAt(long now) => now - _full?.At < RemembersNs ? _full?.BytesPerSecond : null;

    /// <summary>
    /// The same for a connection that is being closed. A fast host can fill its window between two samples,
    /// so this also judges the time since the last one in which the connection had bytes to send.
    /// </summary>
    public long? LastLimitAt(long now)
    {
        Sample last = Read(now);
        long busyUs = last.BusyUs - _last.BusyUs;
        return LimitAt(now) ?? (busyUs < LeastBusyUs ? null : RateBetween(_last, last, busyUs));
    }

    /// <summary>Takes a sample, unless the last one is recent.</summary>
    /// <returns>Whether bytes may still be waiting, so that another call is due.</returns>
    public bool Step(long now)
    {
        if (now - _last.At < PauseNs)
        {
            return true;
        }

        (Sample before, _last) = (_last, Read(now));
        if (before.HasUnsent && RateBetween(before, _last, (now - before.At) / 1e3) is { } rate)
        {
            _full = (rate, now);
        }

        return _last.HasUnsent;
    }

    // Null unless the network was the limit for nearly all of that time.
    private static long? RateBetween(in Sample before, in Sample after, double timeUs)
    {
        long freeUs = after.BusyUs - before.BusyUs - (after.WindowLimitedUs - before.WindowLimitedUs);
        return after.HasUnsent && freeUs > 0.9 * timeUs && after.Acked > before.Acked
            ? (long)((after.Acked - before.Acked) * 1e6 / timeUs) : null;
    }

    private Sample Read(long now)
    {
        Span<byte> info = stackalloc byte[InfoBytes];
        info.Clear();
        try
        {
            _ = socket.GetRawSocketOption((int)ProtocolType.Tcp, TcpInfo, info);
        }
        catch (Exception closed) when (closed is SocketException or ObjectDisposedException)
        {
            // The session is ending.
        }

        return new Sample(
            now, MemoryMarshal.Read<int>(info[UnsentBytesAt..]) > 0,
            MemoryMarshal.Read<long>(info[AckedBytesAt..]), MemoryMarshal.Read<long>(info[BusyUsAt..]),
            MemoryMarshal.Read<long>(info[WindowLimitedUsAt..]));
    }

    private readonly record struct Sample(
        long At, bool HasUnsent, long Acked, long BusyUs, long WindowLimitedUs);
}
