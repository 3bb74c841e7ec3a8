using System.Buffers;
using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Replication.Store;
using Ublk.Uring.Native;

namespace Ublk.Replication.Snapshots;

/// <summary>
/// Writes the image and the checksums of a snapshot. It writes only the blocks that differ, so that the
/// others stay shared with the files that they were cloned from. All calls block.
/// </summary>
/// <param name="hasRoom">Asked before that many bytes are written; false ends the writing.</param>
internal sealed class SnapshotWriter(FileHandle image, FileHandle sums, Func<long, bool> hasRoom)
{
    /// <summary>A step keeps writes out of the file that is cloned; this has 4096 extents at most.</summary>
    public const long CloneBytes = 16 << 20;

    // Unsynced bytes would delay the replica's own syncs on the same filesystem.
    private const long SyncBytes = 16 << 20;

    private long _unsyncedBytes;
    private long _emptyFrom = long.MaxValue;
    private long _lastSumsBlock = -1;

    /// <summary>What <see cref="Put"/> has written, without zeros.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>Creates a snapshot's files. They are synced, or deleted on failure.</summary>
    /// <param name="earlier">
    /// A snapshot on the same disk, whose checksums they begin with if they can.
    /// </param>
    /// <param name="write">Fills them; it is told whether they have those checksums.</param>
    /// <param name="hasImage">Whether the image exists already, and is to keep its bytes.</param>
    public static async Task<T> CreateAsync<T>(
        string imagePath, string versionsPath, ChangeTable table, SavedImage? earlier,
        Func<long, bool> hasRoom, Func<SnapshotWriter, bool, Task<T>> write, bool hasImage = false)
    {
        string sumsPath = SnapshotChecksums.PathOf(versionsPath);
        try
        {
            using FileHandle image =
                hasImage ? FileHandle.Open(imagePath, FileAccess.ReadWrite) : Create(imagePath, []);
            using FileHandle sums = Create(sumsPath, []);
            var changes = new SnapshotChanges(imagePath, hasRoom);
            changes.TrySave(table, earlier);
            _ = Xfs.LimitReservations(image);
            _ = Xfs.LimitReservations(sums);
            bool hasSums = earlier?.Sums is { } theirs && TryClone(sums, theirs, new ByteRange(0, 0));
            Check(sums.Truncate(SnapshotChecksums.LengthOf(table.SizeBytes)), "extend");
            Check(image.Truncate(table.SizeBytes), "extend");
            var writer = new SnapshotWriter(image, sums, changes.HasRoomForData);
            T result = await write(writer, hasSums).ConfigureAwait(false);
            writer.Sync();
            Create(versionsPath, VersionsFile.Encode(table)).Dispose();
            return result;
        }
        catch
        {
            Array.ForEach([imagePath, versionsPath, sumsPath, SavedChanges.PathOf(imagePath)], File.Delete);
            throw;
        }
    }

    /// <summary>Creates a synced file that only its owner may use.</summary>
    public static FileHandle Create(string path, byte[] bytes)
    {
        using (var file = new FileStream(path, new FileStreamOptions
        {
            Mode = FileMode.Create, Access = FileAccess.Write,
            UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
        }))
        {
            file.Write(bytes);
            file.Flush(flushToDisk: bytes.Length > 0);
        }

        return FileHandle.Open(path, FileAccess.ReadWrite);
    }

    /// <summary>The steps in which ranges are cloned: whole grains below a size.</summary>
    public static IEnumerable<ByteRange> StepsOf(IReadOnlyList<ByteRange> ranges, long sizeBytes) =>
        DataRanges.Pieces(DataRanges.Common(ranges, [new(0, ClonedOf(sizeBytes))]), CloneBytes);

    /// <summary>How much of an image is cloned; the rest may end within a block of the filesystem.</summary>
    public static long ClonedOf(long sizeBytes) =>
        sizeBytes / StoreFormat.GrainBytes * StoreFormat.GrainBytes;

    /// <summary>
    /// False if the files cannot share all of the range. A length of 0 clones all of the source.
    /// </summary>
    public static bool TryClone(FileHandle file, FileHandle source, ByteRange range)
    {
        // ZFS answers EAGAIN for data that it has not written out yet.
        int result = file.CloneFrom(source, range.OffsetBytes, range.LengthBytes);
        bool isRefused = FileExtents.IsNotSupported(result) || result == -Errno.EAGAIN;
        Check(isRefused ? 0 : result, "clone blocks into");
        return result >= 0;
    }

    /// <summary>Throws for a result that is −errno.</summary>
    public static void Check(int result, string verb)
    {
        if (result < 0)
        {
            throw new SnapshotException($"cannot {verb} the snapshot's file: {Errno.Describe(result)}");
        }
    }

    /// <summary>Makes a range share the blocks of another file; false if it cannot.</summary>
    public bool TryClone(FileHandle source, ByteRange range)
    {
        _emptyFrom = long.MaxValue;
        return TryClone(image, source, range);
    }

    /// <summary>Makes all of the image a hole, also on a filesystem that cannot punch holes.</summary>
    public void Empty(long sizeBytes)
    {
        Check(image.Truncate(0), "empty");
        Check(image.Truncate(sizeBytes), "extend");
        _emptyFrom = 0;
    }

    /// <summary>Makes a range hold some bytes, up to 1 MiB that begin with a block of 4 KiB.</summary>
    public void Put(long offsetBytes, ReadOnlySpan<byte> bytes)
    {
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(IFrozenImage.MaxReadBytes);
        Span<byte> found = lent.Memory.Span[..bytes.Length];
        bool isHole = offsetBytes >= _emptyFrom;
        _emptyFrom = Math.Max(_emptyFrom, offsetBytes + bytes.Length);
        found[..(isHole ? found.Length : 0)].Clear();
        bool isKnown = isHole || image.ReadAt(found, offsetBytes) == found.Length;
        foreach ((int start, int length, bool isZeros) in DataRanges.Differences(bytes, isKnown ? found : []))
        {
            if (!isZeros)
            {
                RequireRoom(length);
            }

            int result = isZeros
                ? image.Zero(offsetBytes + start, length)
                : image.WriteAt(bytes.Slice(start, length), offsetBytes + start);
            Check(!isZeros && result >= 0 && result < length ? -Errno.ENOSPC : result, "write");
            _unsyncedBytes += length;
            WrittenBytes += isZeros ? 0 : length;
        }

        // The disk writes this piece while the next is read, which leaves little for the sync.
        PageCache.Release(image, offsetBytes, bytes.Length);
        if (_unsyncedBytes >= SyncBytes)
        {
            Check(image.Sync(), "sync");
            _unsyncedBytes = 0;
        }
    }

    /// <summary>Stores the checksums of such bytes.</summary>
    public void Sum(long offsetBytes, ReadOnlySpan<byte> bytes)
    {
        // The calls ascend, and each block of the file takes its room once.
        const int Block = BlockChecksum.BlockBytes;
        long last = (SnapshotChecksums.LengthOf(offsetBytes + bytes.Length) - 1) / Block;
        if (last != _lastSumsBlock)
        {
            RequireRoom(Block);
            _lastSumsBlock = last;
        }

        Check(SnapshotChecksums.Write(sums, offsetBytes, bytes), "write");
    }

    /// <summary>Gives ranges the checksums of zeros. On XFS, each range waits for a disk write.</summary>
    public void ClearSums(IEnumerable<ByteRange> ranges)
    {
        foreach (ByteRange range in ranges)
        {
            long start = SnapshotChecksums.LengthOf(range.OffsetBytes);
            Check(sums.Zero(start, SnapshotChecksums.LengthOf(range.EndBytes) - start), "zero a part of");
        }
    }

    /// <summary>Makes ranges of the image read as zeros.</summary>
    public void Clear(IEnumerable<ByteRange> ranges)
    {
        foreach (ByteRange range in ranges)
        {
            Check(image.Zero(range.OffsetBytes, range.LengthBytes), "zero a part of");
        }
    }

    public void Sync()
    {
        Check(image.Sync(), "sync");
        Check(sums.Sync(), "sync");
    }

    private void RequireRoom(long bytes)
    {
        if (!hasRoom(bytes))
        {
            throw new SnapshotException("the space for snapshots on the replica's disk is used up");
        }
    }
}
