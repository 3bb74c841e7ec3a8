using Ublk.Backups;
using Ublk.Backups.Packs;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Backup;

/// <summary>How backups are made; see <see cref="BackupRun"/>.</summary>
/// <param name="BytesPerSecond">Null for no limit.</param>
internal sealed record RunChoices(string? NamingKeyFile, long? BytesPerSecond)
{
    public bool ReadsAll { get; init; }

    public bool Rewrites { get; init; }

    public bool Protects { get; init; }

    /// <summary>The schedule of each volume; null if an operator asks.</summary>
    public IReadOnlyDictionary<string, BackupOwner>? Owners { get; init; }
}

/// <summary>Cuts volumes of a cluster, stores their backups, and tells the cluster of each.</summary>
internal sealed class VolumeBackups(RepositoryAccess session, AdminClient cluster, RunChoices choices)
{
    private readonly HashSet<string> _recorded = new(StringComparer.Ordinal);
    private bool _hasMetDamage;

    /// <summary>Backs up groups at one moment. One that fails does not stop the others.</summary>
    public async Task<IReadOnlyList<RunReport>> RunAsync(ReadingRequest[][] groups)
    {
        string address = session.Address;
        try
        {
            IObjectStore store = session.OpenStore();
            address = store.Address;
            ObjectStores.RequireLasting(store);
            using BackupRepository repository = await session.OpenAsync(store);
            repository.UnlockWriting(choices.NamingKeyFile);
            repository.Bandwidth = choices.BytesPerSecond is { } rate ? new(rate, session.Time) : null;
            IReadOnlyList<RunReport> reports = await LockedAsync(groups, repository);
            await Pruning.TidyAsync(repository, isFull: false, session.Time, session.Ended);
            await session.ReviewDamageAsync(
                repository, _ => _hasMetDamage || reports.Any(one => one.MendedChunks > 0));
            return reports;
        }
        catch (Exception failure)
            when (ExitCodes.Of(failure) is not null && !session.Ended.IsCancellationRequested)
        {
            await RecordAsync(groups.SelectMany(group => group), address, failure);
            throw;
        }
    }

    private async Task<IReadOnlyList<RunReport>> LockedAsync(
        ReadingRequest[][] groups, BackupRepository repository)
    {
        var checkTime = new CheckTime();
        BackupRun RunOf(ReadingRequest[] group, Attendance attendance, RepositoryLock held)
        {
            int before = Array.IndexOf(groups, group);
            void Show(double part) => attendance.Progress((before + part) / groups.Length);
            return new(repository, held, attendance with { Progress = Show })
            {
                ReadsAll = choices.ReadsAll, Rewrites = choices.Rewrites, Protects = choices.Protects,
                CheckTime = checkTime,
                OnDamaged = backup =>
                {
                    _hasMetDamage = true;
                    return session.RecordDamageAsync(repository.Address, [backup]);
                },
            };
        }

        try
        {
            return await session.AttendAsync(
                "backing up", repository, LockKind.Run, async (attendance, held) =>
            {
                await NoticeSwapAsync(repository, [.. groups.SelectMany(group => group)], attendance);
                return await StoreAllAsync(groups, repository, group => RunOf(group, attendance, held));
            });
        }
        catch (StoreFullException)
        {
            await Pruning.TidyAsync(repository, isFull: true, session.Time, session.Ended);
            throw;
        }
    }

    // Disks may be rotated on purpose, so the backup goes on.
    private async Task NoticeSwapAsync(
        BackupRepository repository, ReadingRequest[] requests, Attendance attendance)
    {
        VolumeView[] volumes = await Task.WhenAll(
            requests.Select(one => cluster.CallAsync(VolumeApi.Volume.For(one.Volume), session.Ended)));
        string[] missing =
        [
            .. volumes.SelectMany(BackupTables.GoodOnesOf)
                .Where(good => good.Repository == repository.Address)
                .Select(good => good.Backup).OfType<string>()
                .Except(await repository.BackupsAsync(session.Ended), StringComparer.Ordinal),
        ];
        if (missing is not [])
        {
            attendance.Warn($"{repository.Address} no longer has {Phrase.Some(missing)}. It may be another " +
                $"disk, or an older copy; see: qublk backup list {session.Word}");
            await session.RecordLossesAsync(repository.Address, missing, "is missing");
        }
    }

    private async Task<IReadOnlyList<RunReport>> StoreAllAsync(
        ReadingRequest[][] groups, BackupRepository repository, Func<ReadingRequest[], BackupRun> newRun)
    {
        Task AdmitAsync(ReadingRequest[] group) => PlainBackups.RequireChoiceAsync(
            session, repository, cluster, volume => group.Any(one => one.Volume == volume.Name));
        if (groups is [var only])
        {
            await AdmitAsync(only);
            return await RunAroundDamageAsync(only, newRun);
        }

        List<RunReport> reports = [];
        List<Exception> failures = [];
        async Task TryAsync(ReadingRequest[] group, Func<Task> work)
        {
            try
            {
                await work();
            }
            catch (Exception failure)
                when (ExitCodes.Of(failure) is not null && !session.Ended.IsCancellationRequested)
            {
                failures.Add(failure);
                await RecordAsync(group, repository.Address, failure);
            }
        }

        GroupReading cut;
        try
        {
            cut = await CutAsync([.. groups.SelectMany(group => group)]);
        }
        catch (CommandException)
        {
            foreach (ReadingRequest[] group in groups)
            {
                await TryAsync(group, async () => await (await CutAsync(group)).DisposeAsync());
            }

            groups = Array.FindAll(groups, group => !_recorded.Contains(group[0].Volume));
            cut = groups is [] ? throw failures[0] : await CutAsync([.. groups.SelectMany(group => group)]);
        }

        await using (cut)
        {
            foreach (ReadingRequest[] group in groups)
            {
                await TryAsync(group, async () =>
                {
                    await AdmitAsync(group);
                    reports.AddRange(await StoreAsync(group, cut, newRun(group)));
                });
            }
        }

        return failures is [var first, ..] ? throw first : reports;
    }

    // Tells the cluster of a failure, for the volumes that have no result yet.
    private Task<string?[]> RecordAsync(
        IEnumerable<ReadingRequest> requests, string address, Exception failure) =>
        Task.WhenAll(requests.Where(one => _recorded.Add(one.Volume)).Select(one => session.RecordAsync(
            cluster, one.Volume, new BackupOutcome { Repository = address, Problem = failure.Message })));

    // A cut is of one replica, and ends at a corrupt block. The next one is of a repaired or another replica.
    private async Task<IReadOnlyList<RunReport>> RunAroundDamageAsync(
        ReadingRequest[] group, Func<ReadingRequest[], BackupRun> newRun)
    {
        const int Attempts = 4;
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                await using GroupReading cut = await CutAsync(group);
                return await StoreAsync(group, cut, newRun(group));
            }
            catch (IOException lost) when (attempt < Attempts &&
                lost.Message.Contains(SnapshotException.CorruptBlock, StringComparison.Ordinal))
            {
                await Task.Delay(TimeSpan.FromSeconds(3), session.Time, session.Ended);
            }
        }
    }

    private Task<GroupReading> CutAsync(ReadingRequest[] requests) =>
        GroupReading.OpenAsync(cluster, requests, session.Time, session.Ended);

    private async Task<IReadOnlyList<RunReport>> StoreAsync(
        ReadingRequest[] group, GroupReading cut, BackupRun run)
    {
        SnapshotReading[] readings = Array.ConvertAll(group, one => cut.Of(one.Volume));
        IReadOnlyList<RunReport> reports;
        try
        {
            BackupInput[] inputs = await Task.WhenAll(readings.Select(one => InputOfAsync(one, cut.TakenAt)));
            reports = await run.RunAsync(inputs, session.Ended);
        }
        catch (IOException lost) when (lost.InnerException is CommandException)
        {
            throw new IOException($"{lost.Message}; a new run reuses what this one has stored", lost);
        }
        finally
        {
            // A cut costs space on its node for as long as it is open.
            await Task.WhenAll(readings.Select(reading => reading.DisposeAsync().AsTask()));
        }

        foreach (RunReport report in reports)
        {
            await RecordAsync(report);
        }

        return reports;
    }

    private async Task<BackupInput> InputOfAsync(SnapshotReading reading, DateTimeOffset takenAt)
    {
        ReadingView view = reading.View;
        VolumeView volume = await cluster.CallAsync(VolumeApi.Volume.For(view.Volume), session.Ended);
        bool isFrozen = view.Consistency == SnapshotConsistency.Frozen;
        return new(reading, new BackupSource(view.Volume, takenAt, isFrozen, view.Snapshot)
        {
            Cluster = view.Cluster, Owner = choices.Owners?[view.Volume],
            Settings = BackedUpSettings.Of(volume),
            Policies = (await BackedUpPolicies.OfAsync(volume, cluster, session.Ended)).ToText(),
        });
    }

    private async Task RecordAsync(RunReport report)
    {
        string volume = BackupNames.VolumeOf(report.Backup);
        _ = _recorded.Add(volume);
        var outcome = new BackupOutcome
        {
            Repository = report.Repository, Backup = report.Backup, At = report.TakenAt,
            DataBytes = report.DataBytes,
        };
        if (await session.RecordAsync(cluster, volume, outcome) is { } why)
        {
            session.Remark($"the backup is good, but 'qublk status' will not show it: {why}");
        }
    }
}
