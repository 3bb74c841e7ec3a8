namespace Ublk.Backups;

/// <summary>The schedule that has made a backup, or that prunes.</summary>
/// <param name="Schedule">Tells it from all other schedules of all volumes.</param>
/// <param name="Rules">The kinds of backups that it keeps, such as "daily".</param>
internal sealed record BackupOwner(string Schedule, IReadOnlyList<string> Rules)
{
    /// <summary>Reads the words of <see cref="ToString"/>; null if there are none.</summary>
    public static BackupOwner? Parse(string? text) =>
        text?.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries) is [var schedule, .. var rules]
            ? new(schedule, rules) : null;

    /// <summary>
    /// Whether it may count and delete a backup: it has made it, and has dropped no rule since then.
    /// A backup that was made without any rule was meant to stay.
    /// </summary>
    public bool Governs(BackupOwner? maker) =>
        maker is { Rules.Count: > 0 } && maker.Schedule == Schedule &&
        !maker.Rules.Except(Rules, StringComparer.Ordinal).Any();

    public override string ToString() => string.Join(' ', Rules.Prepend(Schedule));
}
