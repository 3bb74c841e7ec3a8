using System.Net.Sockets;
using Ublk.Uring;

namespace Ublk.Common;

/// <summary>Paths of unix sockets.</summary>
internal static class SocketPath
{
    /// <summary>The endpoint to bind or connect to.</summary>
    /// <exception cref="CommandException">The path is too long for a socket, or empty.</exception>
    public static UnixDomainSocketEndPoint EndPointOf(string path)
    {
        try
        {
            return new UnixDomainSocketEndPoint(path);
        }
        catch (ArgumentException)
        {
            throw new CommandException(ExitCode.Usage,
                $"'{path}' is too long for the name of a socket, or empty",
                "choose a shorter path, or a shorter QUBLK_RUN_DIR if it lies there");
        }
    }

    /// <summary>Removes the socket that a killed server has left, so that its path can be bound.</summary>
    /// <param name="remedy">What to do if another kind of file is there.</param>
    /// <exception cref="CommandException">No socket can be bound there.</exception>
    public static void Clear(string path, string remedy)
    {
        if (Path.GetDirectoryName(path) is { } directory && !Directory.Exists(directory))
        {
            throw new CommandException(ExitCode.NotFound, $"there is no directory {directory}");
        }

        if (!Path.Exists(path))
        {
            return;
        }

        if (!PathStatus.IsSocket(path))
        {
            throw new CommandException(ExitCode.Busy, $"{path} exists and is not a socket", remedy);
        }

        // Without blocking: a server that accepts nothing may have a full queue.
        using var probe = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified)
        {
            Blocking = false,
        };
        try
        {
            probe.Connect(EndPointOf(path));
        }
        catch (SocketException failure)
        {
            if (failure.SocketErrorCode == SocketError.ConnectionRefused)
            {
                File.Delete(path);
            }
        }
    }

    /// <summary>
    /// Lets a socket's group connect if it has that group from a setgid directory. Ownership that is given to
    /// the socket itself would last only until the server restarts.
    /// </summary>
    /// <param name="path">Path of a socket that this process has bound.</param>
    public static void AdmitGroup(string path)
    {
        string directory = Path.GetDirectoryName(Path.GetFullPath(path))!;
        if (File.GetUnixFileMode(directory).HasFlag(UnixFileMode.SetGroup))
        {
            File.SetUnixFileMode(path, File.GetUnixFileMode(path) | UnixFileMode.GroupWrite);
        }
    }
}
