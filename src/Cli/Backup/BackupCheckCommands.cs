using System.CommandLine;
using Ublk.Backups;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Disks;
using static Ublk.Cli.Backup.RepositoryOptions;

namespace Ublk.Cli.Backup;

/// <summary>Lists and verifies backups.</summary>
internal sealed class BackupCheckCommands
{
    private const string Listed = "listed", Read = "read", Restored = "restored";

    private readonly Argument<string?> _backup = new("BACKUP")
    {
        Description = "VOLUME/TIME, or VOLUME for its newest backup (default: all backups; with --restore, " +
            "the newest of each volume)",
        Arity = ArgumentArity.ZeroOrOne,
    };

    private readonly Option<bool> _quick = new("--quick")
    {
        Description = "Only check the manifests, and that each chunk or pack is there; needs no key",
    };

    private readonly Option<bool> _restore = new("--restore")
    {
        Description = "Test a restore, and verify its bytes; a group is restored as a whole",
    };

    private readonly Option<string?> _check = new("--check")
    {
        Description = "With --restore: a program that gets the image's path, and exits with 0 if the image " +
            "is good",
        HelpName = "PROGRAM",
    };

    private readonly Option<string?> _scratch = new("--scratch")
    {
        Description = "With --check: the directory for the plain image (default: $TMPDIR, else /var/tmp; " +
            "for an encrypted repository, only if that is on an encrypted disk)",
        HelpName = "DIR",
    };

    private readonly Option<bool> _record = new("--record")
    {
        Description = "With --restore and BACKUP: tell the cluster the result, for 'qublk status'",
    };

    public static Command List(CompletionNames names)
    {
        var volume = new Argument<string?>("VOLUME")
        {
            Description = "Name of the volume (default: all volumes)", Arity = ArgumentArity.ZeroOrOne,
        };
        volume.CompletionSources.Add(_ => names.Volumes);
        volume.Validators.Add(result =>
        {
            // It would match nothing, and say that these volumes have no backups.
            if (result.Tokens.Any(token => token.Value.Contains(',', StringComparison.Ordinal)))
            {
                result.AddError("name one volume, or none for all");
            }
        });
        return RepositorySession.Of(new Verb("list", "List backups",
            examples: ["backup list /mnt/backup db"])
        {
            volume,
        }, "nothing was changed",
            async session =>
            {
                using BackupRepository repository = await session.OpenAsync();
                string? wanted = session.Parse.GetValue(volume)?.TrimEnd('/');
                string[] all =
                [
                    .. (await repository.BackupsAsync(session.Ended))
                        .Where(name =>
                            wanted is null || name == wanted || BackupNames.VolumeOf(name) == wanted),
                ];
                IReadOnlyList<BackupState> states = await session.AttendAsync("listing", repository,
                    attendance => new Verification(repository, attendance).ListAsync(all, session.Ended));
                await session.RecordDamageAsync(
                    repository.Address, [.. states.Where(one => !one.IsWhole).Select(one => one.Backup)]);
                return await AnswerAsync(session, repository, Listed, states, wanted);
            });
    }

    public Command Verify() => RepositorySession.Of(
        new Verb("verify", "Read backups and report which are damaged",
            "The next 'backup run' stores damaged data again, if the volume still has it.",
            examples: ["backup verify /mnt/backup", "backup verify /mnt/backup db --restore"])
        {
            _backup, KeyFile, _quick, _restore, _check, _scratch, _record, Wait,
        }.AsksDaemon(),
        "the verification is not complete", VerifyAsync);

    private static async Task<int> AnswerAsync(
        RepositorySession session, BackupRepository repository, string depth,
        IReadOnlyList<BackupState> states, string? volume = null)
    {
        HashSet<string> spared = await repository.ProtectedAsync(session.Ended);
        HashSet<string> all =
            states.Any(one => one.Group is not null) ? [.. await repository.BackupsAsync(session.Ended)] : [];
        states =
        [
            .. states.Select(one => one with
            {
                IsProtected = spared.Contains(one.Backup),
                IsGroupComplete =
                    one.Group?.All(member => all.Contains(BackupNames.Of(member, one.TakenAt!.Value))),
            }),
        ];
        return session.Output.Answer(
            new BackupsReport(repository.Address, depth, states, repository.Flaws),
            BackupJson.Default.BackupsReport,
            (report, output) =>
            {
                if (states.Count == 0)
                {
                    output.Say($"no backups{(volume is null ? "" : $" of {volume}")}; make one with: " +
                        $"qublk backup run {repository.Word} {volume ?? "VOLUME"}");
                    return;
                }

                static string Size(long? bytes) => bytes is { } known ? Sizes.Format(known) : "-";
                string good = depth switch { Listed => "present", Read => "whole", _ => Restored };
                output.Table(
                    ["BACKUP", "SIZE", "DATA", "CONSISTENCY", "SNAPSHOT", "STATE"], states.Select(one =>
                    new[]
                    {
                        one.Backup, Size(one.SizeBytes), Size(one.DataBytes), one.Consistency ?? "-",
                        one.Snapshot ?? "-",
                        (one.IsWhole ? good : "DAMAGED") + (one.IsProtected ? ", protected" : ""),
                    }),
                    "CLAIM", [.. states.Select(one => one.Claim)]);
                TellOrigins(states, output);
                foreach (string group in states.Where(one => one.IsGroupComplete == true)
                    .Select(one => Phrase.And(one.Group!)).Distinct(StringComparer.Ordinal))
                {
                    output.Say($"The backups of {group} that have the same time are of one moment.");
                }

                foreach (BackupState alone in states.Where(one => one.IsGroupComplete == false))
                {
                    output.Say($"{alone.Backup}: its group, of {Phrase.And(alone.Group!)}, is not complete");
                }

                foreach (BackupState damaged in states.Where(one => !one.IsWhole))
                {
                    output.Say($"{damaged.Backup}: {damaged.Problem}");
                }
            });
    }

    // Two clusters may share a repository, and a volume may have been deleted and created again.
    private static void TellOrigins(IReadOnlyList<BackupState> states, Output output)
    {
        foreach (IGrouping<string, BackupState> name in states.Where(one => one.VolumeId is not null)
            .GroupBy(one => one.Volume, StringComparer.Ordinal))
        {
            IGrouping<string, BackupState>[] origins =
                [.. name.GroupBy(one => one.VolumeId!, StringComparer.Ordinal)];
            foreach (IGrouping<string, BackupState> origin in origins.Where(_ => origins.Length > 1))
            {
                output.Say($"{origins.Length} volumes have had the name {name.Key}. The one with the ID " +
                    $"{origin.Key} has {origin.Count()} of the backups, up to {origin.Last().Backup}.");
            }
        }
    }

    private async Task<int> VerifyAsync(RepositorySession session)
    {
        bool isQuick = session.Value(_quick), isTrial = session.Value(_restore);
        RefuseIf(isQuick && isTrial, "--quick and --restore exclude each other");
        bool hasPath = (session.Value(_check) ?? session.Value(_scratch)) is not null;
        RefuseIf(!isTrial && (session.Value(_record) || hasPath),
            "--check, --scratch and --record are for a trial",
            "add --restore");
        RefuseIf(File.Exists(session.Value(_scratch)),
            "--scratch names a file",
            "name a directory");
        string? named = session.Parse.GetValue(_backup);
        RefuseIf(session.Value(_record) && named is null,
            "--record is for one volume",
            "name it, or a backup");
        using AdminClient? cluster =
            session.Value(_record) ? AdminVerb.ClientOf(session.Parse, session.Context.Time) : null;
        string address = session.Parse.GetRequiredValue(Repository);
        async Task RecordAsync(string? backup, string? problem)
        {
            var outcome = new BackupOutcome
            {
                Repository = address, IsTrial = true, Backup = backup, Problem = problem,
            };
            if (cluster is not null &&
                await session.RecordAsync(
                    cluster, BackupNames.VolumeOf(backup ?? named!), outcome) is { } why)
            {
                session.Remark($"'qublk status' will not show this trial: {why}");
            }
        }

        List<(BackupState State, string? Refusal)> results;
        try
        {
            IObjectStore store = session.OpenStore();
            address = store.Address;
            results = await JudgeAsync(session, store);
        }
        catch (Exception failure)
            when (ExitCodes.Of(failure) is not null && !session.Ended.IsCancellationRequested)
        {
            await RecordAsync(null, failure.Message);
            throw;
        }

        BackupState[] states = [.. results.Select(Shown)];
        foreach (BackupState tried in states)
        {
            // A group is of use only as a whole.
            await RecordAsync(
                tried.Backup, tried.Problem ?? Array.Find(states, one => !one.IsWhole)?.Problem);
        }

        return TrialRestore.FailureOf(results) is { } failed ? throw failed : (int)ExitCode.Success;
    }

    private static BackupState Shown((BackupState State, string? Refusal) result) => result.Refusal is null
        ? result.State
        : result.State with { Problem = $"it was restored, but its check failed: {result.Refusal}" };

    // Prints the states too.
    private async Task<List<(BackupState State, string? Refusal)>> JudgeAsync(
        RepositorySession session, IObjectStore store)
    {
        bool isQuick = session.Value(_quick), isTrial = session.Value(_restore);
        using BackupRepository repository = await session.OpenAsync(store);
        string? check = session.Value(_check) is { } program ? TrialRestore.FindProgram(program) : null;
        RefuseIf(
            check is not null && PlainBackups.IsEncrypted(repository) && session.Value(_scratch) is null &&
            !EncryptedDevice.Holds(UsualScratch),
            $"the repository is encrypted, but --check would put the plain image into {UsualScratch}, " +
            "which is not", "name a directory for it with --scratch");
        if (!isQuick || session.Value(KeyFile) is not null)
        {
            await repository.UnlockReadingAsync(session.Value(KeyFile), session.Ended);
        }

        var results = await session.AttendAsync("verifying", repository, LockKind.Read,
            async (attendance, _) =>
            {
                IReadOnlyList<string> names = await ChooseAsync(session, repository);
                if (isTrial)
                {
                    return await TryAsync(session, repository, attendance, check, names);
                }

                var verification = new Verification(repository, attendance);
                IReadOnlyList<BackupState> states = await (isQuick
                    ? verification.ListAsync(names, session.Ended)
                    : verification.ReadAsync(names, session.Ended));
                return [.. states.Select(state => (state, (string?)null))];
            });
        await session.RecordDamageAsync(
            repository.Address,
            [.. results.Where(one => !one.State.IsWhole).Select(one => one.State.Backup)]);
        if (results.All(one => one.State.IsWhole))
        {
            await session.ReviewDamageAsync(
                repository, name => !isQuick && results.Exists(one => one.State.Backup == name));
        }

        string verified = isQuick ? Listed : Read;
        _ = await AnswerAsync(session, repository, isTrial ? Restored : verified, [.. results.Select(Shown)]);
        return results;
    }

    private async Task<IReadOnlyList<string>> ChooseAsync(
        RepositorySession session, BackupRepository repository)
    {
        if (session.Parse.GetValue(_backup) is { } named)
        {
            return [await repository.FindAsync(named, session.Context.Time, session.Ended)];
        }

        IReadOnlyList<string> all = await repository.BackupsAsync(session.Ended);
        string Find(string wanted) =>
            BackupNames.Find(all, wanted, repository.Address, session.Context.Time.GetUtcNow());

        // A script that verifies must not hear "good" of a repository that has lost all its backups.
        IReadOnlyList<string> names = !session.Value(_restore) ? all :
        [
            .. all.Where(name => BackupNames.TimeOf(name) is not null)
                .Select(BackupNames.VolumeOf).Distinct(StringComparer.Ordinal).Select(Find),
        ];
        return names.Count > 0 ? names : throw new CommandException(ExitCode.NotFound,
            $"{repository.Address} has no backups",
            $"make one with: qublk backup run {repository.Word} VOLUME");
    }

    private async Task<List<(BackupState State, string? Refusal)>> TryAsync(
        RepositorySession session, BackupRepository repository, Attendance attendance, string? check,
        IReadOnlyList<string> names)
    {
        var trial = new TrialRestore(repository, session.Value(_scratch) ?? UsualScratch, check, attendance);
        List<(BackupState State, string? Refusal)> results = [];
        foreach (string name in names.Where(name => !results.Exists(one => one.State.Backup == name)))
        {
            results.AddRange(await trial.RunAsync(name, session.Ended));
        }

        return results;
    }
}
