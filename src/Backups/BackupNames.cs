using System.Globalization;
using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Backups;

/// <summary>The names of backups: VOLUME/TIME, so that those of a volume sort by age.</summary>
internal static class BackupNames
{
    private const string TimeForm = "yyyyMMdd'T'HHmmss.fff'Z'";

    public static string Of(string volume, DateTimeOffset takenAt) => $"{volume}/{TextOf(takenAt)}";

    public static string TextOf(DateTimeOffset time) =>
        time.UtcDateTime.ToString(TimeForm, CultureInfo.InvariantCulture);

    public static DateTimeOffset? ParseTime(string text) => DateTimeOffset.TryParseExact(
        text, TimeForm, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var time)
            ? time : null;

    public static string VolumeOf(string backup) => backup.Split('/')[0];

    /// <summary>Null for a file that somebody else has put among the manifests.</summary>
    public static DateTimeOffset? TimeOf(string backup) =>
        backup.Split('/') is [_, string time] ? ParseTime(time) : null;

    /// <summary>Whether a backup is dated so far ahead that a clock is or was wrong.</summary>
    public static bool IsAhead(string backup, DateTimeOffset now) =>
        TimeOf(backup) is { } at && WrongClock.IsAhead(at, now);

    /// <summary>The backup that an operator means.</summary>
    /// <param name="all">All names, in order.</param>
    /// <param name="wanted">A name, a beginning that only one has, or a volume for its newest backup.</param>
    /// <param name="address">The repository, for messages.</param>
    /// <exception cref="CommandException">There is none, or several.</exception>
    public static string Find(IReadOnlyList<string> all, string wanted, string address, DateTimeOffset now)
    {
        string text = wanted.Trim().TrimEnd('/');
        string[] found = Matching(all, text);
        return found switch
        {
            [string one] when text == VolumeOf(one) && IsAhead(one, now) => throw new CommandException(
                ExitCode.Usage,
                $"{one} is dated after now, so a clock is or was wrong, and it may not be the newest backup",
                $"give a full name, see: qublk backup list {WordOf(address)}"),
            [string one] => one,
            [] => throw Missing(text, address),
            _ => throw new CommandException(ExitCode.Usage,
                $"{found.Length} backups begin with {text}, from {found[0]} to {found[^1]}",
                "name one"),
        };
    }

    private static string[] Matching(IReadOnlyList<string> all, string text)
    {
        if (all.Contains(text, StringComparer.Ordinal))
        {
            return [text];
        }

        if (text.Contains('/', StringComparison.Ordinal))
        {
            return [.. all.Where(name => name.StartsWith(text, StringComparison.Ordinal))];
        }

        return [.. all.Where(name => VolumeOf(name) == text).TakeLast(1)];
    }

    public static CommandException Missing(string wanted, string address) => new(ExitCode.NotFound,
        $"{address} has no backup " +
        $"{(wanted.Contains('/', StringComparison.Ordinal) ? "" : "of a volume ")}'{wanted}'",
        $"see: qublk backup list {WordOf(address)}");

    /// <summary>A repository's address as words of a command in a message.</summary>
    public static string WordOf(string address) =>
        ShellWord.Quote(address) + (address.StartsWith('/') ? "" : " --credentials-file FILE");
}
