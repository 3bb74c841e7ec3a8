using Ublk.Replication.Changes;
using Ublk.Uring;

namespace Ublk.Replication.Checksums;

/// <summary>What is done to an image with checksums.</summary>
internal enum ChecksumVerb : byte
{
    None,
    Read,
    /// <summary>A read that also ends the doubt about its checksums (<see cref="ChecksumDoubts"/>).</summary>
    Compare,
    Write,
    Zero,
    /// <summary>Marks a block as lost: only its checksum is known.</summary>
    Expect,
    /// <summary>Records the checksums that a comparison has seen.</summary>
    Agree,
    /// <summary>Makes checksums unknown, because a killed process was writing their blocks.</summary>
    Forget,
    /// <summary>The same for zeroing, which leaves blocks of zeros as they are.</summary>
    ForgetData,
}

/// <summary>What an operation on an image with checksums waits for.</summary>
internal enum ChecksumStage : byte
{
    /// <summary>Its pages of checksums, and their space in the file, so that it cannot fail later.</summary>
    Reserving,
    /// <summary>The bytes that it replaces in blocks which it changes in part.</summary>
    ReadingOld,
    Image,
    /// <summary>Its pages of checksums again, to verify or update them.</summary>
    Checking,
}

/// <summary>
/// An operation on an image with checksums. The blocks at its ends may be touched in part only: they are its
/// edges, 0 at the start and 1 at the end; one block alone is edge 0.
/// </summary>
internal struct ChecksumOperation
{
    private const int Block = BlockChecksum.BlockBytes;

    public ChecksumVerb Verb;
    public bool KeepsSpace;
    public ChecksumStage Stage;
    public bool IsChecked;
    public int Parts;
    public int Result;
    public int MainBytes;
    public int FirstEdgeBytes;
    public int LastEdgeBytes;
    public ulong Io;
    public ulong Place;
    public long Offset;
    public long Length;
    public long At;
    public long SizeBytes;
    public IoBuffer Bytes;
    public uint Expected;
    public BlockSet Agreed;
    public uint[]? Checksums;
    public Dictionary<long, uint>? Bad;

    public readonly bool IsRead => Verb is ChecksumVerb.Read or ChecksumVerb.Compare;

    public readonly bool IsZeroing => Verb is ChecksumVerb.Zero or ChecksumVerb.ForgetData;

    public readonly bool UsesImage => Verb < ChecksumVerb.Agree;

    public readonly bool IsChange => !IsRead && Verb != ChecksumVerb.Agree;

    public readonly long FirstBlock => Offset / Block;

    public readonly long EndBlock => (Offset + Length + Block - 1) / Block;

    // Which edge a block is: 0 at the start, 1 at the end, −1 if all of it is touched.
    public readonly int EdgeOf(long block)
    {
        bool isCut = Offset > block * Block ||
            Offset + Length < Math.Min((block + 1) * Block, SizeBytes);
        if (!isCut)
        {
            return -1;
        }

        return block == FirstBlock ? 0 : 1;
    }

    // The touched part of the block at an edge.
    public readonly bool TryEdge(int edge, out long start, out int length)
    {
        long block = edge == 0 ? FirstBlock : EndBlock - 1;
        start = Math.Max(Offset, block * Block);
        length = (int)(Math.Min(Offset + Length, (block + 1) * Block) - start);
        return IsChecked && EdgeOf(block) == edge;
    }

    // The range without the edges.
    public readonly (long OffsetBytes, int LengthBytes) Middle()
    {
        long start = TryEdge(0, out _, out int first) ? Offset + first : Offset;
        long end = Offset + Length;
        end -= TryEdge(1, out _, out int last) ? last : 0;
        return (start, (int)(end - start));
    }
}
