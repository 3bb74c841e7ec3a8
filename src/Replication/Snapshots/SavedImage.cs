using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Uring.Native;

namespace Ublk.Replication.Snapshots;

/// <summary>A kept snapshot: a raw image, the versions of its regions, and usually checksums.</summary>
public sealed partial class SavedImage : IFrozenImage
{
    private readonly string _path;
    private readonly FileHandle _file;
    private readonly ChangeTable _table;
    private readonly string _sumsPath;
    private FileHandle? _sums;

    private SavedImage(string path, string sumsPath, ChangeTable table) =>
        (_path, _sumsPath, _file, _table) = (path, sumsPath, FileHandle.Open(path, FileAccess.Read), table);

    /// <inheritdoc/>
    public long SizeBytes => _table.SizeBytes;

    /// <inheritdoc/>
    public int BlockBytes => _table.BlockBytes;

    /// <inheritdoc/>
    public ChangeMark Mark => _table.Mark;

    internal string ImagePath => _path;

    internal FileHandle? Sums => _sums;

    /// <summary>Opens a snapshot's files for reading.</summary>
    /// <exception cref="IOException">A file is missing or damaged.</exception>
    public static SavedImage Open(string imagePath, string versionsPath)
    {
        ChangeTable table = VersionsFile.Decode(File.ReadAllBytes(versionsPath), versionsPath);
        string sums = SnapshotChecksums.PathOf(versionsPath);
        var image = new SavedImage(imagePath, sums, table);
        try
        {
            image._sums = Path.Exists(sums) ? FileHandle.Open(sums, FileAccess.Read) : null;
            return image.UseFile(_ => image);
        }
        catch
        {
            image.Close();
            throw;
        }
    }

    /// <inheritdoc/>
    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        DataRanges.CheckRead(this, offsetBytes, buffer.Length);
        _ = await Task.Run(() => UseFile(file => Read(file, offsetBytes, buffer)), cancellationToken)
            .ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        Task.Run<IReadOnlyList<ByteRange>>(Data, cancellationToken);

    /// <inheritdoc/>
    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        Task.Run<IReadOnlyList<ByteRange>?>(() => ChangedSince(since), cancellationToken);

    /// <inheritdoc/>
    public ValueTask DisposeAsync()
    {
        Close();
        return ValueTask.CompletedTask;
    }

    /// <inheritdoc cref="ChangeTable.Written"/>
    internal List<ByteRange> Written() => _table.Written();

    /// <summary>The changes since a mark: in blocks if it has a sound record of them. Blocks.</summary>
    internal List<ByteRange>? ChangedSince(ChangeMark since) => ChangesFile.Use(
        _path, file => file.Position == _table.Sequence ? _table.ChangedSince(since, file) : null) ??
        _table.ChangedSince(since);

    private void Close()
    {
        _file.Dispose();
        _sums?.Dispose();
    }

    // The end is probed afterwards: what a file lacks that was cut short meanwhile would pass for zeros. The
    // use of a deleted file ends, because its room is free only when it is closed.
    private T UseFile<T>(Func<FileHandle, T> use)
    {
        try
        {
            return _file.WhileOpen(file =>
            {
                T result = use(file);
                if (!File.Exists(_path))
                {
                    throw new SnapshotException($"{_path} was deleted");
                }

                return file.ReadAt(stackalloc byte[1], SizeBytes - 1) == 1 ? result
                    : throw new SnapshotException($"{_path} is unreadable, or shorter than its snapshot");
            });
        }
        catch (ObjectDisposedException)
        {
            throw new SnapshotException("the snapshot is closed");
        }
    }

    // Nobody reads the holes, so one that should hold data is listed, and its reader learns of the damage.
    private List<ByteRange> Data() => UseFile(file =>
    {
        List<ByteRange> written = _table.Written(), stored = DataRanges.Stored(file, written);
        IEnumerable<ByteRange> doubtful = DataRanges.Common(
            _sums?.WhileOpen(sums => SnapshotChecksums.MayHaveData(sums, SizeBytes)) ?? [],
            DataRanges.Without(written, stored));
        return DataRanges.Union(
            stored,
            DataRanges.Pieces(doubtful, IFrozenImage.MaxReadBytes)
                .Where(hole => DamageIn(hole, default) is not null));
    });

    private long? DamageIn(ByteRange range, ReadOnlyMemory<byte> bytes) =>
        _sums?.WhileOpen(sums => SnapshotChecksums.FindDamage(sums, range, bytes.Span));

    private void Verify(ByteRange range, ReadOnlyMemory<byte> bytes)
    {
        if (DamageIn(range, bytes) is { } block)
        {
            throw new SnapshotException(
                $"the snapshot is damaged: the block at {block} of {_path} does not match its checksum");
        }
    }

    private int Read(FileHandle file, long offsetBytes, Memory<byte> into)
    {
        (long start, long length) = DataRanges.WholeBlocks(this, offsetBytes, into.Length);
        Memory<byte> whole = length == into.Length ? into : new byte[length];
        int result = file.ReadAt(whole.Span, start);
        if (result != whole.Length)
        {
            throw new SnapshotException(
                $"cannot read {_path} at {offsetBytes}: {Errno.Describe(result < 0 ? result : -Errno.EIO)}");
        }

        Verify(new ByteRange(start, whole.Length), whole);
        Span<byte> buffer = into.Span;
        if (whole.Length != into.Length)
        {
            whole.Span.Slice((int)(offsetBytes - start), into.Length).CopyTo(buffer);
        }

        // A reflink shares the marker of a lost block like any other bytes.
        for (int at = 0; at < buffer.Length; at += BlockBytes)
        {
            long block = (offsetBytes + at) / BlockChecksum.BlockBytes * BlockChecksum.BlockBytes;
            if (LostBlock.Is(buffer.Slice(at, BlockBytes), block, out _))
            {
                throw new SnapshotException($"the block at {block} was lost before the snapshot was taken");
            }
        }

        return result;
    }
}
