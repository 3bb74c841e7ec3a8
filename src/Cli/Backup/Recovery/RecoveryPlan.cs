using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>One step of 'backup recover'.</summary>
/// <param name="Kind">volume, snapshot-schedule, backup-schedule or service.</param>
/// <param name="Name">Its name; that of the volume for a volume's own schedule.</param>
/// <param name="Description">What it is made from.</param>
/// <param name="State">One of the constants.</param>
internal sealed record RecoveryStep(string Kind, string Name, string Description, string State)
{
    public const string Planned = "planned", Done = "done", Failed = "failed";

    /// <summary>It could disturb the original, and needs --take-over.</summary>
    public const string Held = "held";

    /// <summary>Why it has failed; null if it has not.</summary>
    public string? Problem { get; init; }

    internal Func<Task>? RunAsync { get; init; }

    /// <summary>The volumes without which it is not carried out.</summary>
    internal IReadOnlyList<string> Needs { get; init; } = [];
}

/// <summary>The plan of 'backup recover', and later its result.</summary>
/// <param name="Lost">The volumes for which no backup can be chosen.</param>
internal sealed record RecoveryPlan(
    string Repository, IReadOnlyList<RecoveryStep> Steps, IReadOnlyList<string> Notes,
    IReadOnlyList<string> Lost)
{
    /// <summary>
    /// The snapshots that undo a restore in place, as a rollback takes them; null for none.
    /// </summary>
    public IReadOnlyList<string>? Undo { get; init; }

    public static void Show(RecoveryPlan plan, Output output)
    {
        output.Table(
            ["KIND", "NAME", "STATE", "FROM"],
            plan.Steps.Select(step => new[] { step.Kind, step.Name, step.State, step.Description }));
        foreach (string note in plan.Notes)
        {
            output.Say(note);
        }

        if (plan.Undo is { } undo)
        {
            output.Say(
                $"The former contents stay for {SnapshotRecord.UndoDays} days. To get them back, detach " +
                "the volumes or stop their service, and run:" +
                string.Concat(undo.Select(words => $"\n  qublk snapshot rollback {words}")));
        }

        if (plan.Lost.Count > 0)
        {
            output.Say($"All backups of {Phrase.And(plan.Lost)} are passed over. To rescue a damaged one, " +
                "see --skip-damaged in 'qublk backup restore --help'.");
        }

        if (plan.Steps.Any(step => step.State == RecoveryStep.Held))
        {
            output.Say("The steps that are held could disturb the original cluster. Once it is gone for " +
                "good, repeat this command with --take-over.");
        }
    }
}
