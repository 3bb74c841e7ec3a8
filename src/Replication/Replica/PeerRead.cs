using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>A read for a peer: of data, of digests, or of one of several runs of blocks.</summary>
internal struct PeerRead
{
    public int Session;
    public MessageKind Kind;
    public Epoch Epoch;
    public RequestId Id;
    public long Offset;
    public int Length;
    public int Unit;
    public bool IsRepair;
    public ulong Position;
    public ulong Needed;
    public ulong[]? Wanted;
    public long RangeStart;
    public long RangeEnd;
    public IoBuffer Buffer;
    public IoBuffer Digests;
    public int Read;
    public int Hashed;

    /// <summary>The end of the current run of blocks, relative to the requested range.</summary>
    public readonly long RunEnd => Offset + Length - RangeStart;

    /// <summary>Moves to the next run of requested blocks.</summary>
    /// <param name="from">The offset in the range to search from.</param>
    /// <returns>Whether there are any.</returns>
    public bool TryNextRun(long from)
    {
        const int Block = MessageLimits.CopyBlockBytes;
        int blocks = (int)((RangeEnd - RangeStart + Block - 1) / Block);
        int first = (int)((from + Block - 1) / Block);
        while (first < blocks && !BlockBits.Has(Wanted!, first))
        {
            first++;
        }

        int end = first;
        while (end < blocks && BlockBits.Has(Wanted!, end))
        {
            end++;
        }

        Offset = RangeStart + (long)first * Block;
        Length = (int)(Math.Min(RangeEnd, RangeStart + (long)end * Block) - Offset);
        return end > first;
    }
}
