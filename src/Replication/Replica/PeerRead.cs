using Ublk.Replication.Changes;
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
    public BlockSet Wanted;
    public long RangeStart;
    public long RangeEnd;
    public IoBuffer Buffer;
    public IoBuffer Digests;
    public int Read;
    public int Hashed;

    /// <summary>Moves to the next run of requested blocks.</summary>
    /// <returns>Whether there are any.</returns>
    public bool TryNextRun()
    {
        BlockSet run = Wanted.FirstRun;
        Wanted = Wanted.Without(run);
        Offset = RangeStart + (long)run.First * BlockSet.BlockBytes;
        Length = (int)(Math.Min(RangeEnd, RangeStart + (long)run.End * BlockSet.BlockBytes) - Offset);
        return !run.IsEmpty;
    }
}
