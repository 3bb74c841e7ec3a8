using System.Buffers.Binary;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Ublk.Uring.Native;

namespace Ublk.Frontend.VhostUser;

/// <summary>
/// A message on the socket: three words (request, flags, length), the payload, and the files that came with
/// it. It owns those that nobody has taken.
/// </summary>
internal sealed class VhostUserMessage(
    VhostUserRequest request, uint flags, byte[] payload, List<FileHandle> files) : IDisposable
{
    public const uint Version = 1, IsReply = 4, NeedsReply = 8;

    private const int HeaderBytes = 12;

    // The longest that is served is a table of eight memory regions, with 264 bytes.
    private const int MaxPayloadBytes = 512;

    public VhostUserRequest Request => request;

    public byte[] Payload => payload;

    public bool WantsAcknowledgement => (flags & NeedsReply) != 0;

    public int FileCount => files.Count;

    /// <summary>Waits for the next message; null if the peer has closed the socket.</summary>
    public static async Task<VhostUserMessage?> ReceiveAsync(Socket socket, CancellationToken ended)
    {
        List<FileHandle> files = [];
        VhostUserMessage? message = null;
        try
        {
            if (await ReadAsync(socket, HeaderBytes, files, ended).ConfigureAwait(false) is { } header)
            {
                uint[] words = [.. MemoryMarshal.Cast<byte, uint>(header)];
                int length = (words[1] & 3) == Version && words[2] <= MaxPayloadBytes ? (int)words[2]
                    : throw new VhostUserException("it does not speak vhost-user");
                message = await ReadAsync(socket, length, files, ended).ConfigureAwait(false) is { } payload
                    ? new((VhostUserRequest)words[0], words[1], payload, files) : null;
            }

            return message;
        }
        finally
        {
            if (message is null)
            {
                files.ForEach(file => file.Dispose());
            }
        }
    }

    /// <summary>The reply to this message; it owns the files.</summary>
    public VhostUserMessage Reply(byte[] bytes, params List<FileHandle> passed) =>
        new(request, Version | IsReply, bytes, passed);

    public VhostUserMessage Reply(ulong value) => Reply(BitConverter.GetBytes(value));

    /// <summary>Sends it; false if the peer has gone, or has not read thousands of earlier ones.</summary>
    public bool TrySend(SafeHandle socket)
    {
        byte[] bytes = [.. MemoryMarshal.AsBytes([(uint)request, flags, (uint)payload.Length]), .. payload];
        return PassedFiles.Send(socket, bytes, [.. files]) == bytes.Length;
    }

    public ushort UInt16(int offset) => BinaryPrimitives.ReadUInt16LittleEndian(At(offset, sizeof(ushort)));

    public uint UInt32(int offset) => BinaryPrimitives.ReadUInt32LittleEndian(At(offset, sizeof(uint)));

    public ulong UInt64(int offset) => BinaryPrimitives.ReadUInt64LittleEndian(At(offset, sizeof(ulong)));

    /// <summary>The next of its files, which the caller then owns.</summary>
    public FileHandle TakeFile()
    {
        FileHandle file = files is [var first, ..] ? first
            : throw new VhostUserException($"its message {request} lacks a file");
        files.RemoveAt(0);
        return file;
    }

    /// <summary>Maps a range of the next of its files.</summary>
    public ForeignMemory MapFile(ulong offsetBytes, ulong lengthBytes)
    {
        using FileHandle file = TakeFile();
        return ForeignMemory.Map(file, offsetBytes, lengthBytes) ??
            throw new VhostUserException($"its message {request} names memory beyond the end of its file");
    }

    public void Dispose() => files.ForEach(file => file.Dispose());

    private static async Task<byte[]?> ReadAsync(
        Socket socket, int length, List<FileHandle> files, CancellationToken ended)
    {
        byte[] bytes = new byte[length];
        for (int done = 0; done < length;)
        {
            // An empty receive only waits. The runtime's own would drop the files.
            _ = await socket.ReceiveAsync(Memory<byte>.Empty, ended).ConfigureAwait(false);
            int result = PassedFiles.Receive(socket, bytes.AsSpan(done), files);
            if (result is <= 0 and not -Errno.EAGAIN)
            {
                return null;
            }

            done += files.Count <= PassedFiles.MaxCount ? Math.Max(result, 0)
                : throw new VhostUserException("a message has too many files");
        }

        return bytes;
    }

    private ReadOnlySpan<byte> At(int offset, int length) => offset + length <= payload.Length
        ? payload.AsSpan(offset, length)
        : throw new VhostUserException($"its message {request} is too short");
}
