using System.Buffers.Binary;
using Ublk.Uring.Native;
using Ublk.Wire;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Store;

/// <summary>A block of an image that is not all zeros, as long as its region has this version.</summary>
/// <param name="OffsetBytes">Start of the 4 KiB.</param>
/// <param name="Version">The region's version; 0 if there is no sample.</param>
internal readonly record struct ImageSample(long OffsetBytes, ulong Version)
{
    public int Region => (int)(OffsetBytes / StoreFormat.RegionBytes);
}

/// <summary>
/// Ties an image, which has no header, to its metadata file (docs/internals/disk-format.md). A stamp stays
/// true whatever a program does that does not know it, so it needs no order with any other write.
/// </summary>
/// <param name="Metadata">The metadata file at the last opening.</param>
/// <param name="Image">The image then; the default for a block device.</param>
internal readonly record struct ImageStamp(Incarnation Incarnation, FileIdentity Metadata, FileIdentity Image)
{
    /// <summary>Its place in the metadata file, away from the superblock and the ring.</summary>
    public const long OffsetBytes = 32 * 1024;

    public const int Bytes = 4096;

    private const int CrcAt = 12;

    /// <summary>The file in which their filesystem lies; the default if none is known.</summary>
    public FileIdentity Disk { get; init; }

    /// <summary>Shows an image that was emptied in place.</summary>
    public ImageSample Sample { get; init; }

    /// <summary>Whether the image was seen shorter than the volume, so that its end is lost.</summary>
    public bool WasShort { get; init; }

    /// <summary>Whether another file was seen in the image's place.</summary>
    public bool WasReplaced { get; init; }

    /// <summary>Whether the image was seen emptied while the replica was open.</summary>
    public bool WasEmptied { get; init; }

    /// <summary>
    /// The ring's last record when these files were found to be copies; zeros if they were not. The record
    /// after it takes that finding over. A longer ring uses the same numbers again, hence the checksum.
    /// </summary>
    public (ulong Number, uint Checksum) CopiedAtRecord { get; init; }

    private static ReadOnlySpan<byte> Magic => "UBLKIMG1"u8;

    /// <summary>Reads a stamp; null if the block holds none, or one of another incarnation.</summary>
    public static ImageStamp? Decode(ReadOnlySpan<byte> block, Incarnation incarnation) =>
        block.StartsWith(Magic) && BinaryPrimitives.ReadUInt32LittleEndian(block[CrcAt..]) == CrcOf(block) &&
        BinaryPrimitives.ReadUInt128BigEndian(block[16..]) == incarnation.Value
            ? new ImageStamp(incarnation, IdentityAt(block[32..]), IdentityAt(block[48..]))
            {
                Disk = IdentityAt(block[96..]),
                WasShort = (block[8] & 1) != 0,
                WasReplaced = (block[8] & 2) != 0,
                WasEmptied = (block[8] & 4) != 0,
                CopiedAtRecord = (
                    BinaryPrimitives.ReadUInt64LittleEndian(block[80..]),
                    BinaryPrimitives.ReadUInt32LittleEndian(block[88..])),
                Sample = new ImageSample(
                    BinaryPrimitives.ReadInt64LittleEndian(block[64..]),
                    BinaryPrimitives.ReadUInt64LittleEndian(block[72..])),
            }
            : null;

    /// <summary>Whether one of its files, or the file that holds its disk, is not the stamped one.</summary>
    /// <param name="found">The stamp of the files that are there now.</param>
    public bool IsCopyIn(ImageStamp found) =>
        Differ(Image, found.Image) || Differ(Metadata, found.Metadata) || Differ(Disk, found.Disk);

    /// <summary>
    /// Whether another file has taken the image's place. If the metadata file is another one too, the replica
    /// was copied as a whole, with whatever was in that place.
    /// </summary>
    /// <param name="found">The stamp of the files that are there now.</param>
    public bool IsReplacedIn(ImageStamp found) =>
        Differ(Image, found.Image) && (found.Metadata == Metadata || WasReplaced);

    public void Encode(Span<byte> block)
    {
        block.Clear();
        Magic.CopyTo(block);
        block[8] = (byte)((WasShort ? 1 : 0) | (WasReplaced ? 2 : 0) | (WasEmptied ? 4 : 0));
        BinaryPrimitives.WriteUInt128BigEndian(block[16..], Incarnation.Value);
        Write(block[32..], Metadata.Inode, (ulong)Metadata.BirthNs);
        Write(block[48..], Image.Inode, (ulong)Image.BirthNs);
        Write(block[64..], (ulong)Sample.OffsetBytes, Sample.Version);
        Write(block[80..], CopiedAtRecord.Number, CopiedAtRecord.Checksum);
        Write(block[96..], Disk.Inode, (ulong)Disk.BirthNs);
        BinaryPrimitives.WriteUInt32LittleEndian(block[CrcAt..], CrcOf(block));
    }

    private static bool Differ(FileIdentity one, FileIdentity other) =>
        one != other && one != default && other != default;

    private static void Write(Span<byte> place, ulong first, ulong second)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(place, first);
        BinaryPrimitives.WriteUInt64LittleEndian(place[8..], second);
    }

    private static FileIdentity IdentityAt(ReadOnlySpan<byte> place) => new(
        BinaryPrimitives.ReadUInt64LittleEndian(place), BinaryPrimitives.ReadInt64LittleEndian(place[8..]));

    private static uint CrcOf(ReadOnlySpan<byte> block) =>
        Crc32C.Append(Crc32C.Compute(block[..CrcAt]), block[(CrcAt + sizeof(uint))..]);
}
