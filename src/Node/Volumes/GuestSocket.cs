using System.Globalization;
using System.Net.Sockets;
using Ublk.Common;
using Ublk.Frontend.VhostUser;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Volumes;

/// <summary>
/// A volume's vhost-user socket, and the record by which its guest passes from one daemon to the next. The
/// record holds the generation. It is locked through the loop's file table, which the kernel keeps until the
/// last read of a killed daemon has left the guest's memory.
/// </summary>
internal sealed class GuestSocket
{
    private readonly Loop _loop;
    private readonly FileHandle _record;
    private readonly RingFile _registered;

    private GuestSocket(Loop loop, FileHandle record, RingFile registered, VhostUserServer server) =>
        (_loop, _record, _registered, Server) = (loop, record, registered, server);

    public VhostUserServer Server { get; }

    /// <exception cref="CommandException">The path cannot be bound.</exception>
    public static async Task<GuestSocket> StartAsync(
        string path, string recordPath, Loop loop, VhostUserExport export, TimeProvider time)
    {
        if (!File.Exists(recordPath))
        {
            WholeFile.Write(recordPath, HexIds.NextText());
        }

        var record = FileHandle.Open(recordPath, FileAccess.Read);
        try
        {
            byte[] generation = new byte[2 * sizeof(ulong)];
            _ = record.ReadAt(generation, 0);
            Socket listener = Listen(path);
            RingFile registered = await loop.InvokeAsync(() => loop.Files.Register(record));
            return new GuestSocket(loop, record, registered, new VhostUserServer(
                listener, loop,
                export with
                {
                    Generation = ulong.Parse(generation, NumberStyles.HexNumber, provider: null),
                    MayReadDirectly = registered.IsFixed,
                    IsQuiet = () => record.TryLock(isExclusive: true) == 0,
                },
                time));
        }
        catch
        {
            record.Dispose();
            throw;
        }
    }

    /// <summary>Waits for the requests in flight, and removes the socket. The record stays.</summary>
    public async Task StopAsync()
    {
        await Server.DisposeAsync();
        await _loop.InvokeAsync(() => _loop.Files.Unregister(_registered));
        _record.Dispose();
    }

    private static Socket Listen(string path)
    {
        SocketPath.Clear(path, "give --vhost-user another path");
        var listener = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            listener.Bind(SocketPath.EndPointOf(path));
            listener.Listen();
            SocketPath.AdmitGroup(path);
            return listener;
        }
        catch (SocketException failure)
        {
            listener.Dispose();
            throw failure.SocketErrorCode == SocketError.AddressAlreadyInUse
                ? new CommandException(ExitCode.Busy, $"{path} is in use", "give --vhost-user another path")
                : new CommandException(ExitCode.Failure, $"cannot listen at {path}: {failure.Message}");
        }
    }
}
