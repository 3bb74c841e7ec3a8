using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Every command passes this gate at the node that proposes it, because the leader may run the previous
/// release. It lets nothing into the log that a member could not follow. Any thread.
/// </summary>
/// <param name="book">Has the levels that the nodes have announced; null for none, in tests.</param>
/// <param name="askLevel">Asks a node, by its first address; null if it does not answer.</param>
internal sealed class LevelGate(
    IClusterMetadata metadata, AddressBook? book, Func<string, CancellationToken, Task<int?>> askLevel)
{
    /// <summary>Raises a cluster to the previous release's level, and changes nothing else.</summary>
    public static ClusterCommand RaiseToPrevious { get; } = new PauseVolumes([]);

    /// <summary>Proposes a command in the form for the cluster's level, or refuses it.</summary>
    public async Task<CommandAnswer> PassAsync(
        ClusterCommand command, Func<ClusterCommand, Task<CommandAnswer>> propose,
        CancellationToken cancellationToken)
    {
        // Below its own level, release 0.5 raises the cluster's level by a table that this one does not have.
        // So that both compute the same state, that is ended first.
        if (metadata.State.Level < ClusterRules.PreviousLevel && command is not MakeCluster)
        {
            CommandAnswer raised = await FindOutdatedAsync(cancellationToken) is { } outdated
                ? Refusal(metadata.State, outdated)
                : await propose(CommandLevels.At(0, RaiseToPrevious));
            if (raised.Status != CommandStatus.Done || ReferenceEquals(command, RaiseToPrevious))
            {
                return raised;
            }
        }

        ClusterState state = metadata.State;
        command = CommandLevels.At(state.Level, command);
        return RefusalOf(state, command) ?? await propose(command);
    }

    /// <summary>
    /// Refuses a command that the previous release does not know, unless the cluster has left that behind.
    /// </summary>
    public static CommandAnswer? RefusalOf(ClusterState state, ClusterCommand command) =>
        CommandLevels.IsNew(command) && command.Level < ClusterRules.Level
            ? Refusal(state, "this needs all nodes to be upgraded and running; see 'qublk upgrade plan'")
            : null;

    /// <summary>
    /// The message for a running member whose program is too old for this one; null if there is none. A
    /// member that is down does not count: it stops by itself when it learns of the cluster's level.
    /// </summary>
    public async Task<string?> FindOutdatedAsync(CancellationToken cancellationToken)
    {
        ClusterState state = metadata.State;
        if (state.Level >= ClusterRules.PreviousLevel)
        {
            return null;
        }

        NodeRecord[] doubted =
        [
            .. state.Nodes.Where(
                node => node.IsMember && (book?.Of(node).Level ?? 0) < ClusterRules.PreviousLevel),
        ];
        int?[] levels = await Task.WhenAll(
            doubted.Select(node => askLevel(VoterPlan.AddressOf(node), cancellationToken)));
        int outdated = Array.FindIndex(levels, level => level < ClusterRules.PreviousLevel);
        return outdated < 0 ? null : CommandLevels.Outdated(doubted[outdated].Name);
    }

    private static CommandAnswer Refusal(ClusterState state, string problem) => new()
    {
        Status = CommandStatus.Refused, Problem = $"nothing was changed: {problem}",
        Revision = state.Revision, Reason = Reasons.OldProgram,
    };
}
