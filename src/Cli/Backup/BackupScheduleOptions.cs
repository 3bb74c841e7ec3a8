using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Snapshot;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Backup;

/// <summary>The options of <c>backup schedule set</c>.</summary>
internal sealed class BackupScheduleOptions
{
    private readonly Option<Period?> _every = AdminVerb.WordOption<Period>(
        "--every", "How often (default: day); a week begins on Monday, and a month on its first day");

    private readonly Option<int> _hourly = Count("--keep-hourly", "one backup for each of the last N hours");
    private readonly Option<int> _yearly = Count("--keep-yearly", "one backup for each of the last N years");

    private readonly Option<string> _at = new("--at")
    {
        Description = "Time of day; an hourly schedule uses only the minutes",
        HelpName = "HH:MM", DefaultValueFactory = _ => ScheduleWords.UsualTime,
    };

    private readonly Option<string?> _zone = new("--time-zone")
    {
        Description = "The zone of that time, such as Europe/Berlin (default: UTC)", HelpName = "ZONE",
    };

    private readonly Option<int> _last =
        Count("--keep-last", "the newest N backups (without any --keep option, all are kept)");

    private readonly Option<int> _daily = Count("--keep-daily", "one backup for each of the last N days");
    private readonly Option<int> _weekly = Count("--keep-weekly", "one backup for each of the last N weeks");
    private readonly Option<int> _monthly =
        Count("--keep-monthly", "one backup for each of the last N months");

    private readonly Option<bool> _freeze = new("--freeze")
    {
        Description = "Have the volume hook freeze the filesystem while the snapshot is taken",
    };

    private readonly Option<bool> _trial = new("--trial-restore")
    {
        Description = "Restore the newest backup on trial, after the first backup of each month",
    };

    private readonly Option<string?> _check = new("--check")
    {
        Description = "Program that checks a trial restore; it gets the image's path", HelpName = "PROGRAM",
    };

    private readonly Option<string?> _scratch = new("--scratch")
    {
        Description = "Directory for the image that --check gets (default: beside the volume's replica)",
        HelpName = "DIR",
    };

    /// <summary>Says that a schedule has replaced one with another repository; null if it has not.</summary>
    public static string? EndOf(NamedSchedule? former, BackupScheduleSettings? next) =>
        former?.Backups is not { Repository: var repository } || repository == next?.Repository ? null
            : $"warning: this ends the backups to {repository}; those that exist stay. To go on " +
                $"with them as well:\n  {ScheduleWords.LineOf(former with { Name = "NAME" })}";

    /// <summary>Refuses a schedule that would fail every night on this host.</summary>
    public static async Task RequireUsableAsync(
        BackupScheduleSettings schedule, TimeProvider time, CancellationToken ended)
    {
        BackupTimetable.RequireZone(schedule.TimeZone, "this host");
        IObjectStore store = ObjectStores.Open(schedule.Repository, schedule.CredentialsFile, time);
        ObjectStores.RequireLasting(store);
        using BackupRepository repository = await BackupRepository.OpenAsync(store, ended);
        repository.UnlockWriting(schedule.NamingKeyFile);
        if (schedule.TrialRestore)
        {
            await repository.UnlockReadingAsync(schedule.KeyFile, ended);
        }
    }

    public void AddTo(Command command) => Array.ForEach(
        (Option[])
        [
            _every, _at, _zone, _last, _hourly, _daily, _weekly, _monthly, _yearly, _freeze, _trial, _check,
            _scratch, RepositoryOptions.Limit,
            RepositoryOptions.KeyFile, RepositoryOptions.NamingKeyFile, RepositoryOptions.CredentialsFile,
        ],
        command.Options.Add);

    /// <summary>The schedule, with absolute paths.</summary>
    public async Task<BackupScheduleSettings> ReadAsync(AdminSession session)
    {
        string? PathOf(Option<string?> option) =>
            session.Value(option) is { } path ? Path.GetFullPath(path) : null;
        using IObjectStore store = ObjectStores.Open(
            session.Value(RepositoryOptions.Repository), session.Value(RepositoryOptions.CredentialsFile),
            session.Context.Time);
        BackupScheduleSettings schedule = SnapshotRules.Checked(new BackupScheduleSettings
        {
            Repository = store.Address, At = session.Value(_at)!, Freeze = session.Value(_freeze),
            KeepLast = session.Value(_last), KeepDaily = session.Value(_daily),
            KeepWeekly = session.Value(_weekly), KeepMonthly = session.Value(_monthly),
            KeepHourly = session.Value(_hourly) is not 0 and int hours ? hours : null,
            KeepYearly = session.Value(_yearly) is not 0 and int years ? years : null,
            Every = session.Value(_every), TimeZone = session.Value(_zone),
            LimitBytesPerSecond = session.Value(RepositoryOptions.Limit) is > 0 and long limit ? limit : null,
            TrialRestore = session.Value(_trial), Scratch = PathOf(_scratch),
            CheckProgram = session.Value(_check) is { } check ? TrialRestore.FindProgram(check) : null,
            KeyFile = PathOf(RepositoryOptions.KeyFile),
            NamingKeyFile = PathOf(RepositoryOptions.NamingKeyFile),
            CredentialsFile = PathOf(RepositoryOptions.CredentialsFile),
        });
        await RequireUsableAsync(schedule, session.Context.Time, session.Ended);
        return schedule;
    }

    private static Option<int> Count(string name, string what) =>
        new(name) { Description = $"Keep {what}", HelpName = "N" };
}
