using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Scheduling;

namespace Ublk.Cli.Backup;

/// <summary>Carries out an order of the daemon's backup scheduler, in a child process.</summary>
internal class OrderedWork(
    BackupOrder order, Action<BackupNews> tell, TimeProvider time, CancellationToken ended)
    : RepositoryAccess(time, ended)
{
    private int _percent;

    public override string Address => Schedule.Repository;

    protected override string? CredentialsFile => Schedule.CredentialsFile;

    private BackupScheduleRecord Schedule => order.Schedule;

    private IEnumerable<OrderedVolume> Volumes => order.Groups.SelectMany(group => group);

    /// <summary>What marks the backups of a schedule.</summary>
    /// <param name="volumeId">An earlier volume, or one of another cluster, may have the same name.</param>
    public static BackupOwner OwnerOf(string volumeId, string? schedule, BackupRetention? keep) =>
        new($"{volumeId}/{schedule}", [.. keep?.Kinds() ?? []]);

    public static Retention RetentionOf(BackupRetention keep, Period period, string? zone) =>
        new(keep.Last, keep.Daily, keep.Weekly, keep.Monthly, keep.Hourly, keep.Yearly)
        {
            Interval = period.Length(), Zone = BackupTimetable.ZoneOf(zone),
        };

    public async Task<BackupResult> RunAsync()
    {
        try
        {
            await (order.Kind switch
            {
                BackupOrderKind.Run => BackUpAsync(),
                BackupOrderKind.Prune => PruneAsync(),
                BackupOrderKind.Trial => TryRestoreAsync(),
                _ => ProbeAsync(),
            });
            return new();
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null && !Ended.IsCancellationRequested)
        {
            await RecordDamageAsync(failure);
            return new(failure.Message, IsRepositoryFull: failure is StoreFullException);
        }
    }

    public override AdminClient Connect() => new(order.Socket!);

    public override void Remark(string text) => tell(new() { Remark = text });

    protected override Task<T> WatchAsync<T>(string title, Func<Attendance, Task<T>> work) =>
        work(new Attendance(Time, Attendance.UsualWait)
        {
            Remark = Remark, Warn = text => tell(new() { Warning = text }),
            Progress = part =>
            {
                if (Interlocked.Exchange(ref _percent, (int)(100 * part)) != (int)(100 * part))
                {
                    tell(new() { Part = part });
                }
            },
        });

    private async Task BackUpAsync()
    {
        using AdminClient cluster = Connect();
        var choices = new RunChoices(Schedule.NamingKeyFile, Schedule.BytesPerSecond)
        {
            Owners = Volumes.ToDictionary(one => one.Name, OwnerOf, StringComparer.Ordinal),
        };
        ReadingRequest RequestOf(OrderedVolume one) =>
            new() { Volume = one.Name, Freeze = Schedule.Freezes, Local = true };
        _ = await new VolumeBackups(this, cluster, choices)
            .RunAsync([.. order.Groups.Select(group => Array.ConvertAll(group, RequestOf))]);
    }

    private BackupOwner OwnerOf(OrderedVolume volume) => OwnerOf(volume.Id, volume.Schedule, Schedule.Keep);

    private async Task PruneAsync()
    {
        using BackupRepository repository = await OpenAsync();
        Retention retention = RetentionOf(Schedule.Keep!, Schedule.Period, Schedule.TimeZone);
        var request = new PruneRequest(Volume: null, retention, [], false)
        {
            Owners = [.. Volumes.Select(OwnerOf)],
        };
        PruneReport report = await WatchAsync(
            "pruning", attendance => new Pruning(repository, attendance).RunAsync(request, false, Ended));
        await RecordDamageAsync(repository.Address, report.Damaged);
        await ReviewDamageAsync(repository);
        if (report.Obstacle is { } obstacle)
        {
            tell(new() { Warning = obstacle });
        }
    }

    private async Task TryRestoreAsync()
    {
        using BackupRepository repository = await OpenAsync();
        repository.Bandwidth = Schedule.BytesPerSecond is { } rate ? new(rate, Time) : null;
        string? check =
            Schedule.Trial!.CheckProgram is { } program ? TrialRestore.FindProgram(program) : null;
        await repository.UnlockReadingAsync(Schedule.Trial.RestoreKeyFile, Ended);
        var results = await AttendAsync("verifying", repository, LockKind.Read, async (attendance, _) =>
            await new TrialRestore(
                repository, order.Scratch ?? RepositoryOptions.UsualScratch, check, attendance)
                .RunAsync(await repository.FindAsync(order.Backup!, Time, Ended), Ended));
        await RecordDamageAsync(
            repository.Address,
            [.. results.Where(one => !one.State.IsWhole).Select(one => one.State.Backup)]);
        if (TrialRestore.FailureOf(results) is { } failure)
        {
            throw failure;
        }
    }

    private async Task ProbeAsync()
    {
        using BackupRepository repository = await OpenAsync();
        _ = await repository.BackupsAsync(Ended);
        if (order.Backup is { } backup &&
            await new Verification(repository, new(Time, TimeSpan.Zero)).ListAsync([backup], Ended)
                is not [{ IsWhole: true }])
        {
            throw BackupNames.Missing(backup, Address);
        }
    }
}
