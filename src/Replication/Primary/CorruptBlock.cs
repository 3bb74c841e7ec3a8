using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>A block of a region that its source cannot read, with the checksum of what was written.</summary>
internal readonly record struct CorruptBlock(int Block, uint Checksum)
{
    /// <summary>The piece that marks it as lost.</summary>
    public CopyChunk MarkerAt(long offsetBytes, long regionEndBytes, ulong issued) => new(
        default, default, AnswerStatus.Ok, offsetBytes,
        (int)Math.Min(MessageLimits.CopyBlockBytes, regionEndBytes - offsetBytes), new Sequence(issued),
        Checksum, CopyFlags.ChecksumOnly);
}
