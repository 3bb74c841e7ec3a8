using System.Buffers.Binary;
using Ublk.Uring.Native;
using Ublk.Wire;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Store;

/// <summary>
/// The file of a replica's checksums, next to its image: a header, then pages of 4096 bytes. Page p has the
/// checksums of the 1024 blocks of 4 KiB from 4 MiB × p on, 4 bytes each, little endian; the last page is
/// whole, whatever the volume's size. Zeros have the checksum 0, so the file is as sparse as the image. Only
/// the first sector of the header ever changes:
/// <code>
/// offset size
///   0  8  magic "UBLKSUM1"
///   8  2  format version
///  10  2  zero
///  12  4  CRC-32C of all 4096 bytes, this field counted as zero (in every version)
///  16 16  incarnation of the replica
///  32  4  block, bytes (4096)
///  36  4  algorithm (1: CRC-32C, exclusive-or that of a block of zeros)
///  40  8  generation (<see cref="ChecksumsEntry"/>)
///  48     zero
/// </code>
/// Its methods that take a path block.
/// </summary>
public static class ChecksumFile
{
    /// <summary>Bytes of the header, and of a page.</summary>
    public const int PageBytes = 4096;

    /// <summary>Bytes of the volume whose checksums are in a page: 1024 blocks of 4 KiB.</summary>
    public const long VolumeBytesPerPage = PageBytes / sizeof(uint) * (long)BlockBytes;

    /// <summary>The number under which the header counts among the pages.</summary>
    public const int HeaderPage = -1;

    private const int BlockBytes = 4096;
    private const uint Algorithm = 1;
    private const ulong Magic = 0x314D_5553_4B4C_4255; // "UBLKSUM1", little endian
    private const int VersionAt = 8;
    private const int CrcAt = 12;
    private const int IncarnationAt = 16;
    private const int BlockAt = 32;
    private const int AlgorithmAt = 36;
    private const int GenerationAt = 40;
    private const string UnfinishedEnding = ".new";

    /// <summary>Path of an image's checksum file.</summary>
    public static string PathOf(string image) => image + StoreFormat.ChecksumEnding;

    /// <summary>The file offset of a page.</summary>
    /// <param name="page">The page, from 0.</param>
    public static long OffsetOf(int page) => (1L + page) * PageBytes;

    /// <summary>Length of the file for a volume.</summary>
    public static long LengthOf(long sizeBytes) => OffsetOf(PagesOf(sizeBytes));

    /// <summary>Writes the header.</summary>
    /// <param name="header">Its 4096 bytes.</param>
    public static void EncodeHeader(Span<byte> header, Incarnation incarnation, ulong generation)
    {
        header = header[..PageBytes];
        header.Clear();
        BinaryPrimitives.WriteUInt64LittleEndian(header, Magic);
        BinaryPrimitives.WriteUInt16LittleEndian(header[VersionAt..], StoreFormat.Version);
        BinaryPrimitives.WriteUInt128BigEndian(header[IncarnationAt..], incarnation.Value);
        BinaryPrimitives.WriteUInt32LittleEndian(header[BlockAt..], BlockBytes);
        BinaryPrimitives.WriteUInt32LittleEndian(header[AlgorithmAt..], Algorithm);
        BinaryPrimitives.WriteUInt64LittleEndian(header[GenerationAt..], generation);
        BinaryPrimitives.WriteUInt32LittleEndian(header[CrcAt..], Crc32C.Compute(header));
    }

    /// <summary>Why a header is not that of a replica's file; null if it is.</summary>
    /// <param name="header">Its 4096 bytes, which are changed.</param>
    /// <exception cref="ReplicaStoreException">It is of a later version.</exception>
    public static string? ProblemOf(
        string path, Span<byte> header, Incarnation incarnation, MetadataState state)
    {
        uint crc = BinaryPrimitives.ReadUInt32LittleEndian(header[CrcAt..]);
        header.Slice(CrcAt, sizeof(uint)).Clear();
        if (BinaryPrimitives.ReadUInt64LittleEndian(header) != Magic || crc != Crc32C.Compute(header))
        {
            return $"{path} has a damaged header";
        }

        if (BinaryPrimitives.ReadUInt16LittleEndian(header[VersionAt..]) > StoreFormat.Version ||
            BinaryPrimitives.ReadUInt32LittleEndian(header[BlockAt..]) != BlockBytes ||
            BinaryPrimitives.ReadUInt32LittleEndian(header[AlgorithmAt..]) != Algorithm)
        {
            throw new ReplicaStoreException(
                ReplicaStoreError.Newer, $"{path} is from a later version of this program; use that version");
        }

        if (BinaryPrimitives.ReadUInt128BigEndian(header[IncarnationAt..]) != incarnation.Value)
        {
            return $"{path} belongs to another replica, or to another incarnation of this one";
        }

        ulong generation = BinaryPrimitives.ReadUInt64LittleEndian(header[GenerationAt..]);
        return (state.Checksums ?? default).Describes(generation) ? null
            : $"{path} is older or newer than the replica's other files";
    }

    /// <summary>Why the file does not have a replica's checksums; null if it has.</summary>
    /// <exception cref="ReplicaStoreException">It is of a later version, or cannot be opened.</exception>
    internal static string? ProblemOf(string image, Incarnation incarnation, MetadataState state)
    {
        string path = PathOf(image);
        int opened = FileHandle.TryOpen(path, FileAccess.Read, OpenOptions.None, out FileHandle? file);
        if (file is null)
        {
            return opened == -Errno.ENOENT ? $"{path} does not exist" : throw new ReplicaStoreException(
                ReplicaStoreError.Damaged, $"{path} cannot be opened: {Errno.Describe(opened)}");
        }

        using FileHandle found = file;
        Span<byte> header = stackalloc byte[PageBytes];
        if (!new FileMetadataReader(found).TryRead(0, header))
        {
            return $"{path} has no header, or cannot be read";
        }

        // An interrupted growth leaves a longer file.
        return ProblemOf(path, header, incarnation, state) ??
            (new FileInfo(path).Length < LengthOf(state.SizeBytes) ? $"{path} was truncated" : null);
    }

    /// <summary>
    /// Creates a file of zeros durably under a temporary name, leaving an existing one unchanged. If there is
    /// no space, nothing is left behind.
    /// </summary>
    /// <param name="image">Path of the image; the caller holds the exclusive lock of its metadata.</param>
    /// <exception cref="ReplicaStoreException">There is no room, or it cannot be written.</exception>
    internal static void Prepare(string image, Incarnation incarnation, long sizeBytes, ulong generation)
    {
        string path = PathOf(image) + UnfinishedEnding;
        try
        {
            UnixFileMode mode = File.GetUnixFileMode(ReplicaFormat.MetadataPath(image));
            using FileStream made = new(
                path, FileMode.Create, FileAccess.ReadWrite, FileShare.None, bufferSize: 0);
            File.SetUnixFileMode(made.SafeFileHandle, mode);
            using FileHandle file = FileHandle.Open(path, FileAccess.ReadWrite);
            byte[] header = new byte[PageBytes];
            EncodeHeader(header, incarnation, generation);
            int result = file.WriteAt(header, 0);
            result = result < 0 ? result : file.Truncate(LengthOf(sizeBytes));
            result = result < 0 ? result : file.Sync();
            StoreFiles.ThrowIfNoSpace(path, PageBytes, result);
        }
        catch (Exception failure) when (failure is IOException or SystemCallException)
        {
            File.Delete(path);
            throw failure as ReplicaStoreException ?? new ReplicaStoreException(
                ReplicaStoreError.Failed, $"cannot write {path}: {failure.Message}; nothing was changed");
        }
    }

    /// <summary>Renames the prepared file durably.</summary>
    internal static void Install(string image)
    {
        string path = PathOf(image);
        File.Move(path + UnfinishedEnding, path, overwrite: true);
        StoreFiles.SyncDirectoryOf(path);
    }

    /// <summary>Gives a replica an empty file, in which the checksums of all its data are unknown.</summary>
    /// <returns>The entry that makes it the replica's.</returns>
    /// <exception cref="ReplicaStoreException">There is no room, or it cannot be written.</exception>
    internal static ChecksumsEntry Replace(
        string image, Incarnation incarnation, ChecksumsEntry? former, long sizeBytes)
    {
        var entry = ChecksumsEntry.Replacing(former);
        Prepare(image, incarnation, sizeBytes, entry.Generation);
        Install(image);
        return entry;
    }

    /// <summary>Removes an image's checksums durably, if it has any.</summary>
    public static void Remove(string image)
    {
        File.Delete(PathOf(image) + UnfinishedEnding);
        if (File.Exists(PathOf(image)))
        {
            File.Delete(PathOf(image));
            StoreFiles.SyncDirectoryOf(PathOf(image));
        }
    }

    /// <summary>
    /// Extends the file durably with zeros for a growing volume: after the image was extended, before the
    /// ring has the new size. Pages in use are not touched.
    /// </summary>
    /// <returns>0, or −errno.</returns>
    internal static int Extend(FileHandle file, long beforeBytes, long sizeBytes)
    {
        int result = file.Truncate(LengthOf(beforeBytes));
        result = result < 0 ? result : file.Truncate(LengthOf(sizeBytes));
        return result < 0 ? result : file.Sync();
    }

    private static int PagesOf(long sizeBytes) =>
        checked((int)((sizeBytes + VolumeBytesPerPage - 1) / VolumeBytesPerPage));
}
