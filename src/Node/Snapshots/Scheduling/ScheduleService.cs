using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>Keeps schedules and the results of backups in the metadata, behind the version gate.</summary>
internal sealed class ScheduleService(ClusterAccess cluster, JobRegistry jobs, TimeProvider time)
{
    private long NowMs => time.GetUtcNow().ToUnixTimeMilliseconds();

    public void Map(AdminRoutes routes)
    {
        routes.Map(SnapshotApi.ScheduleSnapshots,
            (call, request) => ScheduleSnapshotsAsync(call.Volume, request, call.Ended));
        routes.Map(
            SnapshotApi.UnscheduleSnapshots, call => ScheduleSnapshotsAsync(call.Volume, null, call.Ended));
        routes.Map(SnapshotApi.ScheduleBackups,
            (call, request) => ScheduleBackupsAsync(call.Volume, request, call.Ended));
        routes.Map(
            SnapshotApi.UnscheduleBackups, call => ScheduleBackupsAsync(call.Volume, null, call.Ended));
        routes.Map(
            SnapshotApi.RecordBackup, (call, request) => RecordBackupAsync(call.Volume, request, call.Ended));
        routes.Map(SnapshotApi.RunBackupSchedule, (call, request) => RunAsync(request, call.Ended));
        routes.Map(SnapshotApi.Schedules, async call =>
        {
            (ClusterState state, _) = await cluster.NewestAsync(call.Ended);
            return (IReadOnlyList<NamedSchedule>)[.. state.Schedules.Select(one => ViewOf(one, state))];
        });
        routes.Map(SnapshotApi.SetSnapshotSchedule, SetAsync);
        routes.Map(SnapshotApi.SetBackupSchedule, SetAsync);
        routes.Map(SnapshotApi.DeleteSnapshotSchedule, call => DeleteAsync(call, isOfBackups: false));
        routes.Map(SnapshotApi.DeleteBackupSchedule, call => DeleteAsync(call, isOfBackups: true));
    }

    public async Task<VolumeView> ScheduleSnapshotsAsync(
        string volume, SnapshotScheduleSettings? schedule, CancellationToken cancellationToken)
    {
        SnapshotScheduleRecord? wanted = schedule is null ? null : SnapshotRules.RecordOf(schedule);
        if (wanted is not null)
        {
            await RequireFitAsync([volume], cancellationToken);
        }

        return await ChangeAsync(
            volume,
            record => record.SnapshotSchedule == wanted ? null : new ScheduleSnapshots(volume, wanted),
            cancellationToken);
    }

    public Task<VolumeView> ScheduleBackupsAsync(
        string volume, BackupScheduleSettings? schedule, CancellationToken cancellationToken)
    {
        BackupScheduleRecord? wanted = schedule is null ? null : RecordOf(schedule);
        return ChangeAsync(
            volume,
            record => ScheduleRules.IsSettled(record, wanted) ? null : new ScheduleBackups(volume, wanted),
            cancellationToken);
    }

    public Task<VolumeView> RecordBackupAsync(
        string volume, BackupOutcome result, CancellationToken cancellationToken) =>
        ChangeAsync(volume, record => CommandOf(record, result, NowMs), cancellationToken);

    /// <summary>The command that records a client's result; null if there is nothing to record.</summary>
    public static RecordBackup? CommandOf(VolumeRecord volume, BackupOutcome result, long nowMs)
    {
        // A client's clock that is ahead must not hide that backups are overdue.
        var made = new BackupResultRecord(
            Math.Min(result.At?.ToUnixTimeMilliseconds() ?? nowMs, nowMs), result.Repository)
        {
            Id = result.Backup, Problem = result.Problem, DataBytes = result.DataBytes,
        };
        BackupWork work = result switch
        {
            { IsCheck: true } => BackupWork.Check,
            { IsTrial: true } => BackupWork.Trial,
            _ => BackupWork.Backup,
        };

        // The backup of an old snapshot does not make the last good backup older.
        if (work == BackupWork.Backup && made.Problem is null &&
            volume.Backups?.LastGood is { } good && good.AtMs > made.AtMs && good.AtMs <= nowMs)
        {
            return null;
        }

        // A backup that is lost stays so when the next one fails.
        if (work == BackupWork.Backup && made is { Problem: not null, Id: null })
        {
            made = made with
            {
                Id = (volume.NamedBackups?.Values ?? []).Append(volume.Backups)
                    .Select(history => history?.LostIn(made.Repository)).FirstOrDefault(id => id is not null),
            };
        }

        return new(volume.Name, volume.Id, work, made);
    }

    private static NamedSchedule ViewOf(ScheduleRecord schedule, ClusterState state) =>
        ScheduleViews.ViewOf(schedule, state) with
        {
            Matches = [.. state.Volumes.Where(schedule.AppliesTo).Select(volume => volume.Name)],
        };

    private static CommandException NoOwnSchedule(VolumeRecord volume, ClusterState state) => new(
        ExitCode.NotFound, $"volume {volume.Name} has no backup schedule of its own",
        volume.ScheduledBackups(state) is [var named, ..]
            ? $"to run its named one: qublk backup schedule run --name {named.Schedule.Name}"
            : "see 'qublk backup schedule set --help'");

    private async Task<JobView> RunAsync(BackupRunRequest request, CancellationToken ended)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(ended);
        VolumeRecord? owner = request.Volume is { } volume ? ClusterAccess.VolumeIn(state, volume) : null;
        BackupScheduleRecord schedule = owner is not null
            ? owner.BackupSchedule ?? throw NoOwnSchedule(owner, state)
            : state.Schedules.FirstOrDefault(one => one.Is(request.Schedule!, isOfBackups: true))?.Backups ??
                throw new CommandException(ExitCode.NotFound, ScheduleRules.Unknown(request.Schedule!, true));
        string what = owner is null ? $"schedule {schedule.Name}" : $"volume {owner.Name}";
        var step = new JobStep(JobStepKind.Backup, "")
        {
            Node = schedule.Node, Schedule = schedule.Name, ScheduleOwner = owner?.Id,
        };
        return await jobs.BeginAsync(
            JobRecord.Of(
                JobKind.Backup, ScheduleRules.NodeNameOf(schedule, state), $"backup of {what}", [step]),
            ended);
    }

    private async Task<NamedSchedule> SetAsync(AdminCall call, NamedSchedule request)
    {
        string name = call[PathParameter.ScheduleName];
        ClusterState state = await cluster.Metadata.ReadAsync(call.Ended);
        var wanted = new ScheduleRecord(
            name, [.. (request.Volumes ?? []).Select(volume => ClusterAccess.VolumeIn(state, volume).Id)
                .Distinct(StringComparer.Ordinal)],
            request.Selector)
        {
            Snapshots = request.Snapshots is { } snapshots ? SnapshotRules.RecordOf(snapshots) : null,
            Backups = request.Backups is { } backups ? RecordOf(backups) with { Name = name } : null,
        };
        if (wanted.Snapshots is not null && request.Volumes is [_, ..] named)
        {
            await RequireFitAsync(named, call.Ended);
        }

        _ = await cluster.ExecuteAsync(new SetSchedule(name, wanted.Backups is not null, wanted), call.Ended);
        return ViewOf(wanted, cluster.Metadata.State);
    }

    // The schedules of a volume that has outgrown its space can still be changed.
    private async Task RequireFitAsync(IEnumerable<string> volumes, CancellationToken ended)
    {
        ObservedCluster observed = await cluster.ReadAsync(ended, QueryTimeout.Short);
        foreach (VolumeRecord volume in volumes.Select(name => ClusterAccess.VolumeIn(observed.State, name)))
        {
            var copies = new FullCopies(volume, observed);
            if (volume.RetentionRules(observed.State) is [] && copies.OfImages() is { Count: 0 } fit &&
                copies.OfExisting() is not { Count: > 0 })
            {
                throw copies.Refusal(fit);
            }
        }
    }

    private Task DeleteAsync(AdminCall call, bool isOfBackups)
    {
        string name = call[PathParameter.ScheduleName];
        return cluster.UpdateAsync(
            state => Task.FromResult<ClusterCommand?>(state.Schedules.Any(one => one.Is(name, isOfBackups))
                ? new SetSchedule(name, isOfBackups, null)
                : throw new CommandException(ExitCode.NotFound, ScheduleRules.Unknown(name, isOfBackups))),
            call.Ended);
    }

    // Only root on a node chooses what the nodes run, and only there can the paths be checked.
    private BackupScheduleRecord RecordOf(BackupScheduleSettings schedule)
    {
        if (schedule.Node is { } node && node != cluster.Node.Identity.Name)
        {
            throw new CommandException(ExitCode.Usage,
                "a backup schedule is set on the node that runs it",
                $"this is node {cluster.Node.Identity.Name}, so run the command on node {node}");
        }

        BackupTimetable.RequireZone(schedule.TimeZone, $"node {cluster.Node.Identity.Name}");
        cluster.RequireDataNode("it runs no backups");
        return SnapshotRules.RecordOf(schedule, cluster.Node.Identity.Node, NowMs);
    }

    // A request that changes nothing sends no command.
    private async Task<VolumeView> ChangeAsync(
        string volume, Func<VolumeRecord, ClusterCommand?> decide, CancellationToken cancellationToken)
    {
        await cluster.UpdateAsync(
            state => Task.FromResult(decide(ClusterAccess.VolumeIn(state, volume))), cancellationToken);
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken, QueryTimeout.Short);
        return observed.ViewOf(ClusterAccess.VolumeIn(observed.State, volume));
    }
}
