using System.Buffers.Binary;
using Ublk.Replication.Store;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Changes;

/// <summary>Some of the 256 blocks of a region.</summary>
/// <param name="Lower">Bit k stands for block k.</param>
/// <param name="Upper">Bit k stands for block 128 + k.</param>
internal readonly record struct BlockSet(UInt128 Lower, UInt128 Upper)
{
    public const int BlockBytes = MessageLimits.CopyBlockBytes;
    public const int Blocks = StoreFormat.RegionBytes / BlockBytes;

    private const int Half = Blocks / 2;

    public static BlockSet All => Below(Blocks);

    public bool IsEmpty => this == default;

    public int Count => (int)(UInt128.PopCount(Lower) + UInt128.PopCount(Upper));

    /// <summary>The first block; <see cref="Blocks"/> if there is none.</summary>
    public int First =>
        Lower != 0 ? (int)UInt128.TrailingZeroCount(Lower) : Half + (int)UInt128.TrailingZeroCount(Upper);

    /// <summary>The number after the last block; 0 if there is none.</summary>
    public int End => Upper != 0
        ? Blocks - (int)UInt128.LeadingZeroCount(Upper) : Half - (int)UInt128.LeadingZeroCount(Lower);

    /// <summary>The first run of consecutive blocks.</summary>
    public BlockSet FirstRun => Of(First, Of(First, Blocks).Without(this).First);

    /// <summary>The blocks from the first up to, but without, the end.</summary>
    public static BlockSet Of(int first, int end) => Below(end).Without(Below(first));

    public static BlockSet operator |(BlockSet one, BlockSet other) =>
        new(one.Lower | other.Lower, one.Upper | other.Upper);

    public static BlockSet operator &(BlockSet one, BlockSet other) =>
        new(one.Lower & other.Lower, one.Upper & other.Upper);

    /// <summary>Reads the bitmap of a <see cref="CopyRequest"/>.</summary>
    public static BlockSet Read(ReadOnlySpan<byte> bitmap)
    {
        Span<byte> all = stackalloc byte[Blocks / 8];
        all.Clear();
        bitmap.CopyTo(all);
        return new(
            BinaryPrimitives.ReadUInt128LittleEndian(all),
            BinaryPrimitives.ReadUInt128LittleEndian(all[(Half / 8)..]));
    }

    /// <summary>Writes that bitmap, for all blocks of a region.</summary>
    public void Write(Span<byte> bitmap)
    {
        BinaryPrimitives.WriteUInt128LittleEndian(bitmap, Lower);
        BinaryPrimitives.WriteUInt128LittleEndian(bitmap[(Half / 8)..], Upper);
    }

    public BlockSet Without(BlockSet other) => new(Lower & ~other.Lower, Upper & ~other.Upper);

    public BlockSet With(int block) => this | Of(block, block + 1);

    public bool Has(int block) => ((block < Half ? Lower : Upper) >> block % Half & 1) != 0;

    /// <summary>The first blocks, up to a number of them.</summary>
    public BlockSet Take(int count)
    {
        BlockSet taken = default;
        foreach ((int first, int end) in Runs())
        {
            taken |= Of(first, Math.Min(end, first + count - taken.Count));
        }

        return taken;
    }

    public RunEnumerator Runs() => new(this);

    private static BlockSet Below(int end) => new(Ones(end), Ones(end - Half));

    private static UInt128 Ones(int count) =>
        count <= 0 ? 0 : UInt128.MaxValue >> (Half - Math.Min(count, Half));

    /// <summary>The runs of consecutive blocks. A struct, because a table has millions of regions.</summary>
    public struct RunEnumerator(BlockSet blocks)
    {
        private BlockSet _left = blocks;

        public (int First, int End) Current { get; private set; }

        public readonly RunEnumerator GetEnumerator() => this;

        public bool MoveNext()
        {
            if (_left.IsEmpty)
            {
                return false;
            }

            BlockSet run = _left.FirstRun;
            (Current, _left) = ((run.First, run.End), _left.Without(run));
            return true;
        }
    }
}
