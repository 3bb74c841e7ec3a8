using System.Net.Sockets;
using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Node.Admin;

/// <summary>The admin API's socket: owned by one daemon at a time, and accessible only to its user.</summary>
internal static class AdminSocket
{
    private const UnixFileMode Mine = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private static readonly TimeSpan s_answerLimit = TimeSpan.FromSeconds(5);

    /// <summary>The default path of the socket.</summary>
    public static string UsualPath =>
        Environment.GetEnvironmentVariable("QUBLK_SOCKET") is { Length: > 0 } path
            ? path : In(RunRoot.Path);

    /// <summary>The path of the socket in a run directory.</summary>
    public static string In(string run) => Path.Combine(run, "admin.sock");

    /// <summary>Ensures that the path is free, removing a stale socket left by a dead daemon.</summary>
    /// <param name="path">Absolute path of the socket.</param>
    /// <exception cref="CommandException">
    /// A daemon is listening there, the file is not a socket, or the path is not valid for one.
    /// </exception>
    public static async Task MakeWayAsync(
        string path, TimeProvider time, CancellationToken cancellationToken)
    {
        UnixDomainSocketEndPoint place = SocketPath.EndPointOf(path);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!, Mine | UnixFileMode.UserExecute);
        if (!Path.Exists(path))
        {
            return;
        }

        if (!PathStatus.IsSocket(path))
        {
            throw new CommandException(ExitCode.Busy,
                $"{path} is not a socket", "remove it, or choose another QUBLK_RUN_DIR");
        }

        using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        using var limit = new CancellationTokenSource(s_answerLimit, time);
        using var end = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        try
        {
            await socket.ConnectAsync(place, end.Token);
        }
        catch (SocketException refused) when (refused.SocketErrorCode == SocketError.ConnectionRefused)
        {
            File.Delete(path);
            return;
        }
        catch (OperationCanceledException) when (limit.IsCancellationRequested)
        {
            throw new CommandException(ExitCode.Busy, $"{path} is in use by a process that does not answer");
        }

        throw new CommandException(ExitCode.Busy,
            $"{path} is in use by process {PeerCredentials.Of(socket).Process}", "stop that daemon first");
    }

    /// <summary>
    /// Binds the socket and restricts it to its owner. No client can connect before it listens.
    /// </summary>
    public static Socket Bind(string path)
    {
        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            socket.Bind(SocketPath.EndPointOf(path));
            File.SetUnixFileMode(path, Mine);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
