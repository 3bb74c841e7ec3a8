using System.Buffers;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlPlane.Control;

/// <summary>A cut of a volume in another cluster. Each call takes a round trip.</summary>
internal interface IDeltaSource
{
    long SizeBytes { get; }

    /// <summary>What has changed since a mark, or may hold data; null if the mark is not known.</summary>
    Task<IReadOnlyList<ByteRange>?> RangesAsync(string? since, CancellationToken ended);

    /// <summary>Fills a buffer with <see cref="PieceDigests"/>.</summary>
    Task DigestsAsync(
        IReadOnlyList<ByteRange> ranges, int pieceBytes, Memory<byte> digests, CancellationToken ended);

    /// <summary>Fills a buffer with the bytes of all ranges.</summary>
    Task ReadAsync(IReadOnlyList<ByteRange> ranges, Memory<byte> bytes, CancellationToken ended);
}

/// <summary>
/// Gives a volume the bytes of a distant cut, and fetches only the blocks that differ. It keeps nothing, so a
/// copy that broke is continued by another one, also from a later cut.
/// </summary>
/// <param name="fetchBytes">The most that one read asks for: a multiple of 64 KiB, up to 1 MiB.</param>
internal sealed class DeltaCopy(IDeltaSource source, IRestoredVolume volume, int fetchBytes)
{
    /// <summary>
    /// Digests are compared for pieces of this length, and then for the blocks of those that differ. One
    /// changed block in a region so costs 512 bytes of digests, not 4096.
    /// </summary>
    public const int CoarseBytes = 64 << 10;

    private const int FineBytes = 4096;

    // One for each connection that a client keeps.
    private const int BatchesAtOnce = 16;

    // Beyond this, the changes may be mostly discards, and are worth a list of all the source's data.
    private const long ManyChangesBytes = 1L << 30;

    /// <summary>Where the volume may differ from the cut.</summary>
    /// <param name="otherMark">The source's mark of a common point; null for none.</param>
    /// <param name="changed">What has changed in the volume since that point; null if unknown.</param>
    /// <param name="data">Lists where the volume may hold data.</param>
    public async Task<IReadOnlyList<ByteRange>> RangesAsync(
        string? otherMark, IReadOnlyList<ByteRange>? changed, Func<Task<IReadOnlyList<ByteRange>>> data,
        CancellationToken ended)
    {
        IReadOnlyList<ByteRange>? theirs =
            otherMark is null || changed is null ? null : await source.RangesAsync(otherMark, ended);
        bool isIncrement = theirs is not null;
        IReadOnlyList<ByteRange> own = isIncrement ? changed! : await data();
        theirs ??= await source.RangesAsync(since: null, ended);

        // The other cluster is not trusted.
        List<ByteRange> ranges = theirs?.All(range => range.EndBytes <= source.SizeBytes &&
            (range.OffsetBytes | range.LengthBytes) % volume.BlockBytes == 0) == true
            ? DataRanges.Union(theirs, own)
            : throw new CommandException(ExitCode.Failure, "the source lists ranges that it cannot have");
        return isIncrement && ranges.Sum(range => range.LengthBytes) > ManyChangesBytes
            ? [.. DataRanges.Common(ranges, await RangesAsync(otherMark: null, changed: null, data, ended))]
            : ranges;
    }

    /// <summary>What a run would write, and how much of it where the volume has zeros.</summary>
    public async Task<(long WrittenBytes, long NewBytes)> MeasureAsync(
        IReadOnlyList<ByteRange> ranges, CancellationToken ended)
    {
        long written = 0, added = 0;
        await Workers.RunAsync(
            Batches(DataRanges.Common(ranges, [new(0, source.SizeBytes)]), DigestsRequest.MaxBytes),
            BatchesAtOnce,
            async (batch, failed) =>
            {
                byte[] own = new byte[PieceDigests.LengthOf(batch, FineBytes)], theirs = new byte[own.Length];
                await PieceDigests.ComputeAsync(volume.TryReadAsync, batch, FineBytes, own);
                await source.DigestsAsync(batch, FineBytes, theirs, failed);
                for (int at = 0; at < own.Length; at += PieceDigests.Bytes)
                {
                    Span<byte> found = own.AsSpan(at, PieceDigests.Bytes);
                    Span<byte> wanted = theirs.AsSpan(at, PieceDigests.Bytes);
                    if (wanted.ContainsAnyExcept((byte)0) && !wanted.SequenceEqual(found))
                    {
                        _ = Interlocked.Add(ref written, FineBytes);
                        _ = Interlocked.Add(ref added, found.ContainsAnyExcept((byte)0) ? 0 : FineBytes);
                    }
                }
            },
            ended);
        return (written, added);
    }

    /// <summary>Returns when the ranges are durable; beyond the source's size they become zeros.</summary>
    public async Task RunAsync(IReadOnlyList<ByteRange> ranges, CancellationToken ended)
    {
        ByteRange[] whole = [new(0, source.SizeBytes)];
        await Workers.RunAsync(
            Batches(DataRanges.Common(ranges, whole), DigestsRequest.MaxBytes), BatchesAtOnce, CopyAsync,
            ended);
        await Workers.RunAsync(
            DataRanges.Pieces(DataRanges.Without(ranges, whole), IFrozenImage.MaxReadBytes), BatchesAtOnce,
            (piece, _) => volume.ZeroAsync(piece.OffsetBytes, (int)piece.LengthBytes), ended);
        await volume.FlushAsync();
    }

    private static IEnumerable<List<ByteRange>> Batches(IEnumerable<ByteRange> ranges, int maxBytes)
    {
        // The source reads the ranges of a call one after another, within the call's time limit.
        const int MaxRanges = 256;
        (List<ByteRange> batch, long bytes) = ([], 0);
        foreach (ByteRange piece in DataRanges.Pieces(ranges, CoarseBytes))
        {
            if (bytes + piece.LengthBytes > maxBytes || batch.Count == MaxRanges)
            {
                yield return batch;
                (batch, bytes) = ([], 0);
            }

            ByteRange.Append(batch, piece);
            bytes += piece.LengthBytes;
        }

        if (bytes > 0)
        {
            yield return batch;
        }
    }

    private async Task CopyAsync(List<ByteRange> batch, CancellationToken ended)
    {
        List<ByteRange> wanted = [];
        List<ByteRange> changed = await CompareAsync(batch, CoarseBytes, wanted, ended);
        changed = await CompareAsync(changed, FineBytes, wanted, ended);
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(fetchBytes);
        foreach (List<ByteRange> ranges in Batches(DataRanges.Union(wanted, changed), fetchBytes))
        {
            Memory<byte> bytes = lent.Memory[..(int)ranges.Sum(range => range.LengthBytes)];
            await source.ReadAsync(ranges, bytes, ended);
            List<Task> puts = [];
            foreach ((long offset, long length) in ranges)
            {
                puts.Add(volume.PutAsync(offset, bytes[..(int)length]));
                bytes = bytes[(int)length..];
            }

            await Task.WhenAll(puts);
        }
    }

    // Returns the pieces that differ. Those with zeros on one side are wanted whole: zeros cost nothing.
    private async Task<List<ByteRange>> CompareAsync(
        List<ByteRange> ranges, int pieceBytes, List<ByteRange> wanted, CancellationToken ended)
    {
        if (ranges.Count == 0)
        {
            return ranges;
        }

        int length = PieceDigests.LengthOf(ranges, pieceBytes);
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(2 * length);
        Memory<byte> theirs = lent.Memory[..length], own = lent.Memory.Slice(length, length);
        await PieceDigests.ComputeAsync(ReadAsync, ranges, pieceBytes, own);
        if (!own.Span.ContainsAnyExcept((byte)0))
        {
            wanted.AddRange(ranges);
            return [];
        }

        await source.DigestsAsync(ranges, pieceBytes, theirs, ended);
        List<ByteRange> changed = [];
        foreach ((int index, ByteRange piece) in DataRanges.Pieces(ranges, pieceBytes).Index())
        {
            Span<byte> one = theirs.Span.Slice(index * PieceDigests.Bytes, PieceDigests.Bytes);
            Span<byte> other = own.Span.Slice(index * PieceDigests.Bytes, PieceDigests.Bytes);
            if (!one.SequenceEqual(other))
            {
                bool hasZeros = !one.ContainsAnyExcept((byte)0) || !other.ContainsAnyExcept((byte)0);
                (hasZeros ? wanted : changed).Add(piece);
            }
        }

        return DataRanges.Union(changed, []);

        async Task ReadAsync(long offsetBytes, Memory<byte> buffer)
        {
            if (!await volume.TryReadAsync(offsetBytes, buffer))
            {
                wanted.Add(new(offsetBytes, buffer.Length));
            }
        }
    }
}
