using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Contracts;

/// <summary>How far a voter's own log has come.</summary>
/// <param name="Revision">That of the last command which it has applied.</param>
/// <param name="HasLeader">Whether it leads, or hears the leader.</param>
internal sealed record LogProgress(ulong Revision, bool HasLeader)
{
    /// <summary>For how long the disk has been busy with its present sync; 0 if there is none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long SyncingMs { get; init; }

    /// <summary>Whether it hears the leader, but cannot call its log.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool CannotCallLeader { get; init; }
}

/// <summary>A running node that does not keep up with the metadata, as a voter has seen it.</summary>
/// <param name="LacksState">Whether it misses changes, so that it would not learn of new work.</param>
/// <param name="LacksLog">Whether it is a voter whose log does not follow the leader's.</param>
internal sealed record Laggard(uint Node, bool LacksState, bool LacksLog)
{
    /// <summary>Why such a voter does not count, with the remedy.</summary>
    public const string LogProblem =
        "its log does not follow the leader's. Check the disk of its data directory, its link, and that " +
        "all three of its ports are open";

    /// <summary>Why such a node gets no new work.</summary>
    public const string StateProblem = "does not keep up with the metadata";

    /// <summary>Follows the node's name.</summary>
    public string Describe() => LacksLog ? $"does not vote: {LogProblem}"
        : $"{StateProblem}, so it gets no volumes or replicas. Check its link and its load";
}
