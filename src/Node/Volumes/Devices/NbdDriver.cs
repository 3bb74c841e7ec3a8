using System.Net.Sockets;
using System.Runtime.InteropServices;
using Ublk.Common;
using Ublk.Uring.Native;

namespace Ublk.Node.Volumes.Devices;

/// <summary>
/// The kernel's NBD client. Sources: linux/netlink.h, genetlink.h and nbd-netlink.h. All calls block.
/// </summary>
internal sealed class NbdDriver
{
    // For tests on a kernel without the module: a directory that stands for /sys/block, with the socket
    // "netlink" of a program that takes the kernel's part.
    private static readonly string? s_standIn = Environment.GetEnvironmentVariable("QUBLK_NBD_DRIVER");

    private const ushort Controller = 16, FamilyId = 1, FamilyName = 2, Nested = 0x8000;
    private const ushort Index = 1, SizeBytes = 2, BlockBytes = 3, Timeout = 4, ServerFlags = 5, Sockets = 7;
    private const ushort DeadTimeout = 8, Backend = 10, SocketItem = 1, SocketFd = 1;
    private const byte GetFamily = 3, ConnectCommand = 1, DisconnectCommand = 2, ReconfigureCommand = 3;

    // Requests wait for the next daemon, as those of a ublk device do.
    private const ulong DeadSeconds = 365 * 86_400;

    // How often the kernel looks whether a request was sent on a connection that has been replaced since.
    private const string ResendMs = "3000";

    private readonly ushort _family;

    private NbdDriver(ushort family) => _family = family;

    /// <summary>Null if the module is not loaded, or this process may not use it.</summary>
    public static NbdDriver? Open()
    {
        try
        {
            return !Environment.IsPrivilegedProcess ? null : new NbdDriver(MemoryMarshal.Read<ushort>(
                Find(FamilyId, Call("find nbd", Controller, GetFamily, Attribute(FamilyName, "nbd\0"u8)))));
        }
        catch (Exception failure) when (failure is SystemCallException or SocketException)
        {
            return null;
        }
    }

    /// <summary>Whether a device is connected, and under this name. Others use the same numbers.</summary>
    public static bool IsOf(int number, string backend)
    {
        try
        {
            return File.ReadAllText(SettingOf(number, "backend")).TrimEnd('\n') == backend;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Creates a device, and returns its number.</summary>
    public int Connect(NbdHandshake export, int blockBytes, string backend)
    {
        // With a timeout, the kernel would drop the connection of a volume that merely holds its requests.
        int number = MemoryMarshal.Read<int>(Find(Index, Call("create an NBD device", _family, ConnectCommand,
        [
            .. Number(SizeBytes, export.SizeBytes), .. Number(BlockBytes, (long)blockBytes),
            .. Number(ServerFlags, (long)export.Flags), .. Number(Timeout, 0L),
            .. Number(DeadTimeout, DeadSeconds), .. Text(Backend, backend), .. SocketOf(export),
        ])));
        try
        {
            File.WriteAllText(SettingOf(number, "queue/io_timeout"), ResendMs);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // In a container with a read-only /sys, it stays at 30 s.
        }

        return number;
    }

    /// <summary>Replaces a dead connection. If the kernel knows of none yet, it closes the new one.</summary>
    public void Reconnect(int number, NbdHandshake export, string backend) =>
        Reconfigure($"reconnect /dev/nbd{number}", number, backend, SocketOf(export));

    public void Resize(int number, long sizeBytes, string backend) =>
        Reconfigure($"resize /dev/nbd{number}", number, backend, Number(SizeBytes, sizeBytes));

    public void Disconnect(int number) =>
        Call($"disconnect /dev/nbd{number}", _family, DisconnectCommand, Number(Index, number));

    private void Reconfigure(string what, int number, string backend, byte[] change) =>
        Call(what, _family, ReconfigureCommand,
            [.. Number(Index, number), .. Text(Backend, backend), .. change]);

    private static string SettingOf(int number, string name) =>
        $"{s_standIn ?? "/sys/block"}/nbd{number}/{name}";

    private static byte[] SocketOf(NbdHandshake export) => Attribute(
        Sockets | Nested, Attribute(SocketItem | Nested, Number(SocketFd, (int)export.Socket.Handle)));

    private static byte[] Number<T>(ushort kind, T value) where T : struct =>
        Attribute(kind, MemoryMarshal.AsBytes(new ReadOnlySpan<T>(in value)));

    private static byte[] Text(ushort kind, string text) =>
        Attribute(kind, System.Text.Encoding.UTF8.GetBytes(text + '\0'));

    private static byte[] Attribute(ushort kind, ReadOnlySpan<byte> value) =>
    [
        .. BitConverter.GetBytes((ushort)(4 + value.Length)), .. BitConverter.GetBytes(kind), .. value,
        .. new byte[-value.Length & 3],
    ];

    private static ReadOnlySpan<byte> Find(ushort kind, ReadOnlySpan<byte> attributes)
    {
        while (MemoryMarshal.Read<ushort>(attributes[2..]) != kind)
        {
            attributes = attributes[((MemoryMarshal.Read<ushort>(attributes) + 3) & ~3)..];
        }

        return attributes[4..];
    }

    // Returns the attributes of the reply. The reply and the acknowledgement come as a message each.
    private static byte[] Call(string what, ushort family, byte command, byte[] attributes)
    {
        const ushort RequestWithAcknowledgement = 1 | 4, Acknowledgement = 2;
        const int HeadBytes = 16, CommandBytes = 4;
        using Socket kernel = s_standIn is null ? Netlink.OpenGeneric()
            : new Socket(AddressFamily.Unix, SocketType.Seqpacket, ProtocolType.Unspecified);
        if (s_standIn is not null)
        {
            kernel.Connect(SocketPath.EndPointOf($"{s_standIn}/netlink"));
        }

        _ = kernel.Send(
        [
            .. BitConverter.GetBytes(HeadBytes + CommandBytes + attributes.Length),
            .. BitConverter.GetBytes(family), .. BitConverter.GetBytes(RequestWithAcknowledgement),
            .. new byte[8], command, 1, 0, 0, .. attributes,
        ]);
        byte[] message = new byte[8192], reply = [];
        while (true)
        {
            int length = kernel.Receive(message);
            if (length < HeadBytes + CommandBytes || BitConverter.ToUInt16(message, 4) == Acknowledgement)
            {
                int error = length < HeadBytes + CommandBytes
                    ? -Errno.EIO : BitConverter.ToInt32(message, HeadBytes);
                return error == 0 ? reply : throw new SystemCallException(what, error);
            }

            reply = message[(HeadBytes + CommandBytes)..length];
        }
    }
}
