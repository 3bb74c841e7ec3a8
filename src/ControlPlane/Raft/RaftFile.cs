using System.Buffers.Binary;
using Ublk.Common;
using Ublk.Uring.Native;
using Ublk.Wire;

namespace Ublk.ControlPlane.Raft;

/// <summary>The kinds of files in the log's directory.</summary>
internal enum RaftFileKind : uint
{
    /// <summary>The owner of the directory.</summary>
    Identity = 1,
    /// <summary>The voters, as of an index.</summary>
    Voters = 2,
    /// <summary>The machine's state, as of an index.</summary>
    Snapshot = 3,
}

/// <summary>
/// A small file that is replaced atomically and protected by a checksum. Little-endian:
/// <code>
/// offset  bytes  what
///      0      8  "ublkraft"
///      8      4  version, 1
///     12      4  kind (<see cref="RaftFileKind"/>)
///     16      8  index; −1 for none
///     24      8  term
///     32      4  length of the content
///     36      4  CRC-32C of offsets 0 to 35, and of the content
///     40         content
/// </code>
/// A snapshot goes to other voters in the same form.
/// </summary>
/// <param name="Index">Index of the last entry that is in it; −1 for none.</param>
/// <param name="Term">That entry's term.</param>
internal sealed record RaftFile(RaftFileKind Kind, long Index, long Term, ReadOnlyMemory<byte> Content)
{
    private const int HeadBytes = 40;
    private const int CrcAt = 36;
    private const uint Version = 1;

    private static ReadOnlySpan<byte> Magic => "ublkraft"u8;

    /// <summary>Encodes the file.</summary>
    public byte[] Encode()
    {
        byte[] bytes = new byte[HeadBytes + Content.Length];
        Magic.CopyTo(bytes);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(8), Version);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(12), (uint)Kind);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(16), Index);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(24), Term);
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(32), Content.Length);
        Content.Span.CopyTo(bytes.AsSpan(HeadBytes));
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(CrcAt), Checksum(bytes));
        return bytes;
    }

    /// <summary>Decodes and verifies a file.</summary>
    /// <param name="bytes">The whole file; the result's content refers to this memory.</param>
    /// <param name="flaw">The error message; null on success.</param>
    public static RaftFile? Decode(ReadOnlyMemory<byte> bytes, RaftFileKind kind, out string? flaw)
    {
        ReadOnlySpan<byte> head = bytes.Span;
        flaw = FlawOf(head, kind);
        return flaw is not null ? null : new RaftFile(
            kind, BinaryPrimitives.ReadInt64LittleEndian(head[16..]),
            BinaryPrimitives.ReadInt64LittleEndian(head[24..]), bytes[HeadBytes..]);
    }

    private static string? FlawOf(ReadOnlySpan<byte> head, RaftFileKind kind)
    {
        if (head.Length < HeadBytes || !head[..8].SequenceEqual(Magic))
        {
            return "is not a metadata log file";
        }

        if (BinaryPrimitives.ReadUInt32LittleEndian(head[8..]) > Version)
        {
            return "needs a later version of qublk";
        }

        if (BinaryPrimitives.ReadInt32LittleEndian(head[32..]) != head.Length - HeadBytes)
        {
            return "is truncated";
        }

        if (BinaryPrimitives.ReadUInt32LittleEndian(head[CrcAt..]) != Checksum(head))
        {
            return "is damaged";
        }

        if (BinaryPrimitives.ReadUInt32LittleEndian(head[12..]) != (uint)kind)
        {
            return "is the wrong kind of file";
        }

        return null;
    }

    /// <summary>Replaces a file atomically.</summary>
    /// <param name="bytes">The result of <see cref="Encode"/>.</param>
    /// <exception cref="IOException">The write failed; the file is unchanged.</exception>
    public static void Replace(string path, ReadOnlySpan<byte> bytes) =>
        DurableFile.Replace(path, bytes, UnixFileMode.UserRead | UnixFileMode.UserWrite);

    /// <summary>Reads a file.</summary>
    /// <returns>Null if it does not exist.</returns>
    /// <exception cref="RaftException">It is damaged.</exception>
    public static RaftFile? Read(string path, RaftFileKind kind)
    {
        if (!File.Exists(path))
        {
            return null;
        }

        return Decode(Reading(path, File.ReadAllBytes), kind, out string? flaw) ??
            throw new RaftException(RaftError.Directory, $"{path} {flaw}");
    }

    /// <summary>Reads a file or a directory of the log.</summary>
    /// <exception cref="RaftException">A sector is bad, or the filesystem finds it corrupt.</exception>
    public static T Reading<T>(string path, Func<string, T> read)
    {
        try
        {
            return read(path);
        }
        catch (IOException failure) when (failure.HResult is Errno.EIO or Errno.EBADMSG or Errno.EUCLEAN)
        {
            throw new RaftException(
                RaftError.Directory, $"{path} cannot be read: {Errno.Describe(-failure.HResult)}", failure);
        }
    }

    private static uint Checksum(ReadOnlySpan<byte> bytes) =>
        Crc32C.Append(Crc32C.Compute(bytes[..CrcAt]), bytes[HeadBytes..]);
}
