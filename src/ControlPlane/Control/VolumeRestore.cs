using System.Buffers;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlPlane.Control;

/// <summary>A volume that only a restore uses. A request that fails throws.</summary>
internal interface IRestoredVolume
{
    int BlockBytes { get; }

    /// <summary>False if the range cannot be read, as a corrupt block cannot.</summary>
    Task<bool> TryReadAsync(long offsetBytes, Memory<byte> buffer);

    Task WriteAsync(long offsetBytes, Memory<byte> bytes);

    Task ZeroAsync(long offsetBytes, int lengthBytes);

    Task FlushAsync();
}

/// <summary>
/// Gives a volume the bytes of a snapshot by ordinary writes, so that its marks and later snapshots stay
/// valid. It writes only blocks that differ, and keeps nothing: after a crash, it is simply run again.
/// </summary>
internal sealed class VolumeRestore(IFrozenImage snapshot, IRestoredVolume volume)
{
    private const int Workers = 4;

    private long _doneBytes;
    private long _totalBytes;

    /// <summary>The part that is done, 0 to 1. Any thread.</summary>
    public double Part => (double)Volatile.Read(ref _doneBytes) / Math.Max(1, Volatile.Read(ref _totalBytes));

    /// <summary>Where the volume may differ from the snapshot.</summary>
    /// <param name="present">
    /// A cut of the volume by the writer that restores it, before its first write.
    /// </param>
    public async Task<IReadOnlyList<ByteRange>> RangesAsync(IFrozenImage present, CancellationToken ended) =>
        await present.ChangedAsync(snapshot.Mark, ended) ??
        DataRanges.Union(await present.DataAsync(ended), await snapshot.DataAsync(ended));

    /// <summary>Returns when the ranges are durable; beyond the snapshot's size they become zeros.</summary>
    public async Task RunAsync(IReadOnlyList<ByteRange> ranges, CancellationToken ended)
    {
        Volatile.Write(ref _totalBytes, ranges.Sum(range => range.LengthBytes));
        using var failed = CancellationTokenSource.CreateLinkedTokenSource(ended);
        using IEnumerator<ByteRange> pieces =
            DataRanges.Pieces(ranges, IFrozenImage.MaxReadBytes).GetEnumerator();
        var gate = new Lock();
        await Task.WhenAll(Enumerable.Range(0, Workers).Select(_ => WorkAsync()));
        await volume.FlushAsync();

        ByteRange? Next()
        {
            lock (gate)
            {
                return pieces.MoveNext() ? pieces.Current : null;
            }
        }

        async Task WorkAsync()
        {
            try
            {
                while (Next() is { } piece)
                {
                    failed.Token.ThrowIfCancellationRequested();
                    await RestoreAsync(piece.OffsetBytes, (int)piece.LengthBytes, failed.Token);
                    _ = Interlocked.Add(ref _doneBytes, piece.LengthBytes);
                }
            }
            catch
            {
                await failed.CancelAsync();
                throw;
            }
        }
    }

    private async Task RestoreAsync(long offsetBytes, int length, CancellationToken ended)
    {
        // A snapshot with smaller blocks may end within one of the volume's.
        length += (volume.BlockBytes - (length % volume.BlockBytes)) % volume.BlockBytes;
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(2 * length);
        Memory<byte> wanted = lent.Memory[..length], found = lent.Memory.Slice(length, length);
        int inside = (int)Math.Clamp(snapshot.SizeBytes - offsetBytes, 0, length);
        wanted.Span[inside..].Clear();
        await (inside > 0 ? snapshot.ReadAsync(offsetBytes, wanted[..inside], ended) : default);
        bool isKnown = await volume.TryReadAsync(offsetBytes, found);
        await Task.WhenAll(DataRanges.Differences(wanted.Span, isKnown ? found.Span : []).Select(
            run => run.IsZeros ? volume.ZeroAsync(offsetBytes + run.Start, run.Length)
                : volume.WriteAsync(offsetBytes + run.Start, wanted.Slice(run.Start, run.Length))));
    }
}
