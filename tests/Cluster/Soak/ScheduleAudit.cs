using System.Diagnostics;
using System.Globalization;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Cluster.Judge;
using Ublk.Tests.Cluster.Snapshots;
using static Ublk.Tests.Cluster.Soak.AgingCluster;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>
/// Takes the clocks through each night, and checks what the schedules make and keep. The clocks wait for the
/// schedules, because a step would end the lock of a running backup.
/// </summary>
internal sealed class ScheduleAudit(AgingCluster sites)
{
    private const int Daily = 7, Weekly = 4, Monthly = 3;

    private static readonly TimeSpan s_retryPause = TimeSpan.FromSeconds(30);

    private readonly Dictionary<string, VolumeModel> _backups = new(StringComparer.Ordinal);
    private Func<VolumeModel> _yesterday = sites.Load.Model.BeginCut();
    private Func<VolumeModel> _today = sites.Load.Model.BeginCut();

    public int ExpiredSnapshots { get; private set; }

    public int PrunedBackups { get; private set; }

    private JudgedCluster Cluster => sites.First;

    private SoakClock Clock => sites.Clock;

    /// <summary>What a copy of the checked volume must hold if it was begun today.</summary>
    public VolumeModel ModelOfToday() => _today();

    /// <summary>Sets the schedules, which run at once.</summary>
    public async Task SetAsync()
    {
        TestNode node = sites.Oldest;
        await sites.InsistAsync(node, "backup", "init", Cluster.Repository);
        await sites.InsistAsync(
            node, "snapshot", "schedule", "set", Checked,
            "--daily", $"{Daily}", "--weekly", $"{Weekly}", "--monthly", $"{Monthly}");
        await sites.InsistAsync(node, "snapshot", "schedule", "set", Database, "--weekly", "2");
        await sites.InsistAsync(
            node, "backup", "schedule", "set", Cluster.Repository, Checked, Database, "--name", "nightly",
            "--at", "06:00", "--keep-daily", $"{Daily}", "--keep-weekly", $"{Weekly}",
            "--keep-monthly", $"{Monthly}", "--trial-restore");
        await UntilSnapshotsAsync();
        await UntilBackupsAsync();
        await CollectAsync();
    }

    /// <summary>Goes on to the next noon, in two steps, so that no two hosts are ever a day apart.</summary>
    public async Task PassNightAsync()
    {
        sites.Load.Model.Forget(_yesterday());
        (_yesterday, _today) = (_today, sites.Load.Model.BeginCut());
        await Clock.StepToAsync(Clock.Midnight.AddHours(25));
        await UntilSnapshotsAsync();
        Cluster.Note($"DAY {Clock.Day}, {Clock.Now:yyyy-MM-dd}");
        await Clock.StepToAsync(Clock.Midnight.AddHours(12));
        await UntilBackupsAsync();
        await CollectAsync();
    }

    /// <summary>Waits until today's backups are made and pruned, and no trial restore is due.</summary>
    public Task UntilBackupsAsync()
    {
        bool IsTried(BackupOutcome? trial) => trial?.At is { } at && !Clock.IsAhead(at) &&
            (trial.Problem is null ? at >= Period.Month.StartOf(Clock.Now) : at > Clock.Now.AddDays(-7));
        bool IsDone(VolumeView view) => IsTried(view.LastTrialRestore) &&
            view.Schedules?.Single().LastRun is { Problem: null } run && Clock.IsToday(run.At);
        return UntilAsync(
            "backups", async () => (await Cluster.LookAsync()).Volumes.Count(IsDone) == 2 && !IsLocked());
    }

    /// <summary>Restores each backup in the repository, checks it, and returns how many there are.</summary>
    public async Task<int> RestoreAllAsync()
    {
        await CollectAsync();
        string file = Cluster.PathOf("restored.raw");
        string[] names =
        [
            .. (await Cluster.RunAsync(sites.Oldest, "backup", "list", Cluster.Repository, "--json")).Done()
                .Json.GetProperty("backups").EnumerateArray()
                .Select(one => one.GetProperty("backup").GetString()!),
        ];
        foreach (string name in names)
        {
            File.Delete(file);
            _ = (await Cluster.RunAsync(sites.Oldest, "backup", "restore", Cluster.Repository, name, file))
                .Done();
            Cluster.Accuse($"Backup {name}", await ProblemOfAsync(name, file));
        }

        IEnumerable<string> promised = Cluster.Sources.Where(source => source.Option == "--from-backup")
            .Select(source => source.Name[(Cluster.Repository.Length + 1)..]).Concat(_backups.Keys);
        string? missing = promised.Except(names, StringComparer.Ordinal).FirstOrDefault();
        Cluster.Accuse("The repository", missing is null ? null : $"it lacks {missing}");
        Cluster.ThrowIfAccused();
        return names.Length;
    }

    /// <summary>
    /// Gets last night's group back as new volumes, and a file out of its database's backup.
    /// </summary>
    public async Task RecoverAsync()
    {
        TestNode node = sites.Oldest;
        Dictionary<string, DateTimeOffset> made = BackupsOf(Checked);
        (string ofDatabase, DateTimeOffset time) =
            BackupsOf(Database).Where(one => made.ContainsValue(one.Value)).MaxBy(one => one.Value);
        string backup = made.Single(one => one.Value == time).Key, mount = Cluster.PathOf("mounted");
        await sites.InsistAsync(
            node, "backup", "recover", Cluster.Repository, backup, "--suffix=copy", "--replicas=1", "--yes");
        Cluster.Accuse(
            $"The copy of {backup}", _backups[backup].Check(await node.BytesAsync($"{Checked}-copy")));
        foreach (string volume in (string[])[Checked, Database])
        {
            await sites.InsistAsync(node, "volume", "delete", $"{volume}-copy", "--yes", "--if-exists");
        }

        _ = (await Cluster.RunAsync(node, "backup", "mount", Cluster.Repository, ofDatabase, mount)).Done();
        bool hasFile = File.Exists($"{mount}/postgres/PG_VERSION");
        _ = (await Qublk.ToolAsync("umount", mount)).Done();
        Cluster.Accuse($"Backup {ofDatabase}", hasFile ? null : "its mount lacks PostgreSQL's files");
        Cluster.ThrowIfAccused();
    }

    private async Task<string?> ProblemOfAsync(string backup, string file)
    {
        if (backup.StartsWith($"{Database}/", StringComparison.Ordinal))
        {
            // Code 1 says that the journal was replayed and counters were corrected, as after a power cut.
            Outcome check = await new TestProcess("e2fsck", "-fp", file).RunAsync();
            return check.Code is 0 or 1 ? null : check.Text;
        }

        VolumeModel? model = _backups.GetValueOrDefault(backup) ??
            Cluster.Sources.Find(source => source.Name == $"{Cluster.Repository}:{backup}")?.Model;
        return model?.Check(await File.ReadAllBytesAsync(file));
    }

    private bool IsLocked() => Path.Combine(Cluster.Repository, "locks") is var locks &&
        Directory.Exists(locks) && Directory.EnumerateFiles(locks).Any();

    private Task UntilSnapshotsAsync() => UntilAsync("snapshots", async () =>
        await SnapshotsAsync() is var all &&
        all.Any(one => one.Volume == Checked && Clock.IsToday(one.TakenAt)) &&
        all.Any(one => one.Volume == Database && !Clock.IsAhead(one.TakenAt) &&
            one.TakenAt >= Period.Week.StartOf(Clock.Now)));

    // A change of the metadata wakes the schedulers. Work that has failed is retried by the wall clock.
    private Task UntilAsync(string work, Func<Task<bool>> isDoneAsync)
    {
        long since = Stopwatch.GetTimestamp();
        return sites.UntilAsync(
            async () =>
            {
                if (await isDoneAsync())
                {
                    return true;
                }

                if (Stopwatch.GetElapsedTime(since) > s_retryPause && !IsLocked())
                {
                    Cluster.Note($"The {work} are late, so an hour passes.");
                    await Clock.StepToAsync(Clock.Now.AddHours(1));
                    since = Stopwatch.GetTimestamp();
                }

                await sites.ChangeMetadataAsync(sites.Oldest);
                await Task.Delay(100);
                return false;
            },
            () => $"The scheduled {work} of day {Clock.Day} are not made.");
    }

    private async Task<SnapshotView[]> SnapshotsAsync()
    {
        using AdminClient client = sites.Oldest.Client();
        SnapshotsView all = await client.CallAsync(SnapshotApi.Snapshots, default).WaitAsync(Wait.Limit);
        return [.. all.Snapshots.Where(one => one.IsScheduled)];
    }

    // A backup is named after its time.
    private Dictionary<string, DateTimeOffset> BackupsOf(string volume)
    {
        Dictionary<string, DateTimeOffset> found = new(StringComparer.Ordinal);
        foreach (string file in Directory.GetFiles(Path.Combine(Cluster.Repository, "backups", volume)))
        {
            if (DateTimeOffset.TryParseExact(
                Path.GetFileName(file), "yyyyMMdd'T'HHmmss.fff'Z'", CultureInfo.InvariantCulture,
                DateTimeStyles.AssumeUniversal, out DateTimeOffset time))
            {
                found[$"{volume}/{Path.GetFileName(file)}"] = time;
            }
        }

        return found;
    }

    // What has another date than today's was made after yesterday's collection, under a wrong clock.
    private VolumeModel ModelOf(DateTimeOffset time) => Clock.IsToday(time) ? _today() : _yesterday();

    private async Task CollectAsync()
    {
        SnapshotView[] snapshots = [];
        await sites.UntilAsync(
            async () => (snapshots = await SnapshotsAsync()) is not [], () => "No snapshot is listed.");
        foreach (SnapshotView ahead in snapshots.Where(one => Clock.IsAhead(one.TakenAt)))
        {
            // The manual leaves these to the operator.
            _ = await Cluster.RunAsync(
                sites.Oldest, "snapshot", "delete", $"{ahead.Volume}@{ahead.Name}", "--yes");
        }

        Dictionary<string, DateTimeOffset> taken = snapshots.Where(one => one.Volume == Checked)
            .ToDictionary(one => $"{Checked}@{one.Name}", one => one.TakenAt, StringComparer.Ordinal);
        List<JudgedSnapshot> known = sites.Load.Snapshots;
        ExpiredSnapshots += known.RemoveAll(one => !taken.ContainsKey(one.Title));
        known.AddRange([.. taken.Where(one => !known.Exists(it => it.Title == one.Key)).Select(
            one => new JudgedSnapshot(one.Key, ModelOf(one.Value)) { Copies = 1, IsDeleted = true })]);

        Dictionary<string, DateTimeOffset> made = BackupsOf(Checked);
        PrunedBackups += _backups.Keys.Where(name => !made.ContainsKey(name)).ToList().Count(_backups.Remove);
        foreach ((string name, DateTimeOffset time) in made.Where(one => !_backups.ContainsKey(one.Key)))
        {
            _backups[name] = ModelOf(time);
        }

        CheckRetention($"the snapshots of volume {Checked}", taken.Values);
        CheckRetention($"the backups of volume {Checked}", made.Values);
        CheckRetention($"the backups of volume {Database}", BackupsOf(Database).Values);
        Cluster.ThrowIfAccused();
    }

    // After a leap of the clock, retention rightly keeps more than its counts for two days.
    private void CheckRetention(string what, IEnumerable<DateTimeOffset> times)
    {
        DateTimeOffset[] days =
            [.. times.Where(time => !Clock.IsAhead(time)).Select(time => Period.Day.StartOf(time))];
        string? problem = Enumerable.Range(0, Math.Min(Daily, Clock.Day + 1))
            .Where(age => !days.Contains(Clock.Midnight.AddDays(-age)))
            .Select(age => $"on day {Clock.Day} it has none of day {Clock.Day - age}").FirstOrDefault();
        Cluster.Accuse(
            $"The retention of {what}",
            days.Length > 2 * (Daily + Weekly + Monthly) ? $"it keeps {days.Length}" : problem);
    }
}
