using System.Globalization;
using System.Net.Sockets;
using System.Text;

namespace Ublk.Node.Common;

/// <summary>
/// Tells a service manager how the daemon stands. Source: sd_notify(3): datagrams to the socket in
/// NOTIFY_SOCKET, '@' standing for a zero byte; sd_watchdog_enabled(3): WATCHDOG_USEC, and WATCHDOG_PID
/// where it is not for everybody. Without one, nothing is done. Any thread.
/// </summary>
/// <param name="address">Where the manager listens; null for nobody.</param>
internal sealed class ServiceNotifier(string? address)
{
    /// <summary>Tells whoever has started this process, if it wants to hear.</summary>
    public ServiceNotifier()
        : this(Environment.GetEnvironmentVariable("NOTIFY_SOCKET"))
    {
    }

    /// <summary>How often the manager wants to hear that all is well; null for never.</summary>
    public TimeSpan? WatchdogPeriod { get; } = ReadPeriod();

    /// <summary>All is up.</summary>
    public void Ready() => Tell("READY=1", mustArrive: true);

    /// <summary>The end has begun.</summary>
    public void Stopping() => Tell("STOPPING=1");

    /// <summary>All is well.</summary>
    public void Alive() => Tell("WATCHDOG=1");

    /// <summary>What the process does now.</summary>
    /// <param name="text">One line, for people.</param>
    /// <returns>False where the manager is too busy to hear it.</returns>
    public bool Status(string text) => Tell($"STATUS={text}");

    /// <summary>The start or the end goes on: the manager waits so long for the next word.</summary>
    /// <param name="time">How long.</param>
    public void AskForTime(TimeSpan time) => Tell(string.Create(
        CultureInfo.InvariantCulture, $"EXTEND_TIMEOUT_USEC={(long)time.TotalMicroseconds}"));

    private static TimeSpan? ReadPeriod()
    {
        string? pid = Environment.GetEnvironmentVariable("WATCHDOG_PID");
        bool isOurs = pid is null or "" || (int.TryParse(
            pid, NumberStyles.None, CultureInfo.InvariantCulture, out int id) && id == Environment.ProcessId);
        return isOurs && long.TryParse(
            Environment.GetEnvironmentVariable("WATCHDOG_USEC"), NumberStyles.None,
            CultureInfo.InvariantCulture, out long microseconds) && microseconds > 0
            ? TimeSpan.FromMicroseconds(microseconds) : null;
    }

    private bool Tell(string text, bool mustArrive = false)
    {
        if (address is not { Length: > 0 } name)
        {
            return true;
        }

        string path = name[0] == '@' ? '\0' + name[1..] : name;
        using var socket = new Socket(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified)
        {
            Blocking = mustArrive,
        };
        try
        {
            socket.SendTo(Encoding.UTF8.GetBytes(text), new UnixDomainSocketEndPoint(path));
            return true;
        }
        catch (SocketException)
        {
            // A manager that is gone, or busy, is not our trouble.
            return false;
        }
    }
}
