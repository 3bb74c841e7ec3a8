using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots;
using Ublk.Uring;

namespace Ublk.Node.Standbys;

/// <summary>Runs the rounds of all standbys, while this node leads the metadata.</summary>
internal sealed partial class StandbyLoop(
    ClusterOperations operations, SnapshotService snapshots, TimeProvider time)
{
    // A source's node takes 64 connections from one host. First copies take hours, so they count apart.
    private const int MostRounds = 3, MostFirstRounds = 2;

    private const int LongestRetrySeconds = 10;

    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(250);

    private readonly ClusterAccess _cluster = operations.Cluster;

    // The rounds by the standby's ID, each with the record with which it began.
    private readonly KeyedRunner<StandbyRecord> _rounds = new(time);

    /// <summary>Runs until it is cancelled.</summary>
    public async Task RunAsync(CancellationToken ending)
    {
        while (!ending.IsCancellationRequested)
        {
            ClusterState state = _cluster.Metadata.State;
            await LookAsync(state, ending);
            using var woken = new CancellationTokenSource(
                state.Standbys.Count > 0 || _rounds.All.Any() ? s_lookPause : Timeout.InfiniteTimeSpan, time);
            using var both = CancellationTokenSource.CreateLinkedTokenSource(woken.Token, ending);
            await ((Task)_cluster.Metadata.ChangedAsync(state.Revision, both.Token))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        }

        await _rounds.DrainAsync();
    }

    [LoggerMessage(Level = LogLevel.Error, Message = "a standby's round has met a defect of this program")]
    private static partial void Failed(ILogger log, Exception failure);

    // Whether an operator has changed or ended the standby since its round began.
    private static bool IsOutdated(StandbyRecord began, StandbyRecord? now) => now is null ||
        now.Policy != began.Policy || now.Access != began.Access || (now.IsSwitching && !began.IsSwitching) ||
        (began.IsSwitching && !now.IsSwitching && now.Trouble?.WhyNoSwitch == StandbyRules.CalledOff);

    private async Task LookAsync(ClusterState state, CancellationToken ending)
    {
        IReadOnlyList<StandbyRecord> standbys =
            _cluster.Metadata.IsLeader ? [.. state.Standbys.Where(one => !one.IsPausedIn(state))] : [];
        var current = standbys.ToDictionary(standby => standby.Id, StringComparer.Ordinal);

        // The end of an outdated round is not waited for: the versions keep it from harming its successor.
        await _rounds.DropAsync(round => IsOutdated(round.State, current.GetValueOrDefault(round.Key)));
        long nowMs = time.GetUtcNow().ToUnixTimeMilliseconds();
        foreach (StandbyRecord standby in standbys.Where(one => one.IsDue(state, nowMs) && IsRested(one))
            .OrderBy(one => _rounds.LastOf(one.Id)?.BeganAt).ToArray())
        {
            bool isFirst = standby.IsFirstCopy();
            if (standby.IsSwitching || (isFirst ? MostFirstRounds : MostRounds) >
                _rounds.Running.Count(other => other.State.IsFirstCopy() == isFirst))
            {
                _rounds.Start(standby.Id, standby, over => RoundAsync(standby, over), ending);
            }
        }
    }

    private bool IsRested(StandbyRecord standby) =>
        _rounds.LastOf(standby.Id) is not { } last || (!last.IsRunning &&
            time.GetElapsedTime(last.BeganAt).TotalSeconds >=
                (standby.IsSwitching ? 1 : Math.Min(standby.Policy.EverySeconds, LongestRetrySeconds)));

    private async Task RoundAsync(StandbyRecord standby, CancellationToken over)
    {
        StandbyRound? round = null;
        try
        {
            // A new leader's copy may lack the last change.
            if ((await _cluster.Metadata.ReadAsync(over)).StandbyOf(standby.Members[0].Volume)?.Version !=
                standby.Version)
            {
                return;
            }

            using var sites = new StandbySites(operations, snapshots, standby, time, over);
            round = new StandbyRound(standby, sites)
            {
                OnKept = () => Tell(standby, EventKinds.StandbyDiverged,
                    $"has writes that its source has lost; snapshot {standby.Point!.Name} keeps them"),
            };
            Task running = round.RunAsync();
            await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await sites.ReleaseAsync();
            await running;
            if (standby.Trouble?.Failure is not null && !standby.IsSwitching)
            {
                Tell(standby, EventKinds.StandbyResumed, "follows its source again");
            }
        }
        catch (Exception failure) when (!over.IsCancellationRequested && failure is not MetadataException)
        {
            if (ExitCodes.Of(failure) is null && ResourceShortage.Of(failure) is null)
            {
                Failed(_cluster.Log, failure);
            }

            await RecordAsync(standby, round?.Version ?? standby.Version, failure, over)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        catch (Exception)
        {
            // The next round, of this leader or another, begins with what the metadata says.
        }
    }

    // The new version also ends a pull that is still running.
    private async Task RecordAsync(
        StandbyRecord standby, ulong version, Exception failure, CancellationToken over)
    {
        var trouble = StandbyTrouble.Of(failure);
        string problem = trouble.Failure!;
        if (standby.IsSwitching && ExitCodes.Of(failure) == ExitCode.Busy)
        {
            // The next round shows whether more than the switch is refused.
            _ = await _cluster.ExecuteAsync(standby.GiveUpSwitch(problem) with { Version = version }, over);
            return;
        }

        if (version == standby.Version && !standby.IsSwitching && standby.Has(trouble))
        {
            return;
        }

        _ = await _cluster.ExecuteAsync(new ChangeStandby(standby.Id, version) { Trouble = trouble }, over);
        if (standby.Trouble?.Failure is null)
        {
            Tell(standby, EventKinds.StandbyFailed, $"cannot follow its source, and tries again: {problem}");
        }
    }

    private void Tell(StandbyRecord standby, EventKind kind, string text)
    {
        if (_cluster.Metadata.State.VolumeWithId(standby.Members[0].Volume) is { } volume)
        {
            _cluster.Tell(volume.Name, kind, $"standby {volume.Name} {text}");
        }
    }
}
