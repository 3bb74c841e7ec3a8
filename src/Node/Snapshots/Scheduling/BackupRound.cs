using System.Runtime.CompilerServices;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using static Ublk.Node.Snapshots.Scheduling.BackupOrderKind;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>
/// The work of one job: backups to one repository with the prune after them, or a trial restore. It records
/// the results. A change of a schedule or a stop leaves the work due; a cancellation does not.
/// </summary>
/// <param name="job">Null until the cluster's level has risen.</param>
internal sealed class BackupRound(
    IClusterMetadata metadata, BackupSchedulerContext context, JobRecord? job, TimeProvider time,
    CancellationToken ending)
{
    private const string NotPruned = "the backup was made, but the old ones were not deleted";

    // A child that hangs keeps all other volumes waiting, and must be gone before its own next run.
    private static readonly TimeSpan s_limit = TimeSpan.FromHours(20);

    // A repository is pruned once for all volumes that were due, but no later than this after the first.
    private static readonly TimeSpan s_roundLimit = TimeSpan.FromHours(1);

    private readonly List<string> _done = [];
    private (int Done, int All) _moments = (0, 1);

    /// <summary>The volumes whose work has succeeded.</summary>
    public string[] Done => [.. _done.Distinct(StringComparer.Ordinal)];

    /// <summary>The first failure; null if there was none.</summary>
    public string? Problem { get; private set; }

    private long NowMs => time.GetUtcNow().ToUnixTimeMilliseconds();

    private bool IsAsked => job is { IsUnasked: false };

    /// <summary>Tries a volume's newest backup, with the others of its group.</summary>
    public async Task TryRestoreAsync(ScheduledBackup first)
    {
        // An operator may have backed up one of them alone since then.
        ScheduledBackup[] tried =
        [
            first,
            .. BackupGroups.Beside(first, metadata.State).Take(1).SelectMany(group => group).Where(one =>
                one.Volume.Id != first.Volume.Id && TimeOfNewest(one) is { } at && at == TimeOfNewest(first)),
        ];
        await ReportAsync(tried, BackupWork.Trial, await WatchAsync(tried, TrialAsync));
    }

    /// <summary>Backs up a volume, and all that goes with it.</summary>
    public async Task BackUpAsync(ScheduledBackup first)
    {
        ScheduledBackup[][][] moments =
        [
            .. BackupGroups.ByMoment(BackupGroups.Beside(first, metadata.State)).Select(DueOf)
                .Where(due => due is not []),
        ];
        List<(ScheduledBackup[] Group, WorkResult Result)> unpruned = [];
        long began = time.GetTimestamp();
        _moments = (0, moments.Length);
        foreach (ScheduledBackup[][] moment in
            moments.TakeWhile(_ => IsAsked || time.GetElapsedTime(began) < s_roundLimit))
        {
            await foreach ((ScheduledBackup[] group, WorkResult? result) in BackUpAllAsync(moment, ending))
            {
                if (result is { HasBackups: true } && first.Schedule.Keep is not null)
                {
                    unpruned.Add((group, result));
                }
                else
                {
                    await ReportAsync(group, BackupWork.Run, result);
                }
            }

            _moments.Done++;
        }

        ScheduledBackup[] made =
            [.. unpruned.SelectMany(one => one.Group).Where(one => IsCurrent(one, metadata.State))];
        if (made is not [] && await WatchAsync(made, PruneAsync) is { } pruned)
        {
            string? problem = pruned.Problem is null ? null : $"{NotPruned}: {pruned.Problem}";
            foreach ((ScheduledBackup[] group, WorkResult result) in unpruned)
            {
                await ReportAsync(
                    [.. group.Intersect(made)], BackupWork.Run,
                    result with { Problem = result.Problem ?? problem, IsCancelled = pruned.IsCancelled });
            }
        }
    }

    // The backups of a group have the same time in their names.
    private static string? TimeOfNewest(ScheduledBackup one) => one.LastGood?.Id?.Split('/')[^1];

    private static string NamesOf(ScheduledBackup[] group) =>
        Phrase.And([.. group.Select(one => one.Volume.Name)]);

    private static bool IsCurrent(ScheduledBackup one, ClusterState state) =>
        one.In(state) is { Volume.Standing: VolumeStanding.Ready } now &&
        ScheduleRules.AreAlike(now.Schedule, one.Schedule);

    // The first retry takes all groups again, so that they have one moment after a passing fault. Further
    // ones would displace the others' older backups. So would a newcomer, if the last few are kept.
    private ScheduledBackup[][] DueOf(ScheduledBackup[][] moment)
    {
        if (IsAsked)
        {
            return moment.Any(group => group.Any(job!.Steps[0].AsksFor)) ? moment : [];
        }

        ScheduledBackup[][] due = Array.FindAll(moment, group => group.Any(
            one => BackupTimetable.DueOf(one.Schedule, one.History, NowMs) == BackupWork.Run));
        return due.Any(group => group[0] is { History.FailedRuns: 1 } or
            { History.LastRun: null, Schedule.Keep: null or { Last: 0 } }) ? moment : due;
    }

    private async IAsyncEnumerable<(ScheduledBackup[], WorkResult?)> BackUpAllAsync(
        ScheduledBackup[][] moment, [EnumeratorCancellation] CancellationToken stopping)
    {
        if (!IsAsked && moment.All(group => group.All(LacksOnlyPrune)))
        {
            foreach (ScheduledBackup[] group in moment)
            {
                await ConfirmLastGoodAsync(group, stopping);
                yield return (group, new(Problem: null));
            }

            yield break;
        }

        if (moment is [var only])
        {
            yield return (only, await WatchAsync(only, BackUpGroupAsync));
            yield break;
        }

        if (await WatchAsync(
            [.. moment.SelectMany(group => group)],
            async (_, over) => (await OrderAsync(BackupOrder.For(Run, moment), over)).Problem)
                is not { } together)
        {
            yield break;
        }

        // A failure is tried again. If that has not helped, more backups would only displace older ones.
        string apart = $"but not at one moment with the others: {together.Problem}";
        bool isNews = moment.DistinctBy(group => TimeOfNewest(group[0]), StringComparer.Ordinal).Count() == 1;
        foreach (ScheduledBackup[] group in moment)
        {
            if (together.Problem is null || group.All(HasNewBackup))
            {
                yield return (group, new(Problem: null));
                continue;
            }

            WorkResult? alone = await WatchAsync(group, BackUpGroupAsync);
            yield return (group, alone is not { Problem: null } ? alone : alone with
            {
                Problem = isNews || IsAsked ? $"the backup was made, {apart}" : null, Remark = $", {apart}",
            });
        }
    }

    // Another backup in the same period would displace an older one.
    private bool LacksOnlyPrune(ScheduledBackup one) =>
        one.History.LastRun?.Problem?.StartsWith(NotPruned, StringComparison.Ordinal) == true &&
        ScheduleRules.Believed(one.LastGood, NowMs) is { } good &&
        NowMs < BackupTimetable.NextRunMs(one.Schedule, good, failedRuns: 0);

    // A failure is shown until a backup is recorded.
    private async Task ConfirmLastGoodAsync(ScheduledBackup[] group, CancellationToken stopping)
    {
        foreach (ScheduledBackup one in
            group.Select(one => one.In(metadata.State)).OfType<ScheduledBackup>().Where(LacksOnlyPrune))
        {
            _ = await metadata.InsistAsync(
                new RecordBackup(one.Volume.Name, one.Volume.Id, BackupWork.Backup, one.LastGood!), time,
                stopping);
        }
    }

    private bool HasNewBackup(ScheduledBackup before) =>
        before.In(metadata.State)?.History.LastGood is { } good && good != before.History.LastGood;

    // Null if the work was given up, because the daemon stops or one of the schedules has changed.
    private async Task<WorkResult?> WatchAsync(
        ScheduledBackup[] volumes, Func<ScheduledBackup[], CancellationToken, Task<string?>> work)
    {
        using var limit = new CancellationTokenSource(s_limit, time);
        using var over = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, ending);
        Task changed = UntilChangedAsync(volumes, over.Token);
        if (changed.IsCompleted)
        {
            return GivenUp();
        }

        Task<string?> working = work(volumes, over.Token);
        _ = await Task.WhenAny(changed, working);
        await over.CancelAsync();
        await Task.WhenAll(changed, working).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (ending.IsCancellationRequested || (working.IsCanceled && !limit.IsCancellationRequested))
        {
            return GivenUp();
        }

        return new WorkResult(working.IsCanceled ? $"it was stopped after {s_limit.TotalHours} hours"
            : working.Exception?.InnerException?.Message ?? await working);
    }

    private WorkResult? GivenUp()
    {
        if (JobIn(metadata.State) is { IsCancelled: true })
        {
            return new($"job {job!.Id} was cancelled") { IsCancelled = true };
        }

        Problem ??= "a schedule or a volume has changed meanwhile";
        return null;
    }

    private JobRecord? JobIn(ClusterState state) => state.Jobs.FirstOrDefault(one => one.Id == job?.Id);

    // Work must not go on with settings that were withdrawn, least of all the deletion of backups.
    private async Task UntilChangedAsync(ScheduledBackup[] volumes, CancellationToken over)
    {
        ClusterState state = metadata.State;
        while (JobIn(state) is not { IsRunning: false } &&
            Array.TrueForAll(volumes, one => IsCurrent(one, state)))
        {
            state = await metadata.ChangedAsync(state.Revision, over);
        }
    }

    private async Task ReportAsync(ScheduledBackup[] volumes, BackupWork work, WorkResult? ended)
    {
        foreach (ScheduledBackup one in volumes.Where(_ => ended is not null))
        {
            (VolumeRecord volume, BackupScheduleRecord schedule) = one;
            ScheduledBackup? now = one.In(metadata.State);
            string? lost = work == BackupWork.Run ? now?.History.LostIn(schedule.Repository) : null;
            var result = new BackupResultRecord(NowMs, schedule.Repository)
            {
                Id = ended!.Problem is null ? now?.LastGood?.Id : lost, IsCancelled = ended.IsCancelled,
                Problem = ended.Problem is { } problem ? ScheduleRules.Fitted(problem) : null,
            };
            _done.AddRange(result.Problem is null ? [volume.Name] : []);
            Problem ??= result.Problem is null ? null : $"volume {volume.Name}: {result.Problem}";
            context.Tell(work == BackupWork.Trial
                ? BackupRecords.NoteOfTrial(one, result)
                : BackupRecords.NoteOfRun(one, result, ended.Remark));
            _ = await metadata.InsistAsync(
                new RecordBackup(volume.Name, volume.Id, work, result) { Schedule = schedule.Name }, time,
                ending);
        }
    }

    private async Task<string?> BackUpGroupAsync(ScheduledBackup[] group, CancellationToken over)
    {
        bool prunes = group[0].Schedule.Keep is not null;
        BackupResult result = await OrderAsync(BackupOrder.For(Run, group), over);

        // Retention counts only the backups that exist, so it takes none that the new one would have left.
        if (result.IsRepositoryFull && prunes && await PruneAsync(group, over) is null)
        {
            result = await OrderAsync(BackupOrder.For(Run, group), over);
        }

        if (result is { Problem: null } or { IsRepositoryFull: true } || group.Length == 1)
        {
            return result.Problem;
        }

        // One volume that cannot be cut must not leave the others without backups, or without pruning.
        List<ScheduledBackup> saved = [];
        foreach (ScheduledBackup one in group)
        {
            if (await OrderAsync(BackupOrder.For(Run, [[one]]), over) is { Problem: null })
            {
                saved.Add(one);
            }
        }

        if (saved.Count > 0 && prunes)
        {
            _ = await PruneAsync([.. saved], over);
        }

        return $"{NamesOf(group)} were not backed up at one moment: {result.Problem}";
    }

    private async Task<string?> PruneAsync(ScheduledBackup[] volumes, CancellationToken over) =>
        (await OrderAsync(BackupOrder.For(Prune, volumes), over)).Problem;

    private async Task<string?> TrialAsync(ScheduledBackup[] group, CancellationToken over)
    {
        TrialSettings trial = group[0].Schedule.Trial!;
        string? scratch = trial.Scratch;
        if (scratch is null && trial.CheckProgram is not null &&
            TrialScratch.TryChoose(context.Scratches(), group, out scratch) is { } problem)
        {
            return $"{problem}; set the schedule again with --scratch and a directory for the image";
        }

        try
        {
            // The volume's name is refused if the repository has backups of another volume with that name.
            string newest = group[0].LastGood?.Id ?? group[0].Volume.Name;
            BackupOrder order = BackupOrder.For(Trial, group) with { Backup = newest, Scratch = scratch };
            return (await OrderAsync(order, over)).Problem;
        }
        finally
        {
            context.ClearScratch();
        }
    }

    private Task<BackupResult> OrderAsync(BackupOrder order, CancellationToken over)
    {
        string[] names = [.. order.Groups.SelectMany(group => group).Select(one => one.Name)];
        string verb = order.Kind switch { Run => "backing up", Prune => "pruning", _ => "restoring" };
        double part = 0;
        void Follow(BackupNews news)
        {
            part = order.Kind == Prune ? 0 : news.Part ?? part;
            if (news.Warning is { } warning)
            {
                context.Tell(new(EventKinds.BackupWarning, names[0], warning));
            }

            context.Show(job is null ? null : new(
                job.Id, $"{verb} {Phrase.Some(names)}{(news.Remark is null ? "" : $": {news.Remark}")}",
                Math.Min(1, (_moments.Done + part) / _moments.All)));
        }

        Follow(new());
        return context.RunAsync(order, Follow, over);
    }

    /// <param name="Problem">Null if the work has succeeded.</param>
    private sealed record WorkResult(string? Problem)
    {
        /// <summary>Stays true if a problem is added later.</summary>
        public bool HasBackups { get; } = Problem is null;

        public bool IsCancelled { get; init; }

        /// <summary>Continues the event of a success.</summary>
        public string? Remark { get; init; }
    }
}
