using Ublk.Wire.Ids;

namespace Ublk.Wire.Messages;

/// <summary>
/// Comes just before <see cref="Digests"/> if some of their blocks have no checksum that vouches for them.
/// </summary>
/// <param name="Id">That of the request.</param>
/// <param name="Lower">Bit k stands for block k of 4 KiB in the region in which the range begins.</param>
/// <param name="Upper">Bit k stands for block 128 + k.</param>
public readonly record struct Unverified(Epoch Epoch, RequestId Id, UInt128 Lower, UInt128 Upper)
    : IMessage<Unverified>
{
    static MessageKind IMessage<Unverified>.Kind => MessageKind.Unverified;

    static int IMessage<Unverified>.FieldCount => 5;

    static Unverified IMessage<Unverified>.Decode(scoped ref FieldReader fields) =>
        new(fields.Epoch(), fields.Request(), fields.Bits128(), fields.Bits128());

    static void IMessage<Unverified>.Encode<TSink>(in Unverified message, ref TSink fields)
    {
        fields.Put(message.Epoch);
        fields.Put(message.Id);
        fields.Bits128(message.Lower);
        fields.Bits128(message.Upper);
    }
}

/// <summary>
/// Tells a replica that its <see cref="Unverified"/> blocks are right, so that it records their checksums.
/// There is no reply.
/// </summary>
/// <param name="Lower">Bit k stands for block k of 4 KiB.</param>
/// <param name="Upper">Bit k stands for block 128 + k.</param>
public readonly record struct Agreed(Epoch Epoch, long Region, UInt128 Lower, UInt128 Upper)
    : IMessage<Agreed>
{
    static MessageKind IMessage<Agreed>.Kind => MessageKind.Agreed;

    static int IMessage<Agreed>.FieldCount => 5;

    static Agreed IMessage<Agreed>.Decode(scoped ref FieldReader fields) =>
        new(fields.Epoch(), fields.Int64(MessageLimits.MaxRegions), fields.Bits128(), fields.Bits128());

    static void IMessage<Agreed>.Encode<TSink>(in Agreed message, ref TSink fields)
    {
        fields.Put(message.Epoch);
        fields.Int64(message.Region, MessageLimits.MaxRegions);
        fields.Bits128(message.Lower);
        fields.Bits128(message.Upper);
    }
}

/// <summary>A replica asks the writer to repair a region in which it has found a corrupt block.</summary>
public readonly record struct Damaged(Epoch Epoch, long Region) : IMessage<Damaged>
{
    static MessageKind IMessage<Damaged>.Kind => MessageKind.Damaged;

    static int IMessage<Damaged>.FieldCount => 3;

    static Damaged IMessage<Damaged>.Decode(scoped ref FieldReader fields) =>
        new(fields.Epoch(), fields.Int64(MessageLimits.MaxRegions));

    static void IMessage<Damaged>.Encode<TSink>(in Damaged message, ref TSink fields)
    {
        fields.Put(message.Epoch);
        fields.Int64(message.Region, MessageLimits.MaxRegions);
    }
}
