using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using static Ublk.Cli.Backup.RepositoryOptions;

namespace Ublk.Cli.Backup;

/// <summary>Deletes old backups.</summary>
internal sealed class BackupPruneCommand(CompletionNames names)
{
    private static readonly HelpGroup[] s_pruneGroups =
    [
        new("Retention",
        [
            "--keep-last", "--keep-hourly", "--keep-daily", "--keep-weekly", "--keep-monthly",
            "--keep-yearly",
        ]),
    ];

    private readonly Argument<string?> _volume = new("VOLUME")
    {
        Description = "The volume whose backups are pruned (default: each volume)",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<int?>[] _counts =
    [
        Count("--keep-last", "Keep the N newest backups"),
        Count("--keep-daily", "Keep the newest backup of each of the last N days that have one, in UTC"),
        Count("--keep-weekly", "Keep the newest backup of each of the last N weeks that have one"),
        Count("--keep-monthly", "Keep the newest backup of each of the last N months that have one"),
        Count("--keep-hourly", "Keep the newest backup of each of the last N hours that have one"),
        Count("--keep-yearly", "Keep the newest backup of each of the last N years that have one"),
    ];

    private readonly Option<string[]> _delete = new("--delete")
    {
        Description = "Delete this backup, VOLUME/TIME, even if it is damaged or protected; may be repeated",
        HelpName = "BACKUP",
    };

    private readonly Option<bool> _unfinished = new("--unfinished")
    {
        Description = "Also delete all data that no manifest names, even if an unfinished run could use it",
    };

    private readonly Option<bool> _dryRun =
        new("--dry-run") { Description = "Only say what would be deleted" };

    private readonly Option<bool> _noLock = new("--no-lock")
    {
        Description = "For a store that refuses all writes: take no lock. A backup that begins meanwhile " +
            "may lose data",
    };

    public Command Build()
    {
        _volume.CompletionSources.Add(_ => names.Volumes);
        return RepositorySession.Of(
            new Verb("prune", "Delete old backups and free their space",
                "The command deletes the backups that no --keep option selects, and the data that only " +
                "they need. Without a --keep option, it keeps all backups.",
                examples: ["backup prune /mnt/backup --keep-daily 7 --keep-weekly 4 --dry-run"],
                groups: s_pruneGroups)
            {
                _volume, _counts[0], _counts[4], _counts[1], _counts[2], _counts[3], _counts[5], _delete,
                _unfinished, _dryRun, _noLock, Wait, AdminVerb.Yes,
            },
            "the backups that are left have all their data. To finish, repeat the command. Objects that " +
            "belong to no backup then stay; if no manifest is missing, --unfinished deletes them", RunAsync);
    }

    private static Option<int?> Count(string name, string description) => new(name)
    {
        Description = description, HelpName = "N",
        CustomParser = result =>
        {
            if (!int.TryParse(result.Tokens[0].Value, out int count) ||
                count is < 0 or > ScheduleRules.MaxKept)
            {
                result.AddError(
                    $"{name}: '{result.Tokens[0].Value}' is not a count from 0 to {ScheduleRules.MaxKept}");
            }

            return count;
        },
    };

    private static void Show(PruneReport report, Output output)
    {
        string verb = report.IsDryRun ? "would delete" : "deleted";
        foreach (string name in report.Deleted)
        {
            output.Say($"{verb} {name}");
        }

        output.Say(
            $"{verb} {report.Deleted.Count} of {report.Deleted.Count + report.Kept.Count} backups, and " +
            $"{report.DeletedChunks} chunks or packs of {Sizes.Format(report.FreedBytes)}");
        if (report.UnfinishedBytes > 0)
        {
            output.Say($"{Sizes.Format(report.UnfinishedBytes)} of data belongs to no backup, and stays. " +
                "If no manifest is missing, --unfinished deletes it");
        }
    }

    private async Task<int> RunAsync(RepositorySession session)
    {
        int?[] counts = [.. _counts.Select(session.Value)];
        Retention? keep = counts.All(count => count is null) ? null
            : new(counts[0] ?? 0, counts[1] ?? 0, counts[2] ?? 0, counts[3] ?? 0, counts[4] ?? 0,
                counts[5] ?? 0);
        RefuseIf(keep == new Retention(),
            "that would keep no backup",
            "give a count above 0, or use --delete");
        var request = new PruneRequest(
            session.Parse.GetValue(_volume)?.TrimEnd('/'), keep, session.Value(_delete) ?? [],
            session.Value(_unfinished))
        {
            SkipsLock = session.Value(_noLock),
        };
        bool isDryRun = session.Value(_dryRun);
        bool asks =
            !isDryRun && !session.Value(AdminVerb.Yes) && (keep is not null || request.Delete.Count > 0);
        RefuseIf(asks && (!session.Context.HasOperator || session.Output.IsJson),
            "backups will be deleted",
            "this command cannot ask for confirmation here, so it needs --yes; --dry-run shows which");
        using BackupRepository repository = await session.OpenAsync();
        Task<PruneReport> PruneAsync(PruneRequest what, bool onlySays) =>
            session.AttendAsync("pruning", repository,
                attendance => new Pruning(repository, attendance).RunAsync(what, onlySays, session.Ended));
        if (asks)
        {
            PruneReport plan = await PruneAsync(request, onlySays: true);
            if (plan.Deleted.Count > 0)
            {
                Show(plan, session.Output);
                await session.ConfirmAsync("these backups will be deleted");
            }

            // Exactly what was shown, whatever has been backed up meanwhile.
            request = request with { Volume = null, Keep = null, Delete = plan.Deleted };
        }

        PruneReport report = await PruneAsync(request, isDryRun);
        if (!isDryRun)
        {
            await session.RecordLossesAsync(repository.Address, report.Deleted, "was deleted");
            await session.RecordDamageAsync(repository.Address, report.Damaged);
            await session.ReviewDamageAsync(repository);
        }

        int code = session.Output.Answer(
            !isDryRun && report.Deleted.Count + report.DeletedChunks > 0, report,
            BackupJson.Default.PruneReport, Show);
        return report.Obstacle is { } obstacle ? session.Output.Fail(ExitCode.BadImage, obstacle) : code;
    }
}
