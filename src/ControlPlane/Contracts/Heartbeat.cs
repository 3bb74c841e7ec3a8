namespace Ublk.ControlPlane.Contracts;

/// <summary>The status that a node sends to the metadata voters several times a second.</summary>
internal sealed record Heartbeat
{
    /// <summary>Its number.</summary>
    public required uint Node { get; init; }

    /// <summary>Identifies this run of its daemon.</summary>
    public required ulong Nonce { get; init; }

    /// <summary>Whether the node can create ublk devices.</summary>
    public required bool HasDevices { get; init; }

    /// <summary>
    /// Whether its daemon is restarting while its devices wait: it is shutting down cleanly, or has started
    /// and does not serve yet.
    /// </summary>
    public required bool IsPausing { get; init; }

    /// <summary>The command level of its program; 0 from an older release.</summary>
    public int Level { get; init; }

    /// <summary>The names of its disks that do not work; null for none.</summary>
    public IReadOnlyList<string>? BadDisks { get; init; }

    /// <summary>The nodes it has received heartbeats from, if it is a voter.</summary>
    public required IReadOnlyList<HeardNode> Heard { get; init; }

    /// <summary>The volumes attached to it.</summary>
    public required IReadOnlyList<HeldVolume> Volumes { get; init; }
}

/// <summary>A node whose heartbeat was received.</summary>
/// <param name="Node">Its number.</param>
/// <param name="AgeMs">Milliseconds since then.</param>
internal readonly record struct HeardNode(uint Node, long AgeMs);

/// <summary>A volume as reported by the node it is attached to.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="IsServed">Whether it is served.</param>
/// <param name="InSync">Places of the replicas that are in sync.</param>
internal sealed record HeldVolume(string Volume, bool IsServed, IReadOnlyList<int> InSync);
