using System.Buffers;
using Ublk.Common;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlPlane.Control;

/// <summary>What a restore writes to. A request that fails throws.</summary>
internal interface IRestoreTarget
{
    int BlockBytes { get; }

    /// <summary>Makes up to 1 MiB hold some bytes, by writing only the blocks that differ.</summary>
    /// <param name="isDamaged">Whether all blocks are written, because some replica is wrong there.</param>
    Task PutAsync(long offsetBytes, Memory<byte> wanted, bool isDamaged = false);

    Task FlushAsync();
}

/// <summary>A volume that only a restore or a standby's round uses.</summary>
internal interface IRestoredVolume : IRestoreTarget
{
    /// <summary>False if the range cannot be read, as a corrupt block cannot.</summary>
    Task<bool> TryReadAsync(long offsetBytes, Memory<byte> buffer);

    Task WriteAsync(long offsetBytes, Memory<byte> bytes);

    Task ZeroAsync(long offsetBytes, int lengthBytes);

    async Task IRestoreTarget.PutAsync(long offsetBytes, Memory<byte> wanted, bool isDamaged)
    {
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(wanted.Length);
        Memory<byte> found = lent.Memory[..wanted.Length];
        bool isKnown = !isDamaged && await TryReadAsync(offsetBytes, found);
        await Task.WhenAll(DataRanges.Differences(wanted.Span, isKnown ? found.Span : []).Select(
            run => run.IsZeros ? ZeroAsync(offsetBytes + run.Start, run.Length)
                : WriteAsync(offsetBytes + run.Start, wanted.Slice(run.Start, run.Length))));
    }
}

/// <summary>
/// Gives a volume the bytes of a snapshot or a backup by ordinary writes, so that its marks and snapshots
/// stay valid. It writes only blocks that differ, and keeps nothing: after a crash, it is simply run again.
/// </summary>
internal sealed class VolumeRestore(IFrozenImage snapshot, IRestoreTarget volume)
{
    private long _doneBytes;
    private long _totalBytes;

    public int PiecesAtOnce { get; init; } = 4;

    /// <summary>Is told the <see cref="Part"/> after each piece, on any thread.</summary>
    public Action<double>? OnProgress { get; init; }

    /// <summary>The part that is done, 0 to 1. Any thread.</summary>
    public double Part => (double)Volatile.Read(ref _doneBytes) / Math.Max(1, Volatile.Read(ref _totalBytes));

    /// <summary>Where the volume may differ from the snapshot.</summary>
    /// <param name="present">
    /// What the replicas list in cuts by the writer that restores the volume, before its first write. One
    /// that was added after the snapshot cannot tell what has changed since.
    /// </param>
    public async Task<IReadOnlyList<ByteRange>> RangesAsync(
        (IReadOnlyList<ByteRange> Data, IReadOnlyList<ByteRange>? Changed)[] present, CancellationToken ended)
    {
        // A hole on only some replicas may be damage.
        List<ByteRange> data =
            DataRanges.Union(present.SelectMany(one => one.Data), await snapshot.DataAsync(ended));
        return present.Select(one => DataRanges.Common(data, one.Changed ?? data).ToList())
            .MinBy(ranges => ranges.Sum(range => range.LengthBytes))!;
    }

    /// <summary>Returns when the ranges are durable; beyond the snapshot's size they become zeros.</summary>
    /// <param name="areDamaged">Whether they come from <see cref="DamageInAsync"/>.</param>
    public async Task RunAsync(
        IReadOnlyList<ByteRange> ranges, CancellationToken ended, bool areDamaged = false)
    {
        _ = Interlocked.Add(ref _totalBytes, ranges.Sum(range => range.LengthBytes));
        await Workers.RunAsync(
            DataRanges.Pieces(ranges, IFrozenImage.MaxReadBytes), PiecesAtOnce,
            async (piece, failed) =>
            {
                await UseWantedAsync(
                    piece, wanted => volume.PutAsync(piece.OffsetBytes, wanted, areDamaged), failed);
                _ = Interlocked.Add(ref _doneBytes, piece.LengthBytes);
                OnProgress?.Invoke(Part);
            },
            ended);
        await volume.FlushAsync();
    }

    /// <summary>Where one replica still differs from the snapshot after a run, or cannot be read.</summary>
    /// <param name="replica">A cut of that replica.</param>
    public async Task<IReadOnlyList<ByteRange>> DamageInAsync(IFrozenImage replica, CancellationToken ended)
    {
        List<ByteRange> damaged = [];
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(IFrozenImage.MaxReadBytes);
        Memory<byte> found = lent.Memory[..IFrozenImage.MaxReadBytes];
        IReadOnlyList<ByteRange> data = await replica.DataAsync(ended);
        foreach (ByteRange piece in
            DataRanges.Pieces(DataRanges.Union(data, await snapshot.DataAsync(ended)), found.Length))
        {
            await UseWantedAsync(piece, wanted => CompareAsync(piece, wanted), ended);
        }

        return damaged;

        async Task CompareAsync(ByteRange piece, Memory<byte> wanted)
        {
            try
            {
                await replica.ReadAsync(piece.OffsetBytes, found[..wanted.Length], ended);
                damaged.AddRange(DataRanges.Differences(wanted.Span, found.Span[..wanted.Length])
                    .Select(run => new ByteRange(piece.OffsetBytes + run.Start, run.Length)));
            }
            catch (Exception unreadable) when (ExitCodes.Of(unreadable) == ExitCode.Failure)
            {
                damaged.Add(piece);
            }
        }
    }

    private async Task UseWantedAsync(ByteRange piece, Func<Memory<byte>, Task> use, CancellationToken ended)
    {
        (long offsetBytes, int length) = (piece.OffsetBytes, (int)piece.LengthBytes);

        // A snapshot with smaller blocks may end within one of the volume's.
        length += (volume.BlockBytes - (length % volume.BlockBytes)) % volume.BlockBytes;
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(length);
        Memory<byte> wanted = lent.Memory[..length];
        int inside = (int)Math.Clamp(snapshot.SizeBytes - offsetBytes, 0, length);
        wanted.Span[inside..].Clear();
        await (inside > 0 ? snapshot.ReadAsync(offsetBytes, wanted[..inside], ended) : default);
        await use(wanted);
    }
}
