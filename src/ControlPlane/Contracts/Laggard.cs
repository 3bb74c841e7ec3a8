namespace Ublk.ControlPlane.Contracts;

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
