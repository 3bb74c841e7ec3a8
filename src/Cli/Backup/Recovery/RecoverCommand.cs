using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using Ublk.Backups;
using Ublk.Cli.Apply;
using Ublk.Cli.Help;
using Ublk.Cli.Import;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using static Ublk.Cli.Backup.RepositoryOptions;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>Restores a group or a whole cluster. It keeps no state: each volume records its source.</summary>
internal sealed class RecoverCommand
{
    private readonly Argument<string[]> _backups = new("BACKUP")
    {
        Description = "VOLUME/TIME, or VOLUME for its newest backup; each with the others of its group " +
            "(default: the newest of all volumes)",
        Arity = ArgumentArity.ZeroOrMore,
    };

    private readonly Option<string[]> _selector = new("--selector", "-l")
    {
        Description = "Only the volumes that had these labels, with their groups",
        HelpName = "KEY=VALUE|KEY!=VALUE|KEY",
    };

    private readonly Option<string[]> _except = new("--except")
    {
        Description = "Leave out this volume; may be repeated", HelpName = "VOLUME",
    };

    private readonly Option<DateTimeOffset?> _before = new("--before")
    {
        Description = "Only the backups from before this time in UTC, such as 2027-03-01T14:30",
        HelpName = "TIME", CustomParser = TimeOf,
    };

    private readonly Option<string?> _cluster = new("--from-cluster")
    {
        Description = "The cluster to restore, if the repository has backups of several", HelpName = "ID",
    };

    private readonly Option<bool> _noSettings = new("--no-settings")
    {
        Description = "Ignore the replicas, settings and labels that are stored in the backups",
    };

    private readonly Option<string?> _suffix = new("--suffix")
    {
        Description = "Restore beside the originals, as VOLUME-TEXT, without schedules and services",
        HelpName = "TEXT",
    };

    private readonly Option<int?> _replicas = new("--replicas")
    {
        Description = "The number of replicas of each volume (default: the original's)", HelpName = "N",
    };

    private readonly Option<string?> _class = new("--class")
    {
        Description = "The class of each volume's disks (default: the original's)", HelpName = "NAME",
    };

    private readonly Option<bool> _takeOver = new("--take-over")
    {
        Description = "The original cluster is gone for good: also set the backup schedules, and start the " +
            "services. A missing naming key is written to its file",
    };

    private readonly Option<bool> _inPlace = new("--in-place")
    {
        Description = "Replace the contents of existing volumes, which must be detached or belong to a " +
            "service. A snapshot keeps their present contents",
    };

    private readonly Option<string?> _service = new("--service")
    {
        Description = "With --in-place: the volumes of this service, which is stopped meanwhile",
        HelpName = "NAME",
    };

    private readonly Option<bool> _noUndo = new("--no-undo")
    {
        Description = "With --in-place: take no snapshot first, so that the present contents are lost",
    };

    private readonly Option<bool> _plan = new("--plan") { Description = "Only show what would be done" };

    public Command Build() => RepositorySession.Of(
        new Verb("recover", "Put volumes back in place, or restore all volumes of a lost cluster",
            "New volumes get their settings and snapshot schedules. The command shows its plan first. " +
            "If it is interrupted, repeat it.",
            examples:
            [
                "backup recover /mnt/backup --plan", "backup recover /mnt/backup --take-over",
                "backup recover /mnt/backup db --suffix restored",
                "backup recover /mnt/backup --service pg --in-place --before 2027-03-01T14:30",
            ],
            groups:
            [
                new("Choice of backups", ["--selector", "--except", "--before", "--from-cluster"]),
                new("Existing volumes", ["--in-place", "--service", "--no-undo"]),
            ])
        {
            _backups, _selector, _except, _before, _cluster, _suffix, _replicas, _class, _noSettings,
            _takeOver, _inPlace, _service, _noUndo, _plan, KeyFile, NamingKeyFile, AdminVerb.Yes, Wait,
        }.AsksDaemon(),
        "the volumes that are restored stay, and 'qublk status' shows any that is half done; to go on, " +
        "repeat the command", RunAsync);

    private static DateTimeOffset? TimeOf(ArgumentResult result)
    {
        string text = result.Tokens[0].Value;
        string[] forms =
        [
            .. from day in (string[])["yyyy-MM-dd", "yyyyMMdd"]
               from time in (string[])["", "'T'HH", "'T'HH:mm", "'T'HH:mm:ss", "'T'HHmm", "'T'HHmmss.FFF"]
               select $"{day}{time}K",
        ];
        if (!DateTimeOffset.TryParseExact(
            text.Replace(' ', 'T'), forms, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal,
            out DateTimeOffset moment))
        {
            result.AddError($"--before: '{text}' is not a time; write 2027-03-01 or 2027-03-01T14:30");
        }

        return moment;
    }

    // A volume that fails does not stop the others, but nothing that needs it is started.
    private static async Task<List<RecoveryStep>> CarryOutAsync(RecoveryPlan plan, RepositorySession session)
    {
        List<RecoveryStep> steps = [];
        foreach (RecoveryStep step in plan.Steps)
        {
            bool lacksVolumes = steps.Exists(one => one is { Kind: "volume", State: RecoveryStep.Failed } &&
                step.Needs.Contains(one.Name, StringComparer.Ordinal));
            if (step.State != RecoveryStep.Planned || lacksVolumes)
            {
                steps.Add(step);
                continue;
            }

            try
            {
                await step.RunAsync!();
                steps.Add(step with { State = RecoveryStep.Done });
            }
            catch (Exception failure)
                when (ExitCodes.Of(failure) is not null && !session.Ended.IsCancellationRequested)
            {
                steps.Add(step with { State = RecoveryStep.Failed, Problem = failure.Message });
            }
        }

        return steps;
    }

    private async Task<int> RunAsync(RepositorySession session)
    {
        string? selector = session.Value(_selector) is [_, ..] terms ? string.Join(',', terms) : null;
        string? wrong = selector is null ? null : LabelSelector.ProblemOf(selector);
        RefuseIf(wrong is not null, $"--selector: {wrong}");
        RefuseIf(selector is not null && session.Parse.GetValue(_backups) is [_, ..],
            "name backups, or give a selector");
        RefuseIf(session.Value(_suffix) is not null && session.Value(_takeOver),
            "--suffix and --take-over exclude each other");
        CheckInPlace(session, selector);
        using AdminClient cluster = AdminVerb.ClientOf(session.Parse, session.Context.Time);
        var admin = new AdminSession(session.Parse, session.Output, session.Context, cluster, session.Ended);
        using BackupRepository repository = await session.OpenAsync();
        await repository.UnlockReadingAsync(session.Value(KeyFile), session.Ended);
        var refill = new RefillRun(session, cluster, repository);
        RecoveryPlan plan = await session.AttendAsync("planning", repository, LockKind.Read,
            (attendance, _) => session.Value(_inPlace)
                ? PlanInPlaceAsync(admin, repository, attendance, selector, refill)
                : PlanAsync(admin, repository, attendance, selector));
        bool hasWork = plan.Steps.Any(step => step.State == RecoveryStep.Planned) && !session.Value(_plan);
        if (hasWork)
        {
            if (!session.Output.IsJson)
            {
                RecoveryPlan.Show(plan, session.Output);
            }

            await session.ConfirmAsync(session.Value(_noUndo)
                ? "the present contents will be lost" : "the planned steps will be carried out");
            plan = plan with
            {
                Steps = await CarryOutAsync(plan, session), Undo = refill.Undo is [] ? null : refill.Undo,
            };
        }

        int code = session.Output.Answer(hasWork, plan, BackupJson.Default.RecoveryPlan, RecoveryPlan.Show);
        if (plan.Steps.Where(step => step.Problem is not null).ToArray() is [_, ..] failed)
        {
            return session.Output.Fail(ExitCode.Failure,
                string.Concat(failed.Select(step => $"{step.Kind} {step.Name}: {step.Problem}\n")) +
                "remove the causes, and repeat the command");
        }

        return plan.Lost.Count == 0 ? code
            : session.Output.Fail(ExitCode.BadImage, $"no backup of {Phrase.And(plan.Lost)} can be chosen");
    }

    private void CheckInPlace(RepositorySession session, string? selector)
    {
        bool isInPlace = session.Value(_inPlace), hasService = session.Value(_service) is not null;
        RefuseIf(
            !isInPlace && (hasService || session.Value(_noUndo)), "--service and --no-undo need --in-place");
        RefuseIf(isInPlace && (session.Value(_suffix) is not null || session.Value(_takeOver)),
            "--in-place excludes --suffix and --take-over");
        bool[] choices =
            [hasService, selector is not null, Words(session.Parse.GetValue(_backups)) is not []];
        RefuseIf(isInPlace && choices.Count(isGiven => isGiven) != 1,
            "--in-place needs volumes or backups, or else --service or --selector");
    }

    private static string[] Words(string[]? given) =>
        [.. (given ?? []).SelectMany(word => word.Split(',')).Select(word => word.Trim().TrimEnd('/'))];

    private async Task<RecoveryPlan> PlanInPlaceAsync(
        AdminSession session, BackupRepository repository, Attendance attendance, string? selector,
        RefillRun refill)
    {
        IReadOnlyList<VolumeView> volumes = await session.Cluster.CallAsync(VolumeApi.Volumes, session.Ended);
        BackupCatalog catalog =
            await BackupCatalog.ReadAsync(repository, session.Value(_before), session.Ended);
        catalog = session.Value(_cluster) is { } cluster ? catalog.Only(cluster, []) : catalog;
        DateTimeOffset now = attendance.Time.GetUtcNow();
        string[] except = Words(session.Value(_except));
        string[] words =
        [
            .. Words(session.Parse.GetValue(_backups)).Select(word =>
                !word.Contains('/', StringComparison.Ordinal)
                    ? word : BackupNames.Find(catalog.All, word, repository.Address, now)),
            .. volumes.Where(one => selector is not null ? LabelSelector.Matches(selector, one.Labels)
                : one.Service is not null && one.Service == session.Value(_service)).Select(one => one.Name),
        ];
        if (words.All(word => except.Contains(BackupNames.VolumeOf(word), StringComparer.Ordinal)))
        {
            throw new CommandException(
                ExitCode.NotFound, "these options choose no volume", "see 'qublk status'");
        }

        RecoveryChoice choice = await ChoiceAsync(session, repository, catalog, attendance, begun: []);
        var inPlace = new InPlaceChoice(catalog, volumes, session.Value(_cluster) is not null, now);
        await choice.NameAsync(inPlace.Resolve(words, except, areOneApplication: selector is not null));
        Array.ForEach([.. choice.Chosen], backup => inPlace.RequireOwn(backup, words));
        ILookup<bool, Manifest> exists =
            choice.Chosen.ToLookup(backup => volumes.Any(one => one.Name == backup.Source.Volume));
        var steps = new InPlaceSteps(session, refill, volumes, session.Value(_noUndo));
        return new RecoveryPlan(
            repository.Address,
            await steps.PlanAsync(
                [.. exists[true]],
                exists[false].Select(one => VolumeStep(session, repository, one, "", volumes))),
            [.. steps.Notes, .. inPlace.NotesOn(choice.Chosen)], []);
    }

    private async Task<RecoveryChoice> ChoiceAsync(
        AdminSession session, BackupRepository repository, BackupCatalog catalog, Attendance attendance,
        Dictionary<string, string> begun)
    {
        ChunkIndex stock = await repository.StockAsync(session.Ended);
        stock.TrustsArchive = true;
        return new(repository, new BackupNeeds(repository, stock), catalog, attendance, session.Ended)
        {
            Except = Words(session.Value(_except)), Suffix = SuffixOf(session), Begun = begun,
            IsInPlace = session.Value(_inPlace),
        };
    }

    private string SuffixOf(AdminSession session) =>
        session.Value(_suffix) is { } text ? $"-{text.TrimStart('-')}" : "";

    private async Task<RecoveryPlan> PlanAsync(
        AdminSession session, BackupRepository repository, Attendance attendance, string? selector)
    {
        string suffix = SuffixOf(session);
        IReadOnlyList<VolumeView> volumes = await session.Cluster.CallAsync(VolumeApi.Volumes, session.Ended);
        BackupCatalog catalog =
            await BackupCatalog.ReadAsync(repository, session.Value(_before), session.Ended);
        string origin = SourceOptions.Backup(session, repository.Address, backup: "").Name;
        Dictionary<string, string> begun =
            (from volume in volumes
             let source = volume.Filling ?? volume.Origin ?? ""
             where source.StartsWith(origin, StringComparison.Ordinal)
             let backup = source[origin.Length..]
             where catalog.All.Contains(backup, StringComparer.Ordinal)
             where BackupNames.VolumeOf(backup) + suffix == volume.Name
             select backup).ToDictionary(BackupNames.VolumeOf, StringComparer.Ordinal);

        // After a takeover this cluster has backups there too, so a repetition keeps to the first choice.
        string[] named = Words(session.Parse.GetValue(_backups));
        string? cluster = session.Value(_cluster) ??
            begun.Values.Select(catalog.ClusterOf).FirstOrDefault(known => known is not null && named is []);
        catalog = cluster is null ? catalog : catalog.Only(cluster, begun.Values);
        RecoveryChoice choice = await ChoiceAsync(session, repository, catalog, attendance, begun);
        await (named is [] ? choice.ChooseAsync(selector) : choice.NameAsync(named));
        Manifest[] chosen = [.. choice.Chosen];
        if (chosen.Length + choice.Lost.Count == 0)
        {
            bool isChoosy =
                (selector, session.Value(_cluster), session.Value(_before)) is not (null, null, null);
            throw new CommandException(ExitCode.NotFound,
                $"{repository.Address} has no backups{(isChoosy ? " that these options allow" : "")}",
                $"see: qublk backup list {repository.Word}");
        }

        List<RecoveryStep> steps =
            [.. chosen.Select(backup => VolumeStep(session, repository, backup, suffix, volumes))];
        if (suffix == "")
        {
            var policies = new PolicySteps(session, repository, catalog, volumes, session.Value(_takeOver));
            steps.AddRange(await policies.PlanAsync(chosen));
        }

        return new RecoveryPlan(repository.Address, steps, choice.Notes, choice.Lost);
    }

    private RecoveryStep VolumeStep(
        AdminSession session, BackupRepository repository, Manifest backup, string suffix,
        IReadOnlyList<VolumeView> volumes)
    {
        string name = RequestRules.Volume(backup.Source.Volume + suffix);

        // The key's file may be a pipe, which cannot be read again.
        FillSource source = SourceOptions.Backup(session, repository.Address, backup.Id) with
        {
            IsRecovery = true, SkipsSettings = session.Value(_noSettings),
            OpenAsync = async () =>
                await BackupImage.OpenAsync(repository, backup.Id, session.Context.Time, session.Ended),
        };
        VolumeView? found = volumes.FirstOrDefault(one => one.Name == name);
        if (found is not null && (found.Filling ?? found.Origin) != source.Name)
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {name} exists already, and was not restored from {backup.Id}; nothing was done",
                $"keep it with --except {backup.Source.Volume}, restore beside it with --suffix, put it " +
                $"back with --in-place, or move it aside with {FillRun.AsideOf(name)}");
        }

        return new RecoveryStep("volume", name, $"{backup.Id}, {Sizes.Format(backup.SizeBytes)}",
            found is { Filling: null } ? RecoveryStep.Done : RecoveryStep.Planned)
        {
            RunAsync = async () =>
            {
                using var wait = new CommandWait(session);
                var wanted = new VolumeSpec
                {
                    Name = name, Replicas = session.Value(_replicas),
                    Settings = new() { Class = session.Value(_class) is "any" ? "" : session.Value(_class) },
                };
                try
                {
                    _ = await new FillRun(session, wait, wanted, source).CreateAsync();
                }
                catch (CommandException damage) when (damage.Code == ExitCode.BadImage)
                {
                    // A read-only repository takes no note of it, so a repetition would choose the same.
                    throw new DamageException($"{damage.Message}; {RecoveryChoice.EarlierThan(backup.Id)}");
                }
            },
        };
    }
}
