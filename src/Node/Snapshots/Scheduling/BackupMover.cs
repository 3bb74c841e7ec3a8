using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>
/// Gives a backup schedule whose node is lost or leaving to another node that can reach its repository. Only
/// the metadata leader runs it.
/// </summary>
internal sealed class BackupMover(ClusterAccess cluster)
{
    private static readonly TimeSpan s_retryPause = TimeSpan.FromMinutes(5);

    // When each schedule was last offered to the other nodes.
    private Dictionary<(string? Owner, BackupScheduleRecord Schedule), long?> _offered = [];

    /// <summary>Asks whether a node has what a schedule needs.</summary>
    public static Rpc<BackupProbe, bool> Probe { get; } =
        new("v1/backups/probe", SnapshotJson.Default.BackupProbe, SnapshotJson.Default.Boolean)
        {
            Limit = TimeSpan.FromMinutes(1),
        };

    public static async Task<bool> CanRunAsync(
        BackupProbe probe, BackupWorker work, CancellationToken ended) =>
        probe.Schedule is var schedule && ScheduleRules.ProblemOf(schedule) is null &&
        BackupTimetable.FindZone(schedule.TimeZone) is not null &&
        (probe.Backup is null || !probe.Backup.Contains("..", StringComparison.Ordinal)) &&
        ((string?[])[schedule.NamingKeyFile, schedule.Trial?.RestoreKeyFile, schedule.Trial?.CheckProgram])
            .All(path => path is null || File.Exists(path)) &&
        await work(new(BackupOrderKind.Probe, schedule) { Backup = probe.Backup }, _ => { }, ended)
            is { Problem: null };

    public async Task LookAsync(CancellationToken ending)
    {
        ClusterState state = cluster.Metadata.IsLeader ? cluster.Metadata.State : ClusterState.Empty;
        foreach (JobRecord job in state.Jobs.Where(one => one.BackupNode is { } id && IsGone(state.Node(id))))
        {
            var end =
                new EndJobStep(job.Id, 0, $"node {job.Subject} is lost or removed", (int)ExitCode.Failure);
            _ = await cluster.Metadata.ExecuteAsync(
                end with { AtMs = cluster.Time.GetUtcNow().ToUnixTimeMilliseconds() }, ending);
        }

        _offered = state.Volumes.Select(volume => ((string?)volume.Id, volume.BackupSchedule))
            .Concat(state.Schedules.Select(named => ((string?)null, named.Backups)))
            .Where(one => one.Item2 is { } schedule && !Stays(state.Node(schedule.Node)))
            .Select(one => (one.Item1, one.Item2!)).ToDictionary(key => key, _offered.GetValueOrDefault);
        foreach ((string? owner, BackupScheduleRecord schedule) in _offered
            .Where(one => one.Value is not { } at || cluster.Time.GetElapsedTime(at) > s_retryPause)
            .Select(one => one.Key).ToArray())
        {
            _offered[(owner, schedule)] = cluster.Time.GetTimestamp();
            if (await NextNodeAsync(state, schedule, ending) is { } next &&
                await cluster.Metadata.ExecuteAsync(new MoveBackups(owner, schedule, next.Id), ending)
                    is { Status: CommandStatus.Done })
            {
                string subject = schedule.Name ?? state.VolumeWithId(owner)!.Name;
                cluster.Tell(subject, EventKinds.BackupMoved,
                    $"node {next.Name} makes the backups of {(owner is null ? "schedule" : "volume")} " +
                    $"{subject} to {schedule.Repository} now, because node " +
                    $"{ScheduleRules.NodeNameOf(schedule, state)} is lost or leaving");
            }
        }
    }

    private bool IsGone(NodeRecord? one) =>
        one is not { IsMember: true, IsWitness: false } ||
        (one.Maintenance is null && cluster.Node.Control.IsLost(one.Id));

    private bool Stays(NodeRecord? one) => !IsGone(one) && one!.Standing != NodeStanding.Draining;

    private async Task<NodeRecord?> NextNodeAsync(
        ClusterState state, BackupScheduleRecord schedule, CancellationToken ending)
    {
        string? last = state.Volumes.SelectMany(volume => volume.ScheduledBackups(state))
            .Where(one => (one.Schedule.Name, one.Schedule.Node) == (schedule.Name, schedule.Node))
            .Select(one => one.LastGood).Where(good => good?.Repository == schedule.Repository)
            .MaxBy(good => good!.AtMs)?.Id;
        foreach (NodeRecord other in state.Nodes.Where(one => one.TakesData && Stays(one)))
        {
            try
            {
                if (await cluster.Node.Rpcs.AskAsync(other, Probe, new(schedule, last), ending))
                {
                    return other;
                }
            }
            catch (CommandException)
            {
                // The next node may answer.
            }
        }

        return null;
    }
}
