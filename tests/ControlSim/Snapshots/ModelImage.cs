using System.Buffers.Binary;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;

namespace Ublk.ControlSim;

/// <summary>The stamps of a volume's blocks, whether they have rotted or not.</summary>
internal readonly record struct Contents(UInt128 Packed)
{
    private const int Bits = 128 / Block.Most;

    public static Contents Of(IEnumerable<long> stamps) => new(stamps.Index().Aggregate(
        UInt128.Zero, (packed, one) => packed | ((UInt128)checked((ushort)one.Item) << (Bits * one.Index))));

    public static Contents Of(IEnumerable<Block?> blocks) => Of(blocks.Select(block => block?.Stamp ?? 0));

    public override string ToString() => $"[{string.Join(' ', Enumerable.Range(0, Block.Most).Select(At))}]";

    private ushort At(int block) => (ushort)(Packed >> (Bits * block));
}

/// <summary>Blocks as the product sees them: a number, and then zeros.</summary>
internal static class BlockBytes
{
    public static long Value(this Block? block) =>
        block is { IsRotten: true } ? -block.Stamp : block?.Stamp ?? 0;

    public static byte[] Encode(IReadOnlyList<Block?> blocks)
    {
        byte[] bytes = new byte[blocks.Count * Block.Bytes];
        foreach ((int at, Block? block) in blocks.Index())
        {
            BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(at * Block.Bytes), block.Value());
        }

        return bytes;
    }

    public static Block?[] Decode(ReadOnlyMemory<byte> bytes) =>
    [
        .. Numbers(0, bytes.Length)
            .Select(at => BinaryPrimitives.ReadInt64LittleEndian(bytes.Span[(at * Block.Bytes)..]))
            .Select(value => value == 0 ? null : new Block(Math.Abs(value)) { IsRotten = value < 0 }),
    ];

    public static IEnumerable<int> Numbers(long offsetBytes, long lengthBytes) =>
        Enumerable.Range((int)(offsetBytes / Block.Bytes), (int)(lengthBytes / Block.Bytes));

    /// <summary>The space of a file's blocks that another does not share.</summary>
    public static long BytesBeyond(this Block?[] file, Block?[] other) =>
        Block.Bytes * file.Where((block, at) => block is not null && block != other[at]).Count();
}

/// <summary>
/// A cut of a replica, which may be saved beside it, and then kept as a copy of a snapshot.
/// </summary>
internal sealed record ModelImage(string Id, ModelReplica Replica)
{
    private readonly StreamPoint[] _written = [.. Replica.Written];
    private readonly ulong[] _epochs = [.. Replica.Epochs.TakeLast(Replica.Disk.Host.Cluster.EpochsKept)];

    public StreamPoint Point { get; } = Replica.Position;

    public long SizeBytes { get; } = Replica.SizeBytes;

    public Contents Contents { get; } = Contents.Of(Replica.Blocks);

    public Block?[] Blocks { get; set; } = [.. Replica.Blocks];

    /// <summary>What its checksums say; null if it has none.</summary>
    public long[]? Sums { get; set; }

    /// <summary>Null until it has a record.</summary>
    public KeptCopy? Kept { get; set; }

    public long KeptAtMs { get; set; }

    public ModelDisk Disk => Replica.Disk;

    public string Mark => $"{Replica.Name.Volume}{Point.Epoch:x16}{1:x16}{Point.Sequence:x16}";

    public string Digest => string.Join('.', Sums ?? []);

    public long DataBytes => Block.Bytes * Blocks.Count(block => block is not null);

    public bool IsSound => Enumerable.Range(0, Block.Most).All(IsSoundAt);

    public bool IsSoundAt(int block) => Sums is null || Sums[block] == Blocks[block].Value();

    /// <summary>A real image lists whole regions, so this one hides fewer mistakes.</summary>
    public List<ByteRange>? Ranges(string? since)
    {
        ChangeMark? mark = since is null ? null : SnapshotRules.Mark(since);

        // A slow replica may miss a short attachment, and then knows no mark of that epoch.
        bool wasAway = Kept is null && mark?.Epoch != _epochs[^1] && Id[^1] < '3';
        if (mark is { } known && (wasAway || !IsInPast(known)))
        {
            return null;
        }

        return DataRanges.Union(
            BlockBytes.Numbers(0, SizeBytes)
                .Where(at => mark is null ? Blocks[at] is not null : _written[at].Sequence > mark?.Sequence)
                .Select(at => new ByteRange(at * Block.Bytes, Block.Bytes)),
            []);
    }

    public override string ToString() => $"{Kept?.Record} {Contents} beside {Replica}";

    private bool IsInPast(ChangeMark mark) =>
        $"{mark.Volume}" == Replica.Name.Volume && mark.Sequence <= Point.Sequence &&
        _epochs.Contains(mark.Epoch) && !_epochs.Zip(_epochs.Skip(1)).Any(
            pair => pair.First >= mark.Epoch && pair.Second - pair.First >= EpochHistory.SkippedAtLoss / 2);
}
