using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Ublk.Common;

/// <summary>A connection to an NBD export that is ready for requests with simple replies.</summary>
/// <param name="Flags">The export's transmission flags.</param>
internal sealed record NbdHandshake(Socket Socket, long SizeBytes, ushort Flags)
{
    private const int HandshakeLimitMs = 10_000;

    /// <summary>
    /// Connects and chooses an export. It blocks: after one asynchronous call, every reply would also wake a
    /// thread of the runtime.
    /// </summary>
    /// <exception cref="CommandException">No server answers, or it refuses.</exception>
    public static NbdHandshake Connect(NbdAddress address, string export)
    {
        Socket? socket = null;
        try
        {
            EndPoint place = address.Resolve();
            socket = place is IPEndPoint ? new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true }
                : new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            socket.ReceiveTimeout = HandshakeLimitMs;
            socket.Connect(place);
            using var stream = new NetworkStream(socket, ownsSocket: false);
            stream.ReadExactly(new byte[18]);

            // The flags FIXED_NEWSTYLE and NO_ZEROES, then the option EXPORT_NAME. A name has 63 bytes at
            // most. The reply is the export's size and flags.
            byte[] name = Encoding.UTF8.GetBytes(export);
            stream.Write([0, 0, 0, 3, .. "IHAVEOPT"u8, 0, 0, 0, 1, 0, 0, 0, (byte)name.Length, .. name]);
            byte[] reply = new byte[10];
            stream.ReadExactly(reply);
            socket.ReceiveTimeout = 0;
            return new NbdHandshake(
                socket, BinaryPrimitives.ReadInt64BigEndian(reply),
                BinaryPrimitives.ReadUInt16BigEndian(reply.AsSpan(sizeof(long))));
        }
        catch (Exception failure) when (failure is SocketException or IOException)
        {
            socket?.Dispose();
            throw failure is SocketException { SocketErrorCode: SocketError.AccessDenied }
                ? new CommandException(
                    ExitCode.NoPermission, $"this user may not use {address}", "run as root")
                : new CommandException(ExitCode.Failure,
                    $"the NBD export at {address} cannot be used: {failure.Message.TrimEnd('.')}",
                    $"see 'qublk volume explain {export}'");
        }
    }
}
