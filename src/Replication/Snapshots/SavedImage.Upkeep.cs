using System.Buffers;
using Ublk.Replication.Changes;
using Ublk.Replication.Pacing;
using Ublk.Replication.Store;
using Ublk.Uring.Native;

namespace Ublk.Replication.Snapshots;

/// <content>What keeps the copies of a snapshot equal, and what makes a replica of one.</content>
public sealed partial class SavedImage
{
    /// <summary>
    /// A digest of all its checksums, which is the same for all sound copies; null if it has none. Blocks.
    /// </summary>
    public string? Digest() => _sums?.WhileOpen(sums => SnapshotChecksums.DigestOf(sums, SizeBytes));

    /// <summary>
    /// The files of a snapshot that are cloned from its predecessor's: its checksums, and its record of
    /// changed blocks. Neither need exist.
    /// </summary>
    public static string[] InheritedFiles(string imagePath, string versionsPath) =>
        [SnapshotChecksums.PathOf(versionsPath), SavedChanges.PathOf(imagePath)];

    /// <summary>Gives it checksums, for which it is read once, unless it has them.</summary>
    public async Task AddChecksumsAsync(BackgroundPace pace, CancellationToken cancellationToken)
    {
        if (_sums is not null)
        {
            return;
        }

        string unfinished = _sumsPath + ".new";
        using (FileHandle sums = SnapshotWriter.Create(unfinished, []))
        {
            SnapshotWriter.Check(sums.Truncate(SnapshotChecksums.LengthOf(SizeBytes)), "extend");
            await this.ReadEachAsync(
                Data(), new SnapshotWriter(_file, sums, _ => true).Sum, pace, cancellationToken)
                .ConfigureAwait(false);
            SnapshotWriter.Check(sums.Sync(), "sync");
        }

        File.Move(unfinished, _sumsPath);
        StoreFiles.SyncDirectoryOf(_sumsPath);
        _sums = FileHandle.Open(_sumsPath, FileAccess.Read);
    }

    /// <summary>Stores the right bytes and checksums of a damaged range. Blocks.</summary>
    /// <param name="bytes">Whole blocks of 4 KiB from a sound copy, up to 1 MiB.</param>
    public void Repair(long offsetBytes, ReadOnlySpan<byte> bytes)
    {
        // The spare shares the damaged block, and would hand it to the next snapshot.
        File.Delete(SpareImage.PathOf(_path));
        using FileHandle image = FileHandle.Open(_path, FileAccess.ReadWrite);
        using FileHandle sums = FileHandle.Open(_sumsPath, FileAccess.ReadWrite);
        var writer = new SnapshotWriter(image, sums, _ => true);
        writer.Put(offsetBytes, bytes);
        writer.Sum(offsetBytes, bytes);
        writer.Sync();
    }

    /// <summary>Its data, without the blocks that it shares with another file on its disk. Blocks.</summary>
    /// <param name="otherPath">The other file; null for none.</param>
    public IReadOnlyList<ByteRange> DataBeyond(string? otherPath) =>
    [
        .. DataRanges.Without(Data(), FileExtents.Common(_path, otherPath).Select(
            range => new ByteRange(range.Start, range.End - range.Start))),
    ];

    /// <summary>The whole grains that it shares with a synced file on its disk. Blocks.</summary>
    internal IEnumerable<ByteRange> GrainsSharedWith(string otherPath) =>
        DataRanges.WholeGrains(FileExtents.Common(_path, otherPath));

    /// <summary>
    /// Gives an empty file its bytes below a size, in whole grains. What cannot be shared is copied.
    /// </summary>
    internal void CloneInto(SnapshotWriter writer, long sizeBytes)
    {
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(IFrozenImage.MaxReadBytes);
        foreach (ByteRange piece in DataRanges.Pieces(
            SnapshotWriter.StepsOf(Data(), sizeBytes).Where(step => !writer.TryClone(_file, step)),
            IFrozenImage.MaxReadBytes))
        {
            Memory<byte> bytes = lent.Memory[..(int)piece.LengthBytes];
            _ = UseFile(file => Read(file, piece.OffsetBytes, bytes));
            writer.Put(piece.OffsetBytes, bytes.Span);
        }

        // What was cloned after a deletion may be holes.
        _ = UseFile(_ => 0);
    }

    /// <summary>Gives an empty image its contents, durably.</summary>
    /// <param name="checksumsPath">The image's file of checksums, all of zeros; null for none.</param>
    internal void CloneTo(string imagePath, string? checksumsPath)
    {
        using FileHandle image = FileHandle.Open(imagePath, FileAccess.ReadWrite);
        long cloned = SnapshotWriter.ClonedOf(SizeBytes);
        image.MarkShared();
        CloneInto(new SnapshotWriter(image, _sums!, _ => true), cloned); // It writes no checksums.
        byte[] rest = new byte[SizeBytes - cloned];
        Write(
            image, rest.AsSpan(0, rest.Length == 0 ? 0 : UseFile(file => Read(file, cloned, rest))), cloned);
        SnapshotWriter.Check(image.Sync(), "sync");
        if (checksumsPath is not null)
        {
            using FileHandle checksums = FileHandle.Open(checksumsPath, FileAccess.ReadWrite);
            foreach ((long offset, ReadOnlyMemory<byte> page) in SnapshotChecksums.Pages(_sums!, SizeBytes))
            {
                Write(checksums, page.Span, ChecksumFile.OffsetOf(0) + offset);
            }

            SnapshotWriter.Check(checksums.Sync(), "sync");
        }

        static void Write(FileHandle file, ReadOnlySpan<byte> bytes, long offsetBytes) =>
            SnapshotWriter.Check(
            file.WriteAt(bytes, offsetBytes) is var result && result >= 0 && result < bytes.Length
                ? -Errno.ENOSPC : result,
            "copy");
    }
}
