namespace Ublk.Node.Snapshots;

/// <summary>A voting replica that might take a snapshot.</summary>
internal sealed record Candidate(uint Replica, string Node)
{
    /// <summary>Whether the volume's users are on its node.</summary>
    public bool IsOfHost { get; init; }

    /// <summary>What its node may still use for snapshots; null if the node does not answer.</summary>
    public long? RoomBytes { get; init; }

    /// <summary>Why its node has no room; null if it has, or does not say.</summary>
    public string? Shortage { get; init; }

    /// <summary>What a copy of its image would take.</summary>
    public long AllocatedBytes { get; init; }

    public bool HasLostFiles { get; init; }

    public bool IsInSync { get; init; }

    public bool IsDamaged { get; init; }

    /// <summary>When the newest of its snapshots was taken; null if it has none.</summary>
    public DateTimeOffset? NewestAt { get; init; }
}

/// <summary>The replicas that take a snapshot, or why none does.</summary>
/// <param name="Sources">The best first.</param>
/// <param name="Problem">What stands against each replica; empty if there is a source replica.</param>
/// <param name="MayPass">Whether a further replica only has to get in sync.</param>
internal sealed record SourceReplicaVerdict(IReadOnlyList<Candidate> Sources, string Problem, bool MayPass);

/// <summary>Chooses the replicas that take a snapshot.</summary>
/// <param name="Candidates">The voting replicas. Of equally good ones the first is chosen.</param>
internal sealed record SourceReplicaChoice(IReadOnlyList<Candidate> Candidates)
{
    /// <summary>The volume's name, for advice.</summary>
    public string Volume { get; init; } = "VOLUME";

    /// <summary>Whether the host's own replica may take a temporary cut, if no other can.</summary>
    public bool AllowsHost { get; init; }

    /// <summary>A node that must take it; null for any.</summary>
    public string? Node { get; init; }

    /// <summary>How many replicas take a snapshot that is kept; null for a temporary cut.</summary>
    public int? Copies { get; init; }

    private bool IsKept => Copies is not null;

    public SourceReplicaVerdict Decide()
    {
        Candidate[] asked = [.. Candidates.Where(one => Node is null || one.Node == Node)];
        if (asked.Length == 0)
        {
            return new([], $"node {Node} has no voting replica of it; use one of " +
                string.Join(", ", Candidates.Select(one => one.Node)), MayPass: false);
        }

        // Free room is not compared: two coordinators should choose alike, so that a name is given once.
        Candidate[] best = [.. Candidates.Where(one => ObstacleOf(one) is null)
            .OrderBy(one => !asked.Contains(one))
            .ThenBy(one => one.RoomBytes <= 0)
            .ThenBy(one => one.IsOfHost)
            .ThenBy(one => IsKept && one.RoomBytes < one.AllocatedBytes)
            .ThenByDescending(one => IsKept ? one.NewestAt : null)
            .Take(Copies ?? 1)];
        return best is [var first, ..] && asked.Contains(first)
            ? new(best, "", best.Length < Copies && Candidates.Any(IsOnlyBehind))
            : new([], string.Join("; ", asked.Select(one => $"the replica on {one.Node} {ObstacleOf(one)}")),
                asked.Any(IsOnlyBehind));
    }

    private bool IsOnlyBehind(Candidate one) =>
        !one.IsInSync && ObstacleOf(one with { IsInSync = true }) is null;

    private string? ObstacleOf(Candidate one) => one switch
    {
        { RoomBytes: null } => "does not answer",
        { HasLostFiles: true } => $"has lost its disk or its files (see 'qublk volume explain {Volume}')",
        { IsOfHost: true } when !AllowsHost && !IsKept =>
            "is on the volume's host, whose writes it would slow (allow that with --local)",
        { IsDamaged: true } => $"has damaged blocks (repair them with 'qublk volume scrub {Volume}')",
        { RoomBytes: <= 0 } when IsKept => // A temporary cut needs none until the volume is written.
            $"has no space ({one.Shortage ?? "its disk is nearly full, or snapshots are at their limit"})",
        { IsInSync: false } => "is not in sync",
        _ => null,
    };
}
