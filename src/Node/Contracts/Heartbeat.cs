namespace Ublk.Node.Contracts;

/// <summary>What a node says of itself, some times a second, to those who keep the metadata.</summary>
internal sealed record Heartbeat
{
    /// <summary>Its number.</summary>
    public required uint Node { get; init; }

    /// <summary>The life of its daemon.</summary>
    public required ulong Nonce { get; init; }

    /// <summary>Whether volumes can be ublk devices there.</summary>
    public required bool HasDevices { get; init; }

    /// <summary>
    /// Whether its daemon is between two lives, with its devices waiting: it is being stopped in order, or
    /// was started and does not serve yet.
    /// </summary>
    public required bool IsPausing { get; init; }

    /// <summary>Whom it has heard itself, where it is one of those who are told.</summary>
    public required IReadOnlyList<HeardNode> Heard { get; init; }

    /// <summary>The volumes that it has.</summary>
    public required IReadOnlyList<HeldVolume> Volumes { get; init; }
}

/// <summary>A node that was heard.</summary>
/// <param name="Node">Its number.</param>
/// <param name="AgeMs">Milliseconds since then.</param>
internal readonly record struct HeardNode(uint Node, long AgeMs);

/// <summary>A volume as the node says that has it.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="IsServed">Whether it is served.</param>
/// <param name="InSync">Places of the replicas that are in sync.</param>
internal sealed record HeldVolume(string Volume, bool IsServed, IReadOnlyList<int> InSync);
