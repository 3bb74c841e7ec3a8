using System.Runtime.CompilerServices;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>What scheduled backups need of their node.</summary>
/// <param name="Socket">The daemon's admin socket.</param>
/// <param name="Scratches">Lists a place on each of the node's disks that works.</param>
/// <param name="RunAsync">Runs a command line of this program; returns why it failed, or null.</param>
/// <param name="Tell">Publishes an event.</param>
internal sealed record BackupSchedulerContext(
    string Socket, Func<IReadOnlyList<TrialScratch>> Scratches,
    Func<string[], CancellationToken, Task<ChildFailure?>> RunAsync, Action<ControlNote> Tell);

/// <summary>
/// Runs this node's backup schedules, one piece of work at a time, and records the results. The work is done
/// by child processes, so that a slow store or a lack of memory cannot harm the daemon's I/O.
/// </summary>
internal sealed class BackupScheduler(
    IClusterMetadata metadata, BackupSchedulerContext context, TimeProvider time)
{
    private const string NotPruned = "the backup was made, but the old ones were not deleted";

    // A child that hangs keeps all other volumes waiting, and must be gone before its own next run.
    private static readonly TimeSpan s_limit = TimeSpan.FromHours(20);

    // A repository is pruned once for all volumes that were due, but no later than this after the first.
    private static readonly TimeSpan s_roundLimit = TimeSpan.FromHours(1);
    private static readonly TimeSpan s_recordPause = TimeSpan.FromSeconds(2);

    private long NowMs => time.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>The next work: backups before trial restores, and the longest wait first.</summary>
    public (VolumeRecord Volume, BackupWork Work)? NextOf(IEnumerable<VolumeRecord> volumes)
    {
        long nowMs = NowMs;
        return (from volume in volumes
                let work = BackupTimetable.DueOf(volume.BackupSchedule!, volume.Backups, nowMs)
                where work is not null
                orderby work == BackupWork.Trial, volume.Backups?.LastRun?.AtMs
                select ((VolumeRecord, BackupWork)?)(volume, work.Value)).FirstOrDefault();
    }

    /// <summary>
    /// Does a volume's work, and that which goes with it. A change of a schedule or a stop leaves it due.
    /// </summary>
    public async Task WorkAsync(VolumeRecord volume, BackupWork work, CancellationToken ending)
    {
        VolumeRecord[][] groups = BackupGroups.Beside(volume, metadata.State);
        if (work == BackupWork.Trial)
        {
            // An operator may have backed up one of them alone since then.
            VolumeRecord[] tried =
            [
                volume,
                .. groups.Take(1).SelectMany(group => group).Where(
                    one => one.Id != volume.Id && TimeOfNewest(one) is { } at && at == TimeOfNewest(volume)),
            ];
            await ReportAsync(tried, work, await WatchAsync(tried, TryRestoreAsync, ending), ending);
            return;
        }

        List<(VolumeRecord[] Group, WorkResult Result)> unpruned = [];
        long began = time.GetTimestamp();
        foreach (VolumeRecord[][] moment in BackupGroups.ByMoment(groups).Select(DueOf)
            .Where(due => due is not []).TakeWhile(_ => time.GetElapsedTime(began) < s_roundLimit))
        {
            await foreach ((VolumeRecord[] group, WorkResult? result) in BackUpAllAsync(moment, ending))
            {
                if (result is { HasBackups: true } && volume.BackupSchedule!.Keep is not null)
                {
                    unpruned.Add((group, result));
                }
                else
                {
                    await ReportAsync(group, work, result, ending);
                }
            }
        }

        VolumeRecord[] made =
            [.. unpruned.SelectMany(one => one.Group).Where(one => IsCurrent(one, metadata.State))];
        if (made is not [] && await WatchAsync(made, PruneAsync, ending) is { } pruned)
        {
            foreach ((VolumeRecord[] group, WorkResult result) in unpruned)
            {
                await ReportAsync(
                    [.. group.Intersect(made)], work,
                    result with { Problem = result.Problem ?? pruned.Problem }, ending);
            }
        }
    }

    // The first retry takes all groups again, so that they have one moment after a passing fault. Further
    // ones would displace the others' older backups.
    private VolumeRecord[][] DueOf(VolumeRecord[][] moment)
    {
        VolumeRecord[][] due = [.. moment.Where(group => NextOf(group)?.Work == BackupWork.Run)];
        return due.Any(group => group[0].Backups?.FailedRuns == 1) ? moment : due;
    }

    private async IAsyncEnumerable<(VolumeRecord[], WorkResult?)> BackUpAllAsync(
        VolumeRecord[][] moment, [EnumeratorCancellation] CancellationToken ending)
    {
        if (moment.All(group => group.All(LacksOnlyPrune)))
        {
            foreach (VolumeRecord[] group in moment)
            {
                await ConfirmLastGoodAsync(group, ending);
                yield return (group, new(Problem: null));
            }

            yield break;
        }

        if (moment is [var only])
        {
            yield return (only, await WatchAsync(only, BackUpAsync, ending));
            yield break;
        }

        async Task<string?> RunAsync(VolumeRecord[] volumes, CancellationToken over) =>
            (await context.RunAsync(BackupLines.RunAll(moment, context.Socket), over))?.Problem;
        if (await WatchAsync([.. moment.SelectMany(group => group)], RunAsync, ending) is not { } together)
        {
            yield break;
        }

        // A failure is tried again. If that has not helped, more backups would only displace older ones.
        string apart = $"but not at one moment with the others: {together.Problem}";
        bool isNews = moment.DistinctBy(group => TimeOfNewest(group[0]), StringComparer.Ordinal).Count() == 1;
        foreach (VolumeRecord[] group in moment)
        {
            if (together.Problem is null || group.All(HasNewBackup))
            {
                yield return (group, new(Problem: null));
                continue;
            }

            WorkResult? alone = await WatchAsync(group, BackUpAsync, ending);
            yield return (group, alone is not { Problem: null } ? alone : alone with
            {
                Problem = isNews ? $"the backup was made, {apart}" : null, Remark = $", {apart}",
            });
        }
    }

    // Another backup in the same period would displace an older one.
    private bool LacksOnlyPrune(VolumeRecord volume) =>
        volume.Backups?.LastRun?.Problem?.StartsWith(NotPruned, StringComparison.Ordinal) == true &&
        ScheduleRules.Believed(ScheduleRules.LastGoodOf(volume), NowMs) is { } good &&
        NowMs < BackupTimetable.NextRunMs(volume.BackupSchedule!, good, failedRuns: 0);

    // A failure is shown until a backup is recorded.
    private async Task ConfirmLastGoodAsync(VolumeRecord[] group, CancellationToken ending)
    {
        foreach (VolumeRecord one in group.Select(one => NewestOf(one, metadata.State)).OfType<VolumeRecord>()
            .Where(LacksOnlyPrune))
        {
            BackupResultRecord good = ScheduleRules.LastGoodOf(one)!;
            await RecordAsync(new RecordBackup(one.Name, one.Id, BackupWork.Backup, good), ending);
        }
    }

    private bool HasNewBackup(VolumeRecord before) =>
        NewestOf(before, metadata.State)?.Backups?.LastGood is { } good && good != before.Backups?.LastGood;

    // The backups of a group have the same time in their names.
    private static string? TimeOfNewest(VolumeRecord volume) =>
        ScheduleRules.LastGoodOf(volume)?.Id?.Split('/')[^1];

    private static bool IsCurrent(VolumeRecord volume, ClusterState state) =>
        NewestOf(volume, state) is { Standing: VolumeStanding.Ready } now && now.Id == volume.Id &&
        ScheduleRules.AreAlike(now.BackupSchedule, volume.BackupSchedule);

    // Null if the work was given up, because the daemon stops or one of the schedules has changed.
    private async Task<WorkResult?> WatchAsync(
        VolumeRecord[] volumes, Func<VolumeRecord[], CancellationToken, Task<string?>> work,
        CancellationToken ending)
    {
        using var limit = new CancellationTokenSource(s_limit, time);
        using var over = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, ending);
        Task changed = UntilChangedAsync(volumes, over.Token);
        if (changed.IsCompleted)
        {
            return null;
        }

        Task<string?> working = work(volumes, over.Token);
        _ = await Task.WhenAny(changed, working);
        await over.CancelAsync();
        await Task.WhenAll(changed, working).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (ending.IsCancellationRequested || (working.IsCanceled && !limit.IsCancellationRequested))
        {
            return null;
        }

        return new WorkResult(working.IsCanceled ? $"it was stopped after {s_limit.TotalHours} hours"
            : working.Exception?.InnerException?.Message ?? await working);
    }

    private async Task ReportAsync(
        VolumeRecord[] volumes, BackupWork work, WorkResult? ended, CancellationToken ending)
    {
        foreach (VolumeRecord volume in volumes.Where(_ => ended is not null))
        {
            BackupScheduleRecord schedule = volume.BackupSchedule!;
            VolumeRecord? now = NewestOf(volume, metadata.State);
            string? newest = now is null ? null : ScheduleRules.LastGoodOf(now)?.Id;
            string? lost = work == BackupWork.Run ? now?.Backups?.LostIn(schedule.Repository) : null;
            var result = new BackupResultRecord(NowMs, schedule.Repository)
            {
                Id = ended!.Problem is null ? newest : lost,
                Problem = ended.Problem is { } problem ? ScheduleRules.Fitted(problem) : null,
            };
            context.Tell(work == BackupWork.Trial
                ? NoteOfTrial(volume, result) : NoteOfRun(volume, result, ended.Remark));
            await RecordAsync(
                new RecordBackup(volume.Name, volume.Id, work, result) { Schedule = schedule.Name }, ending);
        }
    }

    private static VolumeRecord? NewestOf(VolumeRecord volume, ClusterState state) =>
        state.Volume(volume.Name)?.ByBackupSchedule(state)
            .FirstOrDefault(one => one.BackupSchedule!.Name == volume.BackupSchedule!.Name);

    private static ControlNote NoteOfRun(VolumeRecord volume, BackupResultRecord result, string? remark)
    {
        string what = $"the scheduled backup of volume {volume.Name} to {result.Repository}";
        if (result.Problem is not { } problem)
        {
            return volume.Backups is { LastFailure: not null } or { LastRun.Problem: not null }
                ? new(EventKinds.BackupResumed, volume.Name, $"{what} has succeeded again{remark}")
                : new ControlNote(EventKinds.BackupDone, volume.Name, $"{what} is done{remark}");
        }

        var next = DateTimeOffset.FromUnixTimeMilliseconds(
            BackupTimetable.NextRunMs(volume.BackupSchedule!, result, (volume.Backups?.FailedRuns ?? 0) + 1));
        return new ControlNote(
            EventKinds.BackupFailed, volume.Name,
            $"{what} has failed, and runs again at {next:u}: {problem}");
    }

    private static ControlNote NoteOfTrial(VolumeRecord volume, BackupResultRecord result)
    {
        string what = $"the trial restore of volume {volume.Name} from {result.Repository}";
        if (result.Problem is { } problem)
        {
            return new ControlNote(EventKinds.TrialFailed, volume.Name, $"{what} has failed: {problem}");
        }

        return volume.Backups?.LastTrial?.Problem is null
            ? new ControlNote(EventKinds.TrialPassed, volume.Name, $"{what} has passed")
            : new ControlNote(EventKinds.TrialRecovered, volume.Name, $"{what} has passed again");
    }

    private async Task<string?> BackUpAsync(VolumeRecord[] group, CancellationToken over)
    {
        BackupScheduleRecord schedule = group[0].BackupSchedule!;
        string[] run = BackupLines.Run(group, schedule, context.Socket);
        ChildFailure? failure = await context.RunAsync(run, over);

        // Retention counts only the backups that exist, so it takes none that the new one would have left.
        if (failure is { IsRepositoryFull: true } && BackupLines.Prune(group, schedule) is { } prune &&
            await context.RunAsync(prune, over) is null)
        {
            failure = await context.RunAsync(run, over);
        }

        if (failure is null or { IsRepositoryFull: true } || group.Length == 1)
        {
            return failure?.Problem;
        }

        // One volume that cannot be cut must not leave the others without backups, or without pruning.
        List<VolumeRecord> saved = [];
        foreach (VolumeRecord volume in group)
        {
            if (await context.RunAsync(BackupLines.Run([volume], schedule, context.Socket), over) is null)
            {
                saved.Add(volume);
            }
        }

        if (saved.Count > 0 && schedule.Keep is not null)
        {
            _ = await PruneAsync([.. saved], over);
        }

        return $"{Phrase.And([.. group.Select(volume => volume.Name)])} were not backed up at one moment: " +
            failure.Problem;
    }

    private async Task<string?> PruneAsync(VolumeRecord[] volumes, CancellationToken over) =>
        await context.RunAsync(BackupLines.Prune(volumes, volumes[0].BackupSchedule!)!, over) is { } failure
            ? $"{NotPruned}: {failure.Problem}" : null;

    private async Task<string?> TryRestoreAsync(VolumeRecord[] group, CancellationToken over)
    {
        (VolumeRecord volume, BackupScheduleRecord schedule) = (group[0], group[0].BackupSchedule!);
        string? scratch = schedule.Trial!.Scratch;
        if (scratch is null && schedule.Trial.CheckProgram is not null &&
            TrialScratch.TryChoose(context.Scratches(), group, out scratch) is { } problem)
        {
            return $"{problem}; set the schedule again with --scratch and a directory for the image";
        }

        try
        {
            string[] trial = BackupLines.Trial(volume, schedule, scratch);
            return (await context.RunAsync(trial, over))?.Problem;
        }
        finally
        {
            ClearScratch();
        }
    }

    /// <summary>Deletes the image that a killed trial restore has left beside the replicas.</summary>
    public void ClearScratch()
    {
        foreach (TrialScratch left in context.Scratches().Where(one => Directory.Exists(one.Folder)))
        {
            Directory.Delete(left.Folder, recursive: true);
        }
    }

    // Work must not go on with settings that were withdrawn, least of all the deletion of backups.
    private async Task UntilChangedAsync(VolumeRecord[] volumes, CancellationToken over)
    {
        ClusterState state = metadata.State;
        while (Array.TrueForAll(volumes, volume => IsCurrent(volume, state)))
        {
            state = await metadata.ChangedAsync(state.Revision, over);
        }
    }

    // Without its record the work would be due again at once.
    private Task<CommandAnswer> RecordAsync(RecordBackup record, CancellationToken ending) =>
        new Retry(s_recordPause, time).CallAsync(
            () => metadata.ExecuteAsync(record, ending), failure => failure is MetadataException, ending);

    /// <param name="Problem">Null if the work has succeeded.</param>
    private sealed record WorkResult(string? Problem)
    {
        /// <summary>Stays true if a problem is added later.</summary>
        public bool HasBackups { get; } = Problem is null;

        /// <summary>Continues the event of a success.</summary>
        public string? Remark { get; init; }
    }
}
