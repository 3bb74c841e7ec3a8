using Ublk.Replication.Replica;
using Ublk.Uring.Native;

namespace Ublk.Replication.Snapshots;

/// <summary>A kept snapshot: a raw image, and the versions of its regions.</summary>
public sealed class SavedImage : IFrozenImage
{
    private readonly string _path;
    private readonly FileHandle _file;
    private readonly ChangeTable _table;

    private SavedImage(string path, FileHandle file, ChangeTable table) =>
        (_path, _file, _table) = (path, file, table);

    /// <inheritdoc/>
    public long SizeBytes => _table.SizeBytes;

    /// <inheritdoc/>
    public int BlockBytes => _table.BlockBytes;

    /// <inheritdoc/>
    public ChangeMark Mark => _table.Mark;

    /// <summary>Opens a snapshot's files for reading.</summary>
    /// <param name="imagePath">Its image.</param>
    /// <param name="versionsPath">Its versions.</param>
    /// <exception cref="IOException">A file is missing or damaged.</exception>
    public static SavedImage Open(string imagePath, string versionsPath)
    {
        ChangeTable table = VersionsFile.Decode(File.ReadAllBytes(versionsPath), versionsPath);
        var image = new SavedImage(imagePath, FileHandle.Open(imagePath, FileAccess.Read), table);
        try
        {
            return image.UseFile(_ => image);
        }
        catch
        {
            image._file.Dispose();
            throw;
        }
    }

    /// <inheritdoc/>
    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        DataRanges.CheckRead(this, offsetBytes, buffer.Length);
        _ = await Task.Run(() => UseFile(file => Read(file, offsetBytes, buffer.Span)), cancellationToken)
            .ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        Task.Run<IReadOnlyList<ByteRange>>(
            () => UseFile(file => DataRanges.Stored(file, _table.Written())), cancellationToken);

    /// <inheritdoc/>
    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        Task.Run<IReadOnlyList<ByteRange>?>(() => _table.ChangedSince(since), cancellationToken);

    /// <inheritdoc/>
    public ValueTask DisposeAsync()
    {
        _file.Dispose();
        return ValueTask.CompletedTask;
    }

    // The end is probed afterwards: what a file lacks that was cut short meanwhile would pass for zeros.
    private T UseFile<T>(Func<FileHandle, T> use)
    {
        try
        {
            return _file.WhileOpen(file =>
            {
                T result = use(file);
                return file.ReadAt(stackalloc byte[1], SizeBytes - 1) == 1 ? result
                    : throw new SnapshotException($"{_path} is unreadable, or shorter than its snapshot");
            });
        }
        catch (ObjectDisposedException)
        {
            throw new SnapshotException("the snapshot is closed");
        }
    }

    private int Read(FileHandle file, long offsetBytes, Span<byte> buffer)
    {
        int result = file.ReadAt(buffer, offsetBytes);
        if (result != buffer.Length)
        {
            throw new SnapshotException(
                $"cannot read {_path} at {offsetBytes}: {Errno.Describe(result < 0 ? result : -Errno.EIO)}");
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
