using Ublk.Replication.Checksums;
using Ublk.Replication.Pacing;
using Ublk.Uring.Native;

namespace Ublk.Replication.Snapshots;

/// <summary>
/// Makes another copy of a snapshot. Where the filesystem can, the copy shares its blocks with the files that
/// are there. Marks and the bytes themselves decide what is equal, never a checksum.
/// </summary>
/// <param name="source">The snapshot, from any of its copies.</param>
/// <param name="versions">The bytes of its file of versions.</param>
public sealed class SnapshotCopy(IFrozenImage source, byte[] versions)
{
    private readonly ChangeTable _table = VersionsFile.Decode(versions, "a file of versions");

    /// <summary>The replica's image, which may change meanwhile.</summary>
    public required string ReplicaImage { get; init; }

    /// <summary>The space that a full copy may take. A larger one fails before its first write.</summary>
    public long SpaceBytes { get; init; } = long.MaxValue;

    /// <summary>
    /// The replica's next newer snapshot, or else its next older one, with sound checksums; null for none.
    /// Only what has changed between the two is read from the source.
    /// </summary>
    public SavedImage? Neighbour { get; init; }

    /// <inheritdoc cref="Runtime.ReplicaCut.SaveAsync(string, string, Func{long, bool}, BackgroundPace,
    /// CancellationToken)"/>
    public async Task<SaveMethod> SaveAsync(
        string imagePath, string versionsPath, Func<long, bool> hasRoom, BackgroundPace pace,
        CancellationToken cancellationToken)
    {
        IReadOnlyList<ByteRange> data = await source.DataAsync(cancellationToken).ConfigureAwait(false);
        await source.RequireSpaceAsync(data, SpaceBytes, pace, cancellationToken).ConfigureAwait(false);
        using FileHandle live = FileHandle.Open(ReplicaImage, FileAccess.Read);
        List<ByteRange>? later = Neighbour?.ChangedSince(_table.Mark);
        IReadOnlyList<ByteRange>? changed = Neighbour is null ? null
            : later ?? await source.ChangedAsync(Neighbour.Mark, cancellationToken).ConfigureAwait(false);
        return await SnapshotWriter.CreateAsync(
            imagePath, versionsPath, _table, changed is null ? null : Neighbour, hasRoom, WriteAsync)
            .ConfigureAwait(false);

        async Task<SaveMethod> WriteAsync(SnapshotWriter writer, bool hasSums)
        {
            bool isShared = hasSums;

            // What is not in a newer snapshot any more is not in the image either.
            FileHandle? donor = hasSums && later is not null ? null : live;
            await source.ReadEachAsync(
                hasSums ? Inherit(writer, changed!, data) : data,
                (offset, bytes) =>
                {
                    var whole = new ByteRange(offset, bytes.Length - bytes.Length % BlockChecksum.BlockBytes);
                    isShared |= whole.LengthBytes > 0 && donor is not null && writer.TryClone(donor, whole);
                    writer.Put(offset, bytes);
                    writer.Sum(offset, bytes);
                },
                pace, cancellationToken).ConfigureAwait(false);
            return isShared ? SaveMethod.Reflink : SaveMethod.Copy;
        }
    }

    // Clones the neighbour, and returns the data that may differ from it.
    private IEnumerable<ByteRange> Inherit(
        SnapshotWriter writer, IReadOnlyList<ByteRange> changed, IReadOnlyList<ByteRange> data)
    {
        long size = _table.SizeBytes, cloned = SnapshotWriter.ClonedOf(Math.Min(size, Neighbour!.SizeBytes));
        Neighbour.CloneInto(writer, cloned);
        List<ByteRange> stale = DataRanges.Union(
            DataRanges.Common(changed, [new(0, size)]), cloned < size ? [new(cloned, size - cloned)] : []);
        ByteRange[] holes = [.. DataRanges.Without(stale, data)];
        writer.ClearSums(holes);
        writer.Clear(holes);
        return DataRanges.Common(stale, data);
    }
}
