using System.Net.Sockets;
using Ublk.Uring.Abi;

namespace Ublk.Uring.Native;

/// <summary>
/// Files that processes share over a unix socket: their passing (SCM_RIGHTS in unix(7)), memory files and
/// event files. No call blocks.
/// </summary>
public static unsafe class PassedFiles
{
    /// <summary>The most files of one message; the kernel closes further ones.</summary>
    public const int MaxCount = 8;

    // struct cmsghdr: its length, SOL_SOCKET and SCM_RIGHTS, in four words before the descriptors.
    private const int HeadWords = 4, SocketLevel = 1, Rights = 1;
    private const int DontWait = 0x40, NoSignal = 0x4000, CloseOnExec = 0x40000000;
    private const uint MemoryCloseOnExec = 1;

    /// <summary>Receives bytes, and the files that come with them.</summary>
    /// <param name="files">Gets the files, which the caller then owns.</param>
    /// <returns>Bytes, 0 at the end, or −errno; EAGAIN if none have come.</returns>
    public static int Receive(Socket socket, Span<byte> bytes, ICollection<FileHandle> files)
    {
        int* control = stackalloc int[HeadWords + MaxCount];
        fixed (byte* pointer = bytes)
        {
            var vector = new IoVector { Base = (ulong)pointer, Length = (ulong)bytes.Length };
            MessageHeader header = HeaderOf(&vector, control, MaxCount);
            int result = Libc.Result((int)Libc.ReceiveMessage(
                RingFile.Of(socket.SafeHandle).Number, &header, DontWait | CloseOnExec));
            if (result >= 0 && header.ControlLength > 0 && (control[2], control[3]) == (SocketLevel, Rights))
            {
                for (int word = HeadWords; word < control[0] / sizeof(int); word++)
                {
                    files.Add(new FileHandle(control[word]));
                }
            }

            return result;
        }
    }

    /// <summary>Whether the peer has closed a unix socket, or reset a TCP connection.</summary>
    public static bool HasHungUp(Socket socket) =>
        Send(socket.SafeHandle, [], []) is -Errno.EPIPE or -Errno.ECONNRESET;

    /// <summary>Sends bytes, and files with them; returns the bytes sent, or −errno.</summary>
    /// <param name="socket">A socket of this process, or one that was passed to it.</param>
    public static int Send(
        System.Runtime.InteropServices.SafeHandle socket, ReadOnlySpan<byte> bytes,
        params ReadOnlySpan<FileHandle> files)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(files.Length, MaxCount, nameof(files));
        ObjectDisposedException.ThrowIf(socket.IsClosed, socket);
        int* control = stackalloc int[HeadWords + MaxCount];
        (control[0], control[1]) = ((HeadWords + files.Length) * sizeof(int), 0);
        (control[2], control[3]) = (SocketLevel, Rights);
        for (int i = 0; i < files.Length; i++)
        {
            control[HeadWords + i] = files[i].Fd;
        }

        fixed (byte* pointer = bytes)
        {
            var vector = new IoVector { Base = (ulong)pointer, Length = (ulong)bytes.Length };
            MessageHeader header = HeaderOf(&vector, control, files.Length);
            return Libc.Result(
                (int)Libc.SendMessage((int)socket.DangerousGetHandle(), &header, DontWait | NoSignal));
        }
    }

    /// <summary>Creates a file of zeros that exists only in memory.</summary>
    /// <exception cref="SystemCallException">The kernel refuses.</exception>
    public static FileHandle CreateMemory(string name, long lengthBytes)
    {
        var file = new FileHandle(Libc.Check("memfd_create", Libc.MemoryFd(name, MemoryCloseOnExec)));
        if (file.Truncate(lengthBytes) is < 0 and int failure)
        {
            file.Dispose();
            throw new SystemCallException($"make {lengthBytes} bytes of shared memory", failure);
        }

        return file;
    }

    /// <summary>Whether a file is an eventfd. If it is, signalling it will not block.</summary>
    public static bool TryUseAsEvent(FileHandle file) =>
        new FileInfo($"/proc/self/fd/{file.Fd}").LinkTarget == "anon_inode:[eventfd]" &&
        Libc.FileControl(file.Fd, Libc.SetFlags, Libc.NonBlocking) == 0;

    /// <summary>Signals an eventfd.</summary>
    public static void Signal(FileHandle eventFile)
    {
        ulong one = 1;
        _ = Libc.Write(eventFile.Fd, &one, sizeof(ulong));
    }

    /// <summary>Creates an eventfd.</summary>
    internal static FileHandle CreateEvent() => new(Libc.Check("eventfd", Libc.EventFd(0, Libc.CloseOnExec)));

    private static MessageHeader HeaderOf(IoVector* vector, int* control, int files) => new()
    {
        Vectors = (ulong)vector, VectorCount = 1, Control = (ulong)control,
        ControlLength = files == 0 ? 0 : (ulong)(HeadWords + files) * sizeof(int),
    };
}
