using System.Globalization;
using System.Net.Sockets;
using Ublk.Uring;

namespace Ublk.Node.Logging;

/// <summary>The journal's socket for entries with fields.</summary>
internal sealed class JournalSocket : IDisposable
{
    private const string StandardError = "/proc/self/fd/2";

    private static readonly UnixDomainSocketEndPoint s_journal = new("/run/systemd/journal/socket");

    // Not connected, so that it finds a journal that was restarted.
    private readonly Socket _socket = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);

    /// <summary>
    /// Whether standard error is the journal. A program that was started with another standard error inherits
    /// JOURNAL_STREAM all the same, so its device and inode must match. Source: systemd.exec(5).
    /// </summary>
    public static bool IsStandardError() =>
        Environment.GetEnvironmentVariable("JOURNAL_STREAM")?.Split(':') is [string device, string inode] &&
        ulong.TryParse(device, NumberStyles.None, CultureInfo.InvariantCulture, out ulong number) &&
        PathStatus.DeviceOf(StandardError) == MajorAndMinor(number) &&
        new FileInfo(StandardError).LinkTarget == $"socket:[{inode}]";

    /// <summary>Sends an entry, and waits while the journal is busy; false if it cannot be sent.</summary>
    public bool TrySend(byte[] entry)
    {
        try
        {
            _ = _socket.SendTo(entry, s_journal);
            return true;
        }
        catch (Exception failure) when (failure is SocketException or ObjectDisposedException)
        {
            return false;
        }
    }

    public void Dispose() => _socket.Dispose();

    // The kernel's encoding of st_dev (new_encode_dev in linux/kdev_t.h).
    private static string MajorAndMinor(ulong device) =>
        $"{(device >> 8) & 0xFFF}:{(device & 0xFF) | ((device >> 12) & 0xFFF00)}";
}
