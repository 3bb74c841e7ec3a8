using Ublk.Wire.Ids;

namespace Ublk.Wire.Messages;

/// <summary>
/// Asks which of some regions are holes, without reading them. Answered by <see cref="Holes"/>. A list
/// message.
/// </summary>
public readonly ref struct HolesRequest : IMessage<HolesRequest>
{
    /// <summary>The writer's epoch.</summary>
    public Epoch Epoch { get; init; }

    /// <summary>Repeated in the reply.</summary>
    public RequestId Id { get; init; }

    /// <summary>A source names no holes unless it has received this operation.</summary>
    public Sequence Position { get; init; }

    /// <summary>
    /// Whether the regions are missing at the replica and holes at a source. Those that are holes at the
    /// replica too then become whole.
    /// </summary>
    public bool IsOffer { get; init; }

    /// <summary>
    /// At most <see cref="MessageLimits.MaxHoleRegions"/> regions; in an offer, with the source's versions.
    /// </summary>
    public MessageList<VersionRun> Runs { get; init; }

    static MessageKind IMessage<HolesRequest>.Kind => MessageKind.HolesRequest;

    static int IMessage<HolesRequest>.FieldCount => 6;

    static int IMessage<HolesRequest>.MaxBytes => MessageLimits.MaxListMessageBytes;

    static HolesRequest IMessage<HolesRequest>.Decode(scoped ref FieldReader fields) => new()
    {
        Epoch = fields.Epoch(),
        Id = fields.Request(),
        Position = fields.Sequence(),
        IsOffer = fields.Boolean(),
        Runs = fields.List<VersionRun>(MessageLimits.MaxHoleRuns),
    };

    static void IMessage<HolesRequest>.Encode<TSink>(in HolesRequest message, ref TSink fields)
    {
        fields.Put(message.Epoch);
        fields.Put(message.Id);
        fields.Put(message.Position);
        fields.Boolean(message.IsOffer);
        fields.List(message.Runs, MessageLimits.MaxHoleRuns);
    }
}

/// <summary>Reply to a <see cref="HolesRequest"/>. A list message.</summary>
public readonly ref struct Holes : IMessage<Holes>
{
    /// <summary>From the request.</summary>
    public Epoch Epoch { get; init; }

    /// <summary>From the request.</summary>
    public RequestId Id { get; init; }

    /// <summary>
    /// Regions of the request that are whole and read as zeros, with their versions. A list of
    /// <see cref="MessageLimits.MaxHoleRuns"/> says nothing of later regions.
    /// </summary>
    public MessageList<VersionRun> Runs { get; init; }

    static MessageKind IMessage<Holes>.Kind => MessageKind.Holes;

    static int IMessage<Holes>.FieldCount => 4;

    static int IMessage<Holes>.MaxBytes => MessageLimits.MaxListMessageBytes;

    static Holes IMessage<Holes>.Decode(scoped ref FieldReader fields) => new()
    {
        Epoch = fields.Epoch(),
        Id = fields.Request(),
        Runs = fields.List<VersionRun>(MessageLimits.MaxHoleRuns),
    };

    static void IMessage<Holes>.Encode<TSink>(in Holes message, ref TSink fields)
    {
        fields.Put(message.Epoch);
        fields.Put(message.Id);
        fields.List(message.Runs, MessageLimits.MaxHoleRuns);
    }
}
