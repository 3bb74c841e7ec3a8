using Ublk.Wire.Ids;

namespace Ublk.Wire.Messages;

/// <summary>
/// Asks which blocks of a region may have changed. Answered by <see cref="ChangedBlocks"/>.
/// </summary>
/// <param name="Since">
/// Later changes are listed. With None, a replica that misses the region chooses the last position at which
/// it had the volume's bytes.
/// </param>
/// <param name="Position">The replica lists all blocks unless it has received this operation.</param>
public readonly record struct ChangesRequest(
    Epoch Epoch, RequestId Id, long Region, Sequence Since, Sequence Position) : IMessage<ChangesRequest>
{
    static MessageKind IMessage<ChangesRequest>.Kind => MessageKind.ChangesRequest;

    static int IMessage<ChangesRequest>.FieldCount => 6;

    static ChangesRequest IMessage<ChangesRequest>.Decode(scoped ref FieldReader fields) => new(
        fields.Epoch(), fields.Request(), fields.Int64(MessageLimits.MaxRegions), fields.Sequence(),
        fields.Sequence());

    static void IMessage<ChangesRequest>.Encode<TSink>(in ChangesRequest message, ref TSink fields)
    {
        fields.Put(message.Epoch);
        fields.Put(message.Id);
        fields.Int64(message.Region, MessageLimits.MaxRegions);
        fields.Put(message.Since);
        fields.Put(message.Position);
    }
}

/// <summary>
/// Reply to a <see cref="ChangesRequest"/>. The writer sends one just before <see cref="RegionDone"/>, so
/// that the replica knows which blocks have changed in its absence.
/// </summary>
/// <param name="Since">No other block has changed after this position.</param>
/// <param name="Lower">Bit k stands for block k of 4 KiB.</param>
/// <param name="Upper">Bit k stands for block 128 + k.</param>
public readonly record struct ChangedBlocks(
    Epoch Epoch, RequestId Id, long Region, Sequence Since, UInt128 Lower, UInt128 Upper)
    : IMessage<ChangedBlocks>
{
    static MessageKind IMessage<ChangedBlocks>.Kind => MessageKind.ChangedBlocks;

    static int IMessage<ChangedBlocks>.FieldCount => 7;

    static ChangedBlocks IMessage<ChangedBlocks>.Decode(scoped ref FieldReader fields) => new(
        fields.Epoch(), fields.Request(), fields.Int64(MessageLimits.MaxRegions), fields.Sequence(),
        fields.Bits128(), fields.Bits128());

    static void IMessage<ChangedBlocks>.Encode<TSink>(in ChangedBlocks message, ref TSink fields)
    {
        fields.Put(message.Epoch);
        fields.Put(message.Id);
        fields.Int64(message.Region, MessageLimits.MaxRegions);
        fields.Put(message.Since);
        fields.Bits128(message.Lower);
        fields.Bits128(message.Upper);
    }
}
