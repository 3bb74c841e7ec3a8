using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Help;

namespace Ublk.Cli.Backup;

/// <summary>Changes a repository's format.</summary>
internal static class BackupUpgradeCommand
{
    public static Command Build() => RepositorySession.Of(
        new Verb("upgrade", "Give a repository the newest format before its next backup does",
            "Its backups stay as they are. The next backup of each volume stores all its data again, and " +
            "releases before 0.5 can no longer use the repository.",
            examples: ["backup upgrade /mnt/backup --yes"])
        {
            AdminVerb.Yes, RepositoryOptions.Wait,
        },
        "repeat the command", RunAsync);

    private static async Task<int> RunAsync(RepositorySession session)
    {
        using BackupRepository repository = await session.OpenAsync();
        bool isOld = repository.Config.Format < CheckedText.NewestFormat;
        if (isOld)
        {
            await session.ConfirmAsync(
                "each volume's next backup will store all its data again, and releases before 0.5 will " +
                "refuse the repository");
        }

        // Also if its format is the newest, because an earlier run may have ended before the spare copy.
        _ = await session.AttendAsync("upgrading", repository, LockKind.Prune, async (_, _) =>
        {
            await repository.UpgradeAsync();
            return true;
        });
        return session.Output.Answer(
            isOld, new UpgradeReport(repository.Address, CheckedText.NewestFormat),
            BackupJson.Default.UpgradeReport,
            (report, output) => output.Say($"repository {report.Repository} has format {report.Format}"));
    }
}
