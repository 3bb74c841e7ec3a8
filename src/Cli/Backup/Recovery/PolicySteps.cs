using Ublk.Backups;
using Ublk.Cli.Snapshot;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>
/// Plans the schedules and services of restored volumes. What the cluster has already stays.
/// </summary>
/// <param name="volumes">The cluster's volumes before the restore.</param>
/// <param name="takesOver">Whether the original is gone.</param>
internal sealed class PolicySteps(
    AdminSession session, BackupRepository repository, BackupCatalog catalog,
    IReadOnlyList<VolumeView> volumes, bool takesOver)
{
    /// <summary>The newest backup that knows a named schedule or a service defines it.</summary>
    public async Task<List<RecoveryStep>> PlanAsync(IReadOnlyList<Manifest> backups)
    {
        Manifest[] newestFirst = [.. backups.OrderByDescending(one => one.Source.TakenAt)];
        var schedules =
            from backup in newestFirst
            from schedule in BackedUpPolicies.Of(backup).Schedules
            let owner = schedule.Name is null ? backup.Source.Volume : ""
            group (backup, schedule) by (schedule.Backups is not null, schedule.Name, owner);
        IReadOnlyList<NamedSchedule> named =
            await session.Cluster.CallAsync(SnapshotApi.Schedules, session.Ended);
        List<RecoveryStep> steps =
            [.. schedules.OrderBy(uses => uses.Key).Select(uses => StepOf([.. uses], named))];

        HashSet<string> present =
            [.. volumes.Select(one => one.Name), .. backups.Select(one => one.Source.Volume)];
        steps.AddRange(newestFirst.Select(backup => BackedUpPolicies.Of(backup).Service)
            .OfType<ServiceRequest>().DistinctBy(service => service.Name, StringComparer.Ordinal)
            .Where(service => service.Volumes.All(part => present.Contains(part.Volume)))
            .Select(service => StepOf(service, backups)));
        return steps;
    }

    // Only snapshots cannot reach the original's repository, clients or address.
    private RecoveryStep Step(string kind, string name, string description, bool isDone, Func<Task> run)
    {
        string state = takesOver || kind == "snapshot-schedule" ? RecoveryStep.Planned : RecoveryStep.Held;
        return new(kind, name, description, isDone ? RecoveryStep.Done : state) { RunAsync = run };
    }

    private RecoveryStep StepOf(ServiceRequest service, IReadOnlyList<Manifest> backups)
    {
        string?[] parts =
        [
            .. service.Volumes.Select(one => $"{one}"), .. service.Units, .. service.Addresses(),
            service.Check,
        ];
        RecoveryStep step = Step(
            "service", service.Name, string.Join(", ", parts.OfType<string>()),
            isDone: volumes.Any(one => one.Service == service.Name),
            () => session.Cluster.CallAsync(ServiceApi.CreateService, service, session.Ended)) with
        {
            Needs = [.. service.Volumes.Select(part => part.Volume)],
        };
        bool isTorn = backups.Where(one => service.Volumes.Any(part => part.Volume == one.Source.Volume))
            .DistinctBy(one => one.Source.TakenAt).Count() > 1;
        return step.State != RecoveryStep.Planned || !isTorn ? step : step with
        {
            State = RecoveryStep.Failed,
            Problem = "its volumes are not of one moment; check them, and see 'qublk service create --help'",
        };
    }

    private RecoveryStep StepOf(
        (Manifest Backup, NamedSchedule Schedule)[] uses, IReadOnlyList<NamedSchedule> named)
    {
        (Manifest backup, NamedSchedule schedule) = uses[0];
        bool isOfBackups = schedule.Backups is not null;
        if (isOfBackups && uses.Any(one => catalog.IsFilledBy(one.Backup, one.Schedule.Name)))
        {
            schedule = schedule with { Backups = InThisRepository(schedule.Backups!) };
        }

        string volume = backup.Source.Volume;
        VolumeView? found = volumes.FirstOrDefault(one => one.Name == volume);
        bool isDone = isOfBackups ? found?.BackupSchedule is not null : found?.SnapshotSchedule is not null;
        if (schedule.Name is not null)
        {
            NamedSchedule? existing = named.FirstOrDefault(schedule.IsSameAs);
            string[] members =
            [
                .. uses.Select(one => one.Backup.Source.Volume)
                    .Intersect(schedule.Volumes ?? [], StringComparer.Ordinal)
                    .Union(existing?.Volumes ?? [], StringComparer.Ordinal).Order(StringComparer.Ordinal),
            ];
            isDone = members.Length == existing?.Volumes?.Count;
            schedule = (existing ?? schedule) with { Volumes = members, Matches = null };
        }

        string description = SnapshotTables.Describe(schedule) +
            (schedule.Backups?.CheckProgram is { } program ? $", checked by {program}" : "");
        return Step(
            isOfBackups ? "backup-schedule" : "snapshot-schedule", schedule.Name ?? volume, description,
            isDone, () => SetAsync(schedule, volume)) with
        {
            Needs = [.. uses.Select(one => one.Backup.Source.Volume)],
        };
    }

    // The schedule that has filled this repository reaches it as this command does.
    private BackupScheduleSettings InThisRepository(BackupScheduleSettings schedule)
    {
        static string? Full(string? path) => path is null ? null : Path.GetFullPath(path);
        return schedule with
        {
            Repository = repository.Address,
            CredentialsFile = Full(session.Value(RepositoryOptions.CredentialsFile)),
            KeyFile = schedule.KeyFile is null ? null : Full(session.Value(RepositoryOptions.KeyFile)),
            NamingKeyFile = Full(session.Value(RepositoryOptions.NamingKeyFile)) ?? schedule.NamingKeyFile,
        };
    }

    private async Task SetAsync(NamedSchedule schedule, string volume)
    {
        if (schedule.Backups is { } backups)
        {
            if (backups.Repository == repository.Address && repository.NamingKey is { } key &&
                backups.NamingKeyFile is { } file && !Path.Exists(file))
            {
                _ = Directory.CreateDirectory(Path.GetDirectoryName(file)!);
                key.WriteFile(file);
            }

            await BackupScheduleOptions.RequireUsableAsync(backups, session.Context.Time, session.Ended);
        }

        await session.SetAsync(schedule.Name is null ? schedule with { Volumes = [volume] } : schedule);
    }
}
