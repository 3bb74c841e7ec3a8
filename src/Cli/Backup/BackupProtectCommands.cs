using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Help;

namespace Ublk.Cli.Backup;

/// <summary>Protects a backup from retention, and ends that.</summary>
internal static class BackupProtectCommands
{
    public static Command Protect() => Build(
        "protect", "Protect a backup from pruning", protects: true);

    public static Command Unprotect() =>
        Build("unprotect", "Allow a backup to be pruned again", protects: false);

    private static Command Build(string verb, string description, bool protects)
    {
        var backup = new Argument<string>("BACKUP")
        {
            Description = "VOLUME/TIME, or VOLUME for its newest backup",
        };
        return RepositorySession.Of(
            new Verb(verb, description,
                "A protected backup is kept regardless of the --keep options of a prune or a schedule.",
                examples: [$"backup {verb} /mnt/backup db/20270301T020000.250Z"])
            {
                backup, RepositoryOptions.Wait,
            },
            "repeat the command",
            session => RunAsync(session, session.Parse.GetRequiredValue(backup), protects));
    }

    private static async Task<int> RunAsync(RepositorySession session, string wanted, bool protects)
    {
        using BackupRepository repository = await session.OpenAsync();

        // The lock keeps out a prune that has already chosen this backup.
        async Task<(ProtectReport, bool)> MarkAsync(Attendance attendance, RepositoryLock held)
        {
            string name = await repository.FindAsync(wanted, attendance.Time, session.Ended);
            bool was = (await repository.ProtectedAsync(session.Ended)).Contains(name);
            await repository.ProtectAsync(name, protects, session.Ended);
            await repository.Store.FlushAsync(session.Ended);
            held.Require();
            return (new ProtectReport(name, protects), was != protects);
        }

        (ProtectReport report, bool isChanged) = await session
            .AttendAsync("marking", repository, LockKind.Run, MarkAsync);
        return session.Output.Answer(
            isChanged, report, BackupJson.Default.ProtectReport, (done, output) => output.Say(protects
                ? $"Backup {done.Backup} is protected: a prune deletes it only if --delete names it."
                : $"Backup {done.Backup} is not protected, so the next prune may delete it."));
    }
}
