namespace Ublk.Replication.Snapshots;

/// <summary>
/// The contents of a volume at one moment. Thread-safe. If they are lost or in doubt, every call fails with
/// an <see cref="IOException"/>, so that no reader takes a part for the whole.
/// </summary>
public interface IFrozenImage : IAsyncDisposable
{
    /// <summary>The most that one read may ask for.</summary>
    const int MaxReadBytes = 1 << 20;

    /// <summary>The volume's size.</summary>
    long SizeBytes { get; }

    /// <summary>The volume's logical block.</summary>
    int BlockBytes { get; }

    /// <summary>The moment.</summary>
    ChangeMark Mark { get; }

    /// <summary>Fills a buffer.</summary>
    /// <param name="offsetBytes">Start, a multiple of the block.</param>
    /// <param name="buffer">Whole blocks, up to <see cref="MaxReadBytes"/>.</param>
    ValueTask ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken);

    /// <summary>Ascending ranges of whole blocks that may hold data. All others read as zeros.</summary>
    Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken);

    /// <summary>
    /// Ascending ranges, in blocks of 4 KiB, that cover every change since an earlier moment; null if that
    /// moment is not in this image's past. What the volume has grown by, and nobody wrote, is not listed.
    /// </summary>
    Task<IReadOnlyList<ByteRange>?> ChangedAsync(ChangeMark since, CancellationToken cancellationToken);
}
