using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Uring;

namespace Ublk.Cli.Backup;

/// <summary>One use of a repository, by an operator's command or by a schedule.</summary>
/// <param name="ended">Cancelled by a signal.</param>
internal abstract class RepositoryAccess(TimeProvider time, CancellationToken ended)
{
    private static readonly TimeSpan s_recordLimit = TimeSpan.FromSeconds(20);

    public TimeProvider Time => time;

    public CancellationToken Ended => ended;

    /// <summary>The repository as its operator has named it.</summary>
    public abstract string Address { get; }

    /// <summary>The same as words of a command.</summary>
    public string Word => ShellWord.Quote(Address) +
        (CredentialsFile is { } file ? $" --credentials-file {ShellWord.Quote(file)}" : "");

    protected abstract string? CredentialsFile { get; }

    /// <summary>A new client of the daemon.</summary>
    public abstract AdminClient Connect();

    /// <summary>A remark for people.</summary>
    public abstract void Remark(string text);

    public virtual IObjectStore OpenStore() => ObjectStores.Open(Address, CredentialsFile, Time);

    public Task<BackupRepository> OpenAsync() => OpenAsync(OpenStore());

    public async Task<BackupRepository> OpenAsync(IObjectStore store)
    {
        try
        {
            return await BackupRepository.OpenAsync(store, Ended);
        }
        catch (CommandException missing) when (missing.Code == ExitCode.NotFound && !Path.Exists(Address) &&
            !Address.Contains('/', StringComparison.Ordinal))
        {
            throw new CommandException(missing.Code,
                $"there is no repository '{Address}' here",
                "the repository comes first, then the volume, and 'qublk backup init REPO' makes one");
        }
    }

    /// <summary>Does work, and shows its progress.</summary>
    public Task<T> AttendAsync<T>(
        string title, BackupRepository repository, Func<Attendance, Task<T>> work) =>
        WatchAsync(title, attendance =>
        {
            foreach (string flaw in repository.Flaws)
            {
                attendance.Warn(flaw);
            }

            return work(attendance);
        });

    /// <summary>Does work under a lock, and shows its progress.</summary>
    public Task<T> AttendAsync<T>(
        string title, BackupRepository repository, LockKind kind,
        Func<Attendance, RepositoryLock, Task<T>> work) =>
        AttendAsync(title, repository, async attendance =>
        {
            RepositoryLock held = await RepositoryLock.TakeAsync(repository.Store, kind, attendance, Ended);
            await using (held)
            {
                return await work(attendance, held);
            }
        });

    /// <summary>Tells the cluster, if one answers, of damaged backups.</summary>
    public Task RecordDamageAsync(string repository, IReadOnlyList<string> backups)
    {
        ILookup<string, string> byVolume = backups.ToLookup(BackupNames.VolumeOf, StringComparer.Ordinal);
        BackupOutcome? DamageOf(VolumeView volume) =>
            byVolume[volume.Name].Max(StringComparer.Ordinal) is { } newest
                ? CheckOf(repository, newest, isDamaged: true) : null;
        return TellAsync(backups is not [], volume => Task.FromResult<BackupOutcome?[]>(
            [DamageOf(volume), LossOf(volume, repository, backups, "is damaged")]));
    }

    /// <summary>Withdraws what the cluster knows of damaged backups that are mended or gone.</summary>
    /// <param name="mayBeMended">
    /// Whether a backup was just read whole, or stored again. A list shows no rot whose note is missing.
    /// </param>
    public Task ReviewDamageAsync(BackupRepository repository, Func<string, bool>? mayBeMended = null) =>
        TellAsync(hasNews: true, async volume =>
        {
            if (volume.DamagedBackups?.FirstOrDefault(one => one.Repository == repository.Address)
                is not { Backup: { } known })
            {
                return [];
            }

            string[] own = [.. (await repository.BackupsAsync(Ended)).Where(
                name => BackupNames.VolumeOf(name) == BackupNames.VolumeOf(known))];
            bool exists = own.Contains(known, StringComparer.Ordinal);
            if (exists && mayBeMended?.Invoke(known) != true)
            {
                return [];
            }

            IReadOnlyList<BackupState> states =
                await new Verification(repository, new(Time, TimeSpan.Zero)).ListAsync(own, Ended);
            if (states.LastOrDefault(one => !one.IsWhole)?.Backup is not { } newest)
            {
                return [CheckOf(repository.Address, exists ? known : null, isDamaged: false)];
            }

            return newest == known ? [] : [CheckOf(repository.Address, newest, isDamaged: true)];
        });

    /// <summary>The same if a failure is that of a damaged backup.</summary>
    public async Task RecordDamageAsync(Exception failure)
    {
        if (failure is DamageException { Loss: var (repository, backup) })
        {
            await RecordDamageAsync(repository, [backup]);
        }
    }

    /// <summary>
    /// Tells the cluster, if one answers, which of the backups that it shows as the last good ones are lost.
    /// </summary>
    /// <param name="how">Follows a backup's name.</param>
    public Task RecordLossesAsync(string repository, IReadOnlyList<string> backups, string how) =>
        TellAsync(backups is not [], volume =>
            Task.FromResult<BackupOutcome?[]>([LossOf(volume, repository, backups, how)]));

    /// <summary>
    /// Tells the cluster how it went, for 'qublk status'; returns why that has failed, or null.
    /// </summary>
    public async Task<string?> RecordAsync(AdminClient cluster, string volume, BackupOutcome outcome)
    {
        using var limit = new CancellationTokenSource(s_recordLimit, Time);
        try
        {
            _ = await cluster.CallAsync(SnapshotApi.RecordBackup.For(volume), outcome with
            {
                Repository = ScheduleRules.Fitted(outcome.Repository),
                Problem = outcome.Problem is { } problem ? ScheduleRules.Fitted(problem) : null,
            }, limit.Token);
            return null;
        }
        catch (Exception failure)
            when (failure is CommandException or IOException or OperationCanceledException)
        {
            return failure is OperationCanceledException ? "the daemon did not answer" : failure.Message;
        }
    }

    protected abstract Task<T> WatchAsync<T>(string title, Func<Attendance, Task<T>> work);

    private static BackupOutcome CheckOf(string repository, string? backup, bool isDamaged) => new()
    {
        Repository = repository, IsCheck = true, Backup = backup,
        Problem = isDamaged ? $"backup {backup} is damaged" : null,
    };

    private static BackupOutcome? LossOf(
        VolumeView volume, string repository, IReadOnlyList<string> backups, string how) =>
        BackupTables.GoodOnesOf(volume)
            .Where(good => good.Repository == repository)
            .Where(good => backups.Contains(good.Backup, StringComparer.Ordinal))
            .Select(lost => new BackupOutcome
            {
                Repository = repository, Backup = lost.Backup, Problem = $"backup {lost.Backup} {how}",
            }).FirstOrDefault();

    private async Task TellAsync(bool hasNews, Func<VolumeView, Task<BackupOutcome?[]>> newsOf)
    {
        if (!hasNews)
        {
            return;
        }

        using var limit = new CancellationTokenSource(s_recordLimit, Time);
        try
        {
            using AdminClient cluster = Connect();
            foreach (VolumeView volume in await cluster.CallAsync(VolumeApi.Volumes, limit.Token))
            {
                foreach (BackupOutcome news in (await newsOf(volume)).OfType<BackupOutcome>())
                {
                    _ = await RecordAsync(cluster, volume.Name, news);
                }
            }
        }
        catch (Exception failure)
            when (failure is CommandException or IOException or OperationCanceledException)
        {
            // These commands need no cluster.
        }
    }
}
