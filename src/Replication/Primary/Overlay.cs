using Ublk.Replication.State;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>A part of an operation that is beyond the claim of a region's source.</summary>
/// <param name="Source">A replica that has applied it.</param>
/// <param name="Holders">
/// All replicas that have applied it. They may have applied later operations over it, but none without it.
/// </param>
/// <param name="OffsetBytes">Start of the part.</param>
/// <param name="LengthBytes">Length, at most 1 MiB.</param>
internal readonly record struct Overlay(
    int Source, ReplicaMask Holders, ulong Sequence, long OffsetBytes, int LengthBytes)
{
    /// <summary>The piece with which its bytes are sent on.</summary>
    public CopyChunk ChunkOf(in ReadReply reply) => new(
        reply.Epoch, default, AnswerStatus.Ok, OffsetBytes, LengthBytes, default, reply.Crc32C,
        CopyFlags.None);
}
