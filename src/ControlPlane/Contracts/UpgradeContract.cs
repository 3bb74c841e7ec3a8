namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to begin a node's maintenance.</summary>
/// <param name="IsForced">Begin it even if the node's absence would stop a volume or the metadata.</param>
internal sealed record MaintenanceRequest(bool IsForced = false);

/// <summary>The plan for restarting all nodes, one at a time.</summary>
/// <param name="IsSafe">Whether the next restart is safe now.</param>
/// <param name="Next">The first node that runs an older program than another; else the first node.</param>
/// <param name="Level">The cluster's level. No node can go below it.</param>
/// <param name="Restarts">All nodes, in the order in which to restart them.</param>
/// <param name="Abilities">What the cluster can do, and cannot do yet.</param>
internal sealed record UpgradeView(
    bool IsSafe, string Next, int Level, IReadOnlyList<RestartView> Restarts,
    IReadOnlyList<AbilityView> Abilities);

/// <summary>The restart of one node's daemon, if it happened now.</summary>
internal sealed record RestartView
{
    /// <summary>The node's name.</summary>
    public required string Node { get; init; }

    /// <summary>Its part in the metadata: non-voter, follower or leader.</summary>
    public required string Role { get; init; }

    /// <summary>Version of its program; absent while it does not answer.</summary>
    public string? Version { get; init; }

    /// <summary>The level of its program; absent if that is unknown.</summary>
    public int? Level { get; init; }

    /// <summary>Whether another node runs a newer program.</summary>
    public required bool IsBehind { get; init; }

    /// <summary>Whether the restart is safe now.</summary>
    public required bool IsSafe { get; init; }

    /// <summary>Why it is not safe; empty if it is.</summary>
    public required IReadOnlyList<Obstacle> Obstacles { get; init; }

    /// <summary>What it does to attached volumes and to the metadata, human-readable.</summary>
    public required IReadOnlyList<string> Effects { get; init; }
}

/// <summary>A reason not to stop a node now.</summary>
/// <param name="Code">
/// Its kind: node-down, outdated, no-leader, job, drill, majority, quorum, migration, not-served, change or
/// resync. Later releases may add kinds.
/// </param>
/// <param name="Text">What would happen, human-readable.</param>
/// <param name="Command">The command that shows more.</param>
internal sealed record Obstacle(string Code, string Text, string Command);

/// <summary>Something that the cluster can do when all nodes support it.</summary>
/// <param name="Name">Its name.</param>
/// <param name="Level">The level that brings it.</param>
/// <param name="Description">What an operator can do with it.</param>
/// <param name="IsAvailable">Whether the cluster can use it now.</param>
/// <param name="HeldBackBy">The nodes to upgrade or start first; empty if it is available.</param>
internal sealed record AbilityView(
    string Name, int Level, string Description, bool IsAvailable, IReadOnlyList<string> HeldBackBy);
