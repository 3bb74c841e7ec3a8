using Microsoft.Win32.SafeHandles;
using Ublk.Cli.Snapshot;
using Ublk.Node.Disks;
using Ublk.Node.Hosting;
using Ublk.Replication.Snapshots;
using Ublk.Uring;

namespace Ublk.Cli.Import;

/// <summary>A raw file or block device. Zeros complete its last sector.</summary>
internal sealed class RawImage : IWatchedImage
{
    private readonly BlockImage _image;
    private readonly SafeFileHandle _file;

    /// <summary>Opens it, with a lock that keeps qublk's servers away.</summary>
    public RawImage(string path)
    {
        _image = BlockImage.Open(path, readOnly: true, DirectMode.Off, isShared: true);
        _file = File.OpenHandle(path);
        Watches = [new(path)];

        // A partition table counts in the sectors of its disk.
        int? sectorBytes = LoneImage.SuperblockOf(path)?.LogicalBlockBytes;
        sectorBytes ??= _image.IsBlockDevice ? BlockDevices.SectorBytesOf(path) : null;
        if (sectorBytes == ImagePieces.PageBytes)
        {
            BlockBytes = ImagePieces.PageBytes;
        }
    }

    public long SizeBytes => ImagePieces.RoundUp(_image.SizeBytes, BlockBytes);

    public int BlockBytes { get; } = ImageFiles.SectorBytes;

    public ChangeMark Mark => default;

    public IReadOnlyList<WriteWatch> Watches { get; }

    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        int length = (int)Math.Min(buffer.Length, _image.SizeBytes - offsetBytes);
        buffer.Span[length..].Clear();
        for (int done = 0; done < length;)
        {
            int read = await RandomAccess.ReadAsync(
                _file, buffer[done..length], offsetBytes + done, cancellationToken);
            done += read > 0 ? read : throw new IOException($"{_image.Path} has shrunk while it was read");
        }
    }

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken)
    {
        List<ByteRange> ranges = [];
        for (long at = 0; at < SizeBytes;)
        {
            cancellationToken.ThrowIfCancellationRequested();
            long start = _image.NextData(at);
            if (start >= _image.SizeBytes)
            {
                break;
            }

            long hole = _image.NextHole(start), end = hole > start ? Math.Min(hole, SizeBytes) : SizeBytes;
            start = start / BlockBytes * BlockBytes;
            at = Math.Min(ImagePieces.RoundUp(end, BlockBytes), SizeBytes);
            ByteRange.Append(ranges, new ByteRange(start, at - start));
        }

        return Task.FromResult<IReadOnlyList<ByteRange>>(ranges);
    }

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>?>(null);

    public ValueTask DisposeAsync()
    {
        _file.Dispose();
        _image.Dispose();
        return ValueTask.CompletedTask;
    }
}
