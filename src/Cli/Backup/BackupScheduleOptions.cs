using System.CommandLine;
using Ublk.Backups;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Uring;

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
        Description = "Time of day in UTC; an hourly schedule uses only the minutes",
        HelpName = "HH:MM", DefaultValueFactory = _ => "02:00",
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

    /// <summary>The command line that sets a schedule.</summary>
    /// <param name="volume">The words that say what it is for.</param>
    public static string LineOf(string volume, BackupScheduleSettings schedule)
    {
        static string Count(string name, int? count) => count > 0 ? $" {name} {count}" : "";
        static string File(string name, string? path) =>
            path is null ? "" : $" {name} {ShellWord.Quote(path)}";
        return $"qublk backup schedule set {ShellWord.Quote(schedule.Repository)} {volume}" +
            $" --at {schedule.At}" + (schedule.Every is { } every ? $" --every {ValueWords.Of(every)}" : "") +
            Count("--keep-hourly", schedule.KeepHourly) + Count("--keep-yearly", schedule.KeepYearly) +
            Count("--keep-last", schedule.KeepLast) + Count("--keep-daily", schedule.KeepDaily) +
            Count("--keep-weekly", schedule.KeepWeekly) + Count("--keep-monthly", schedule.KeepMonthly) +
            (schedule.Freeze ? " --freeze" : "") + (schedule.TrialRestore ? " --trial-restore" : "") +
            File("--check", schedule.CheckProgram) + File("--scratch", schedule.Scratch) +
            File("--key-file", schedule.KeyFile) + File("--naming-key-file", schedule.NamingKeyFile) +
            File("--credentials-file", schedule.CredentialsFile);
    }

    /// <summary>Says that a schedule has replaced one with another repository; null if it has not.</summary>
    /// <param name="volumes">The words that say what the former one was for, without a name.</param>
    public static string? EndOf(
        BackupScheduleSettings? former, BackupScheduleSettings? next, string volumes) =>
        former is null || former.Repository == next?.Repository ? null
            : $"warning: this ends the backups to {former.Repository}; those that exist stay. To go on " +
                $"with them as well:\n  {LineOf($"{volumes} --name NAME", former)}";

    /// <summary>Refuses a schedule that would fail every night on this host.</summary>
    public static async Task RequireUsableAsync(
        BackupScheduleSettings schedule, TimeProvider time, CancellationToken ended)
    {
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
            _every, _at, _last, _hourly, _daily, _weekly, _monthly, _yearly, _freeze, _trial, _check,
            _scratch,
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
            Every = session.Value(_every),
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
