namespace Ublk.Replication.Store;

/// <summary>
/// The state of the replica's <see cref="ChecksumFile"/>, as of its last sync. Release 0.5 refuses a ring
/// with this entry, and so never writes the image without its checksums.
/// <code>
///  0  2  type 13;  2  2  length 16
///  4  4  filled regions
///  8  8  generation
/// </code>
/// </summary>
/// <param name="Generation">The file's header has this number or, after a crash, the next one.</param>
/// <param name="FilledRegions">From this region on, the checksum 0 may stand for an unknown one.</param>
public readonly record struct ChecksumsEntry(ulong Generation, uint FilledRegions) : IMetadataEntry
{
    /// <summary>All regions are filled, however much the volume grows.</summary>
    public const uint AllRegions = uint.MaxValue;

    /// <inheritdoc/>
    public EntryRoom Room => EntryRoom.Reserved;

    /// <inheritdoc/>
    public int EncodedBytes => 16;

    /// <inheritdoc/>
    public void Encode(Span<byte> bytes)
    {
        bytes.PutHead(MetadataEntryType.Checksums, FilledRegions);
        bytes.PutU64(8, Generation);
    }

    /// <summary>
    /// The entry of an empty file that replaces the one of an entry, and cannot pass for it.
    /// </summary>
    public static ChecksumsEntry Replacing(ChecksumsEntry? former) =>
        new((former?.Generation ?? 0) + 2, FilledRegions: 0);

    /// <summary>Whether a file of some generation is the one that this entry describes.</summary>
    public bool Describes(ulong generation) => generation == Generation || generation == Generation + 1;

    internal static ChecksumsEntry Decode(ReadOnlySpan<byte> bytes) => new(bytes.U64(8), bytes.U32(4));
}
