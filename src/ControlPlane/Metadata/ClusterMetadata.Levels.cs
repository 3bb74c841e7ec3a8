using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.Wire.Ids;

namespace Ublk.ControlPlane.Metadata;

/// <content>
/// The version gate. No command is proposed before all nodes know its level, and no program takes part in
/// the log of a cluster that has used a level above its own.
/// </content>
internal sealed partial class ClusterMetadata
{
    private readonly ConcurrentDictionary<uint, bool> _shutOut = [];

    /// <summary>Asks the nodes what commands their programs know.</summary>
    public LevelQuery Levels { get; }

    /// <summary>Like <see cref="ExecuteAsync"/>, but only if this node leads.</summary>
    /// <param name="cancellationToken">Ends the wait; it may be carried out nevertheless.</param>
    /// <exception cref="MetadataException">Any kind; for example, this node is not the leader.</exception>
    public async Task<CommandAnswer> ExecuteHereAsync(
        ClusterCommand command, CancellationToken cancellationToken = default) =>
        await RefusalOfAsync(command, cancellationToken) ??
        await ProposeHereAsync(CommandLevels.Encode(command), cancellationToken);

    // The proposer checks, because the leader may be the older program.
    private async Task<CommandAnswer?> RefusalOfAsync(
        ClusterCommand command, CancellationToken cancellationToken) =>
        await Levels.ProblemOfAsync(CommandLevels.Of(command), cancellationToken) is { } problem
            ? Refusal($"nothing was changed: {problem}") with { Reason = Reasons.OldProgram } : null;

    private CommandAnswer Refusal(string problem) =>
        new() { Status = CommandStatus.Refused, Problem = problem, Revision = State.Revision };

    // Runs before a state of that level is shown, so no operator sees an ability used while this node's
    // directory would still admit an older program.
    private void Reach(int level)
    {
        try
        {
            _options.KeepLevel?.Invoke(level);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // Keep() tries again every second, and reports the failure.
        }

        if (level > ClusterRules.Level)
        {
            _ = _faulted.TrySetResult(
                new CommandException(ExitCode.BadImage, CommandLevels.TooOld("this node", level)));
        }
    }

    // An older program skips commands that it does not know. It can be a voter if it was downgraded while
    // it was stopped, and so never learned that the cluster had moved on.
    private async Task<bool> MayTakePartAsync(NodeId voter)
    {
        ClusterState state = State;
        if (state.Level == 0 || state.Node(voter.Value) is not { } node)
        {
            return state.Level == 0;
        }

        int? level = await Levels.AskAsync(
            NodePorts.Normalize(node.Address) ?? node.Address, CancellationToken.None);
        if (level < state.Level && _shutOut.TryAdd(node.Id, true))
        {
            ShutOut(_logger, node.Name, level.Value, state.Level);
        }

        return level >= state.Level;
    }

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "Node {Name} runs a program of level {Known}, but the cluster has used level {Used}; it " +
        "is kept out of the metadata until it is upgraded")]
    private static partial void ShutOut(ILogger log, string name, int known, int used);
}
