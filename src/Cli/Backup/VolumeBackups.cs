using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Backup;

/// <summary>Cuts volumes of a cluster, stores their backups, and tells the cluster of each.</summary>
/// <param name="owners">The schedule of each volume that has one.</param>
internal sealed class VolumeBackups(
    RepositorySession session, AdminClient cluster, IReadOnlyDictionary<string, BackupOwner?> owners)
{
    private readonly HashSet<string> _recorded = new(StringComparer.Ordinal);

    /// <summary>Backs up groups at one moment. One that fails does not stop the others.</summary>
    /// <param name="newRun">Makes the run of one group.</param>
    public async Task<IReadOnlyList<RunReport>> RunAsync(
        ReadingRequest[][] groups, BackupRepository repository, Func<BackupRun> newRun)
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
                    reports.AddRange(await StoreAsync(group, cut, newRun()));
                });
            }
        }

        return failures is [var first, ..] ? throw first : reports;
    }

    /// <summary>Tells the cluster of a failure, for the volumes that have no result yet.</summary>
    public Task RecordAsync(IEnumerable<ReadingRequest> requests, string address, Exception failure) =>
        Task.WhenAll(requests.Where(one => _recorded.Add(one.Volume)).Select(one => session.RecordAsync(
            cluster, one.Volume, new BackupOutcome { Repository = address, Problem = failure.Message })));

    // A cut is of one replica, and ends at a corrupt block. The next one is of a repaired or another replica.
    private async Task<IReadOnlyList<RunReport>> RunAroundDamageAsync(
        ReadingRequest[] group, Func<BackupRun> newRun)
    {
        const int Attempts = 4;
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                await using GroupReading cut = await CutAsync(group);
                return await StoreAsync(group, cut, newRun());
            }
            catch (IOException lost) when (attempt < Attempts &&
                lost.Message.Contains(SnapshotException.CorruptBlock, StringComparison.Ordinal))
            {
                await Task.Delay(TimeSpan.FromSeconds(3), session.Context.Time, session.Ended);
            }
        }
    }

    private Task<GroupReading> CutAsync(ReadingRequest[] requests) =>
        GroupReading.OpenAsync(cluster, requests, session.Context.Time, session.Ended);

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
            Cluster = view.Cluster, Owner = owners.GetValueOrDefault(view.Volume),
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
