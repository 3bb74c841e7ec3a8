using Ublk.Replication.Snapshots;
using Ublk.Wire.Ids;

namespace Ublk.Tests.Unit.Backups;

/// <summary>A volume in memory that keeps a version for each region, as a replica does.</summary>
internal sealed class ChangingVolume(int sizeBytes) : IFrozenImage
{
    public const int Mebibyte = 1 << 20;
    private const int Block = 512;

    private readonly Dictionary<int, ulong> _versions = [];
    private readonly SortedSet<int> _written = [];
    private ulong _sequence = 1;

    public byte[] Bytes { get; private set; } = new byte[sizeBytes];

    public uint Id { get; init; } = 7;

    /// <summary>The size of those regions.</summary>
    public int RegionBytes { get; init; } = Mebibyte;

    /// <summary>Another number makes all earlier marks unknown, as an import does.</summary>
    public ulong History { get; set; } = 1;

    /// <summary>Is awaited before each read, with its offset.</summary>
    public Func<long, Task> BeforeRead { get; set; } = _ => Task.CompletedTask;

    public long SizeBytes => Bytes.Length;

    public int BlockBytes => Block;

    public ChangeMark Mark => new(new VolumeId(Id), 1, History, _sequence);

    /// <summary>Writes bytes that follow from a seed; zeros for the seed 0.</summary>
    public ChangingVolume Write(int offsetBytes, int lengthBytes, int seed)
    {
        Discard(offsetBytes, lengthBytes);
        _written.UnionWith(Enumerable.Range(offsetBytes / Block, lengthBytes / Block));
        if (seed != 0)
        {
            new Random(seed).NextBytes(Bytes.AsSpan(offsetBytes, lengthBytes));
        }

        return this;
    }

    public void Discard(int offsetBytes, int lengthBytes)
    {
        _sequence++;
        Bytes.AsSpan(offsetBytes, lengthBytes).Clear();
        _written.ExceptWith(Enumerable.Range(offsetBytes / Block, lengthBytes / Block));
        for (int region = offsetBytes / RegionBytes; region * RegionBytes < offsetBytes + lengthBytes;
            region++)
        {
            _versions[region] = _sequence;
        }
    }

    public void Grow(int byBytes) => Bytes = [.. Bytes, .. new byte[byBytes]];

    public async ValueTask ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken ended)
    {
        await BeforeRead(offsetBytes).WaitAsync(ended);
        Bytes.AsMemory((int)offsetBytes, buffer.Length).CopyTo(buffer);
    }

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken ended) =>
        Task.FromResult<IReadOnlyList<ByteRange>>(RangesOf(_written, Block));

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(ChangeMark since, CancellationToken ended) =>
        Task.FromResult<IReadOnlyList<ByteRange>?>(since.First != History ? null : RangesOf(
            _versions.Keys.Where(region => _versions[region] > since.Sequence).Order(), RegionBytes));

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private List<ByteRange> RangesOf(IEnumerable<int> units, int unitBytes)
    {
        List<ByteRange> ranges = [];
        foreach (long start in units.Select(unit => (long)unit * unitBytes))
        {
            ByteRange.Append(ranges, new ByteRange(start, Math.Min(unitBytes, SizeBytes - start)));
        }

        return ranges;
    }
}
