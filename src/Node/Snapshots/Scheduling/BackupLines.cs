using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>The command lines that carry out a backup schedule, without the program's name.</summary>
internal static class BackupLines
{
    /// <summary>Makes a backup of a group.</summary>
    /// <param name="socket">The daemon's admin socket.</param>
    public static string[] Run(VolumeRecord[] group, BackupScheduleRecord schedule, string socket) =>
    [
        .. Verb("run", NamesOf(group), schedule), "--socket", socket,
        "--local", .. Option("--naming-key-file", schedule.NamingKeyFile),
        .. Flag("--freeze", schedule.Freezes), .. group.SelectMany(Owner),
    ];

    /// <summary>Makes backups of several groups at one moment.</summary>
    public static string[] RunAll(VolumeRecord[][] groups, string socket) =>
    [
        .. Run([.. groups.SelectMany(group => group)], groups[0][0].BackupSchedule!, socket),
        .. groups.SelectMany(group => Option("--group", NamesOf(group))),
    ];

    /// <summary>
    /// Deletes the old backups that the volumes' schedules have made; null if all are kept.
    /// </summary>
    public static string[]? Prune(VolumeRecord[] volumes, BackupScheduleRecord schedule) =>
        schedule.Keep is not { } keep ? null :
        [
            .. Verb("prune", volumes[0].Name, schedule),
            "--keep-last", $"{keep.Last}", "--keep-daily", $"{keep.Daily}",
            "--keep-weekly", $"{keep.Weekly}", "--keep-monthly", $"{keep.Monthly}",
            .. Option("--keep-hourly", keep.Hourly > 0 ? $"{keep.Hourly}" : null),
            .. Option("--keep-yearly", keep.Yearly > 0 ? $"{keep.Yearly}" : null), "--yes",
            .. volumes.SelectMany(Owner), "--schedule-hours", $"{(int)schedule.Period.Length().TotalHours}",
        ];

    /// <summary>Looks for a backup; without one, lists those of a name that no volume can have.</summary>
    public static string[] Probe(BackupScheduleRecord schedule, string? backup) =>
        backup is null ? Verb("list", "0", schedule) : [.. Verb("verify", backup, schedule), "--quick"];

    /// <summary>Restores the volume's newest backup on trial, with the others of its group.</summary>
    /// <param name="scratch">The directory for the image; null if no image is written.</param>
    public static string[] Trial(VolumeRecord volume, BackupScheduleRecord schedule, string? scratch) =>
    [
        .. Verb("verify", NewestOf(volume), schedule), "--restore", .. Option("--scratch", scratch),
        .. Option("--key-file", schedule.Trial?.RestoreKeyFile),
        .. Option("--check", schedule.Trial?.CheckProgram),
    ];

    /// <summary>
    /// What marks the backups of a schedule. It has the volume's ID, because an earlier volume, or one of
    /// another cluster, may have the same name.
    /// </summary>
    public static string OwnerOf(string volumeId, string? schedule, BackupRetention? keep) =>
        string.Join(' ', (keep?.Kinds() ?? []).Prepend($"{volumeId}/{schedule}"));

    // The volume's name is refused if the repository has backups of another volume with that name.
    private static string NewestOf(VolumeRecord volume) =>
        ScheduleRules.LastGoodOf(volume)?.Id ?? volume.Name;

    private static string NamesOf(VolumeRecord[] group) => string.Join(',', group.Select(one => one.Name));

    private static string[] Owner(VolumeRecord volume) =>
        ["--schedule", OwnerOf(volume.Id, volume.BackupSchedule!.Name, volume.BackupSchedule.Keep)];

    private static string[] Verb(string verb, string subject, BackupScheduleRecord schedule) =>
    [
        "backup", verb, schedule.Repository, subject,
        .. Option("--credentials-file", schedule.CredentialsFile),
    ];

    private static string[] Option(string name, string? value) => value is null ? [] : [name, value];

    private static string[] Flag(string name, bool isSet) => isSet ? [name] : [];
}
