using System.Runtime.InteropServices;
using Ublk.ControlPlane.Control;
using Ublk.Replication.Snapshots;

namespace Ublk.Tests.Control.Snapshots;

/// <summary>A few blocks at one moment. A block is one word, repeated.</summary>
/// <param name="Versions">The last write of each block; null if it cannot tell what has changed.</param>
internal sealed record Contents(ulong[] Words, ulong[]? Versions, ulong Sequence) : IFrozenImage
{
    public const int Block = 4096;

    public long SizeBytes => Words.Length * Block;

    public int BlockBytes => Block;

    public ChangeMark Mark => new(default, 1, 1, Sequence);

    public string Digest => string.Join(' ', Words);

    public ValueTask ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        for (int at = 0; at < buffer.Length; at += Block)
        {
            MemoryMarshal.Cast<byte, ulong>(buffer.Span.Slice(at, Block))
                .Fill(Words[(offsetBytes + at) / Block]);
        }

        return default;
    }

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>>(Ranges(block => Words[block] != 0));

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>?>(
            Versions is null ? null : Ranges(block => Versions[block] > since.Sequence));

    public ValueTask DisposeAsync() => default;

    private List<ByteRange> Ranges(Func<int, bool> isChosen) => DataRanges.Union(
        Enumerable.Range(0, Words.Length).Where(isChosen)
            .Select(block => new ByteRange(block * Block, Block)), []);
}

/// <summary>
/// What replication promises: a disk with a volatile cache. tests/Simulation shows that it keeps that
/// promise, and that a replica's cut is the volume at its position.
/// </summary>
/// <param name="beforeRequest">
/// Lets other things happen, and throws if the writer has ended meanwhile.
/// </param>
internal sealed class SimulatedVolume(Random random, Action beforeRequest) : IRestoredVolume
{
    private const int MostBlocks = 6;

    private ulong[] _words = new ulong[3];
    private ulong[] _versions = new ulong[3];
    private ulong[] _flushed = new ulong[3];
    private ulong _sequence;

    public Contents Now => new([.. _words], [.. _versions], _sequence);

    public void Grow()
    {
        int blocks = Math.Min(MostBlocks, _words.Length + 1);
        Array.Resize(ref _words, blocks);
        Array.Resize(ref _versions, blocks);
        Array.Resize(ref _flushed, blocks);
    }

    public void WriteAnyBlock()
    {
        Put(random.Next(_words.Length), random.Next(5) == 0 ? 0 : _sequence + 1);
        _flushed = [.. _words];
    }

    /// <summary>
    /// A new epoch begins, after a power cut or not: it has each unflushed write, or lacks it.
    /// </summary>
    public void Recover() =>
        _flushed =
            [.. _words = [.. _words.Select((word, block) => random.Next(2) == 0 ? word : _flushed[block])]];

    public int BlockBytes => 4096;

    public async Task<bool> TryReadAsync(long offsetBytes, Memory<byte> buffer)
    {
        beforeRequest();
        bool isRead = random.Next(8) > 0;
        await (isRead ? Now.ReadAsync(offsetBytes, buffer, default) : default);
        return isRead;
    }

    public Task WriteAsync(long offsetBytes, Memory<byte> bytes) =>
        ChangeAsync(offsetBytes, bytes.Length, at => MemoryMarshal.Read<ulong>(bytes.Span[at..]));

    public Task ZeroAsync(long offsetBytes, int lengthBytes) => ChangeAsync(offsetBytes, lengthBytes, _ => 0);

    public Task FlushAsync()
    {
        beforeRequest();
        _flushed = [.. _words];
        return Task.CompletedTask;
    }

    private Task ChangeAsync(long offsetBytes, int lengthBytes, Func<int, ulong> wordAt)
    {
        for (int at = 0; at < lengthBytes; at += Contents.Block)
        {
            beforeRequest();
            Put((int)((offsetBytes + at) / Contents.Block), wordAt(at));
        }

        return Task.CompletedTask;
    }

    private void Put(int block, ulong word) => (_words[block], _versions[block]) = (word, ++_sequence);
}
