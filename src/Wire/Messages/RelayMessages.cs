using Ublk.Wire.Ids;

namespace Ublk.Wire.Messages;

/// <summary>
/// Names a replica that is to get the payload of the <see cref="Write"/> that follows. A replica that has
/// both messages from the writer passes them on to that one.
/// </summary>
public readonly record struct Relay(Epoch Epoch, VolumeId Volume, ReplicaId Replica) : IMessage<Relay>
{
    static MessageKind IMessage<Relay>.Kind => MessageKind.Relay;

    static int IMessage<Relay>.FieldCount => 4;

    static Relay IMessage<Relay>.Decode(scoped ref FieldReader fields) =>
        new(fields.Epoch(), new VolumeId(fields.Bits128()), fields.Replica());

    static void IMessage<Relay>.Encode<TSink>(in Relay message, ref TSink fields)
    {
        fields.Put(message.Epoch);
        fields.Put(message.Volume);
        fields.Put(message.Replica);
    }
}

/// <summary>
/// From a replica: a peer has passed it the payload of an operation. It keeps the payload until the writer
/// sends that operation or a later one.
/// </summary>
/// <param name="Sequence">None if it has not kept the payload.</param>
public readonly record struct Relayed(Epoch Epoch, Sequence Sequence) : IMessage<Relayed>
{
    static MessageKind IMessage<Relayed>.Kind => MessageKind.Relayed;

    static int IMessage<Relayed>.FieldCount => 3;

    static Relayed IMessage<Relayed>.Decode(scoped ref FieldReader fields) =>
        new(fields.Epoch(), fields.Sequence());

    static void IMessage<Relayed>.Encode<TSink>(in Relayed message, ref TSink fields)
    {
        fields.Put(message.Epoch);
        fields.Put(message.Sequence);
    }
}

/// <summary>A write without its payload, for a replica that has sent <see cref="Relayed"/>.</summary>
/// <param name="Write">Its operation is <see cref="Mutation.Write"/>.</param>
public readonly record struct WriteHead(Write Write) : IMessage<WriteHead>
{
    private bool IsConsistent => Write.Operation == Mutation.Write && Write.IsConsistent;

    static MessageKind IMessage<WriteHead>.Kind => MessageKind.WriteHead;

    static int IMessage<WriteHead>.FieldCount => 10;

    static WriteHead IMessage<WriteHead>.Decode(scoped ref FieldReader fields)
    {
        var message = new WriteHead(Write.DecodeHead(ref fields));
        fields.Require(message.IsConsistent);
        return message;
    }

    static void IMessage<WriteHead>.Encode<TSink>(in WriteHead message, ref TSink fields)
    {
        FieldWriter.Require(message.IsConsistent);
        Write.EncodeHead(message.Write, ref fields);
    }
}
