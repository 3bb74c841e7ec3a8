using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <content>Keeps programs that are too old for each other from running in one cluster.</content>
internal sealed partial class ClusterMetadata
{
    private readonly LevelGate _gate;

    // Before this node takes part in anything, so that the previous release can be installed instead.
    private async Task RequireNoOutdatedAsync(CancellationToken cancellationToken)
    {
        if (await _gate.FindOutdatedAsync(cancellationToken) is { } outdated)
        {
            throw new CommandException(ExitCode.BadImage, outdated);
        }
    }

    private async Task<int?> AskLevelAsync(string address, CancellationToken cancellationToken) =>
        address == Address ? ClusterRules.Level : (await LookAsync(address, cancellationToken))?.Level;

    // Runs before a state of that level is shown, so no operator sees the level while this node's directory
    // would still admit an older program.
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
}
