using System.Globalization;
using System.Net.Sockets;
using Ublk.Uring.Native;

namespace Ublk.Common;

/// <summary>One run of a program on this host. Source: proc_pid_stat(5).</summary>
/// <param name="StartTicks">When it started, which tells it from a later process with that ID.</param>
internal sealed record HostProcess(int Id, long StartTicks)
{
    // Counted from the state, the first field after the program's name.
    private const int UserTime = 11;
    private const int SystemTime = 12;
    private const int StartTime = 19;

    public static HostProcess Current => Of(Environment.ProcessId)!;

    /// <summary>A process; null if there is none with this ID.</summary>
    public static HostProcess? Of(int id) =>
        StatOf($"/proc/{id}") is { } stat ? new HostProcess(id, Number(stat[StartTime])) : null;

    /// <summary>The process that listens at a unix socket; null if none does.</summary>
    public static async Task<HostProcess?> ListeningAtAsync(string path)
    {
        using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            await socket.ConnectAsync(SocketPath.EndPointOf(path));
            return Of(PeerCredentials.Of(socket).Process) is { } found && found.Runs() ? found : null;
        }
        catch (SocketException)
        {
            return null;
        }
    }

    /// <summary>Whether it has not ended; it may be stopped.</summary>
    public bool Runs() => OwnStat() is [not ("Z" or "X"), ..];

    /// <summary>Whether a signal has stopped it.</summary>
    public bool IsStopped() => OwnStat() is ["T", ..];

    /// <summary>The processor time of all its threads; null if it has ended.</summary>
    public long? UsedTicks() =>
        OwnStat() is { } stat ? Number(stat[UserTime]) + Number(stat[SystemTime]) : null;

    /// <summary>The name that it has given itself, and that of its program's file.</summary>
    public IEnumerable<string> Names()
    {
        string name = WholeFile.Read($"/proc/{Id}/comm") ?? "";
        try
        {
            return [name, Path.GetFileName(new FileInfo($"/proc/{Id}/exe").LinkTarget) ?? ""];
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return [name];
        }
    }

    /// <summary>Sends it a signal; false if it has ended.</summary>
    public bool Signal(ProcessSignal signal) => ProcessSignals.Send(Id, signal, Runs);

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);

    private static string[]? StatOf(string directory)
    {
        try
        {
            string stat = File.ReadAllText(Path.Combine(directory, "stat"));
            return stat[(stat.LastIndexOf(')') + 2)..].Split(' ');
        }
        catch (IOException)
        {
            return null;
        }
    }

    private string[]? OwnStat() =>
        StatOf($"/proc/{Id}") is { } stat && Number(stat[StartTime]) == StartTicks ? stat : null;
}
