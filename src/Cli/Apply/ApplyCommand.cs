using System.CommandLine;
using System.Text.Json.Serialization;
using Ublk.Cli.Backup;
using Ublk.Cli.Help;
using Ublk.Cli.Snapshot;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Apply;

/// <summary>The verb that brings volumes to the state that a file describes.</summary>
internal sealed class ApplyCommand
{
    private readonly Argument<string> _file = new("FILE")
    {
        Description = "The volumes in YAML or JSON, as 'qublk volume list --export' prints them; - reads " +
            "standard input",
    };

    private readonly Option<bool> _dryRun = new("--dry-run")
    {
        Description = "Only show what differs",
    };

    private readonly Option<bool> _move = new("--move")
    {
        Description = "Also move volumes with automatic failover to the node that the file names",
    };

    public Command Build() =>
        new Verb("apply", "Create and change volumes, services and schedules from a file",
        "The command first shows what differs. Volumes and settings that the file does not name stay as " +
        "they are.",
        examples: ["apply volumes.yaml --dry-run", "apply volumes.yaml --yes"])
    {
        _file, _dryRun, _move, AdminVerb.DropSnapshots, AdminVerb.Yes,
    }.AsksDaemon().Changes(RunAsync);

    private async Task<int> RunAsync(AdminSession session)
    {
        VolumeFile file = await ReadAsync(session, session.Value(_file));
        bool isDryRun = session.Value(_dryRun);
        ApplyPlan plan;
        using (var first = new CommandWait(session))
        {
            plan = await new ApplyRun(session, first, file, session.Value(_move))
                .PlanAsync(mayWait: !isDryRun);
        }

        plan = plan with { Notes = [.. plan.Notes, .. await LossesAsync(session, plan)] };
        Show(plan, session.Output);
        if (isDryRun)
        {
            return Answer(session, plan.Steps, plan, plan.IsEmpty ? null : "nothing was changed");
        }

        ApplyStep[] steps = [.. plan.Steps.Where(step => step.Kind != StepKind.Wait)];
        await ConfirmAsync(session, steps);

        // The time that the operator took to answer does not count.
        using var wait = new CommandWait(session);
        var run = new ApplyRun(session, wait, file, session.Value(_move));
        var done = new List<ApplyStep>();
        ILookup<bool, ApplyStep> deletes = steps.ToLookup(step => step.Kind == StepKind.Delete);
        await DoAsync(deletes[false]);

        // A step may have been skipped, or only begun.
        if (deletes.Contains(true) && (await run.CheckAsync(now => now.OnlyDeletes)).OnlyDeletes)
        {
            await DoAsync(deletes[true]);
        }

        ApplyPlan left = steps.Length == 0 ? plan : await run.CheckAsync(now => now.IsEmpty);
        await run.SettleAsync();
        foreach (string note in left.Notes.Except(plan.Notes, StringComparer.Ordinal))
        {
            session.Output.Say($"note: {note}");
        }

        string outcome = left.IsEmpty
            ? "the volumes are as described"
            : "changes are under way; run the command again for the rest";
        return Answer(session, done, left, plan.IsEmpty ? null : outcome);

        Task DoAsync(IEnumerable<ApplyStep> shown) => run.DoAsync(shown, step =>
        {
            done.Add(step);
            session.Output.Say($"{(wait.IsWaived ? "accepted" : "done")}: {step}");
        });
    }

    private static async Task<VolumeFile> ReadAsync(AdminSession session, string path)
    {
        if (path == "-")
        {
            return await ParseAsync("standard input", session.Context.Input);
        }

        if (path.Length > 0 && !File.Exists(path))
        {
            throw new CommandException(ExitCode.NotFound, $"there is no file {path}");
        }

        using var reader = new StreamReader(path);
        return await ParseAsync(path, reader);
    }

    private static async Task<VolumeFile> ParseAsync(string name, TextReader reader)
    {
        char[] text = new char[FileExtent.MaxLetters + 1];
        int length = await reader.ReadBlockAsync(text);
        return length <= FileExtent.MaxLetters && !text.AsSpan(0, length).Contains('\0')
            ? VolumeFile.Parse(name, new string(text, 0, length))
            : throw new CommandException(ExitCode.Usage,
                $"{name} is not a text of at most {Sizes.Format(FileExtent.MaxLetters)}",
                "give a file of YAML or JSON in UTF-8");
    }

    private static async Task<IEnumerable<string>> LossesAsync(AdminSession session, ApplyPlan plan)
    {
        List<string?> losses = [];
        foreach (ApplyStep step in plan.Steps)
        {
            losses.Add(step switch
            {
                { Kind: StepKind.Delete } =>
                    await Losses.OfDeletionAsync(session, step.Wanted.Name) is { } manual
                        ? $"{manual} will be deleted too" : null,
                { Kind: StepKind.SetReplicas, Wanted.Replicas: { } count } =>
                    Losses.OfReplicas(step.Found!, count),
                { Kind: StepKind.Label, Found: { } found } =>
                    await ScheduleLosses.OfLabelsAsync(session, found, step.Wanted.Labels),
                { Kind: StepKind.SetStandby } =>
                    await Losses.OfPointsAsync(session, step.Found!.Standby!, step.Wanted.Standby!),
                { Kind: StepKind.SetSchedule } => await LossOfScheduleAsync(session, step.Wanted),
                _ => null,
            });
        }

        return losses.OfType<string>();
    }

    // Also refuses a backup schedule that would fail on this host, before anything is changed.
    private static async Task<string?> LossOfScheduleAsync(AdminSession session, VolumeSpec entry)
    {
        if (entry.Schedule!.Backups is { } backups)
        {
            await BackupScheduleOptions.RequireUsableAsync(backups, session.Context.Time, session.Ended);
        }

        return await new ScheduleLosses(session, entry.Schedule).FindAsync() is { } loss
            ? $"{entry.Title} {loss}" : null;
    }

    private static void Show(ApplyPlan plan, Output output)
    {
        foreach (ApplyStep step in plan.Steps)
        {
            output.Say(step.Kind switch
            {
                StepKind.Create or StepKind.CreateStandby or StepKind.AddReplica or StepKind.Attach
                    or StepKind.CreateService => $"+ {step}",
                StepKind.Delete or StepKind.RemoveReplica or StepKind.Detach or StepKind.DeleteService
                    or StepKind.DeleteSchedule => $"- {step}",
                _ => $"~ {step}",
            });
        }

        foreach (string note in plan.Notes)
        {
            output.Say($"note: {note}");
        }

        if (plan.IsEmpty)
        {
            output.Say("nothing differs");
        }
    }

    private async Task ConfirmAsync(AdminSession session, ApplyStep[] steps)
    {
        if (steps.Length == 0 || session.Value(AdminVerb.Yes))
        {
            return;
        }

        if (!session.Context.HasOperator || session.Output.IsJson || session.Value(_file) == "-")
        {
            throw new CommandException(ExitCode.Usage,
                "nothing was changed",
                $"this command cannot ask for confirmation here, so it needs {AdminVerb.Yes.Name} or " +
                $"{_dryRun.Name}");
        }

        session.Output.Ask("make these changes? [y/N] ");
        string? answer = await session.Context.Input.ReadLineAsync(session.Ended);
        if (answer?.Trim().ToUpperInvariant() is not ("Y" or "YES"))
        {
            throw new CommandException(ExitCode.Failure, "nothing was changed");
        }

        foreach (ApplyStep deletion in steps.Where(step => step.Kind == StepKind.Delete))
        {
            _ = await DeletionPrompt.ConfirmAsync(session, deletion.Wanted.Name);
        }
    }

    private static int Answer(
        AdminSession session, IReadOnlyList<ApplyStep> steps, ApplyPlan left, string? text) =>
        session.Output.Answer(
            steps.Count > 0,
            new ApplyReport(
                !left.IsEmpty,
                [.. steps.Select(
                    step => new StepReport(step.Wanted.Name, ValueWords.Of(step.Kind), step.Text))],
                left.Notes),
            ApplyJson.Default.ApplyReport,
            (_, output) =>
            {
                if (text is not null)
                {
                    output.Say(text);
                }
            });
}

/// <summary>The JSON of 'apply'.</summary>
/// <param name="Differs">Whether the cluster differs from the file when the command ends.</param>
/// <param name="Steps">What was done; with --dry-run, what would be done.</param>
/// <param name="Notes">What differs, but is left as it is on purpose.</param>
internal sealed record ApplyReport(
    bool Differs, IReadOnlyList<StepReport> Steps, IReadOnlyList<string> Notes);

/// <summary>A step as JSON.</summary>
/// <param name="Volume">
/// The name of the volume or, for an action that ends in -service or -schedule, of that.
/// </param>
internal sealed record StepReport(string Volume, string Action, string Text);

[JsonSourceGenerationOptions(WriteIndented = true, PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(ApplyReport))]
internal sealed partial class ApplyJson : JsonSerializerContext;
