using Ublk.Replication.Changes;
using Ublk.Replication.State;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>Converts window operations to messages, and replies to the window's statuses.</summary>
internal static class StreamMessages
{
    /// <summary>An operation for a replica.</summary>
    /// <param name="committed">C.</param>
    public static Write WriteOf(in WindowOperation operation, Epoch epoch, ulong committed, View view) => new(
        epoch, new Sequence(operation.Sequence), MutationOf(operation.Operation), FlagsOf(operation),
        operation.OffsetBytes, (int)operation.LengthBytes, operation.Crc, new Sequence(committed), view);

    /// <summary>What an answer means to the window.</summary>
    public static ApplyStatus StatusOf(AnswerStatus status) => status switch
    {
        AnswerStatus.Ok => ApplyStatus.Applied,
        AnswerStatus.Missing => ApplyStatus.Stale,
        AnswerStatus.NoSpace => ApplyStatus.OutOfRoom,
        _ => ApplyStatus.Failed,
    };

    /// <summary>Asks a replica for blocks of a region.</summary>
    public static void AskBlocks(IPrimaryEffects effects, int place, in CopyRequest request, BlockSet wanted)
    {
        Span<byte> bitmap = stackalloc byte[BlockSet.Blocks / 8];
        wanted.Write(bitmap);
        effects.SendBytes(place, request, bitmap[..request.PayloadBytes]);
    }

    private static Mutation MutationOf(BlockOperation operation) => operation switch
    {
        BlockOperation.Write => Mutation.Write,
        BlockOperation.Discard => Mutation.Discard,
        _ => Mutation.WriteZeroes,
    };

    private static MutationFlags FlagsOf(in WindowOperation operation)
    {
        MutationFlags flags = (operation.Flags & BlockRequestFlags.ForceUnitAccess) != BlockRequestFlags.None
            ? MutationFlags.ForceUnitAccess : MutationFlags.None;
        bool keeps = operation.Operation == BlockOperation.WriteZeroes &&
            (operation.Flags & BlockRequestFlags.NoUnmap) != BlockRequestFlags.None;
        return keeps ? flags | MutationFlags.NoUnmap : flags;
    }

    /// <summary>Tells a replica what it lacks, ahead of the start that it joins with.</summary>
    public static void SendMissing(IPrimaryEffects effects, int place, Epoch epoch, MissingRun[] runs)
    {
        for (int at = 0, part = 0; at < runs.Length; at += MessageLimits.MaxClaimEntries, part++)
        {
            int count = Math.Min(MessageLimits.MaxClaimEntries, runs.Length - at);
            effects.Send(place, new ClaimEntries
            {
                Epoch = epoch, List = ClaimList.Missing, Part = part, HasMore = at + count < runs.Length,
                Missing = new MessageList<MissingRun>(runs.AsSpan(at, count)),
            });
        }
    }

    /// <summary>
    /// Tells a replica that some of its unverified blocks are right, unless there are none.
    /// </summary>
    public static void Agree(IPrimaryEffects effects, int place, Epoch epoch, int region, BlockSet blocks)
    {
        if (!blocks.IsEmpty)
        {
            effects.Send(place, new Agreed(epoch, region, blocks.Lower, blocks.Upper));
        }
    }
}
