using System.Globalization;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Reads the facts that released programs store or send only as part of a sentence. These words are therefore
/// part of a format, and must not change. All other code decides by the values that this class returns.
/// </summary>
/// <remarks>
/// Today's program stores jobs and standbys in the same form. A new member would need a level, and then every
/// job and every failed round would rule out a downgrade.
/// </remarks>
internal static class ReleasedTexts
{
    /// <summary>Occurs in every refusal of a source that was demoted for another standby.</summary>
    public const string WasDemoted = "was demoted for";

    private const string NoSwitch = "it did not switch: ", Earlier = ". An earlier round failed: ";

    // The first match wins.
    private static readonly (string Prefix, JobKind Kind)[] s_jobKinds =
    [
        (JobRecord.NodeDrainTitle, JobKind.NodeDrain), (JobRecord.DiskDrainTitle, JobKind.DiskDrain),
        (JobRecord.BalanceTitle, JobKind.Balance), (JobRecord.MaintenanceTitle, JobKind.Maintenance),
        (ReplaceNode.TitleOf(""), JobKind.NodeReplacement),
        (JobRecord.ReplacementTitle, JobKind.ReplicaReplacement),
        ("scrub ", JobKind.Scrub), ("rollback of ", JobKind.Rollback), ("clone of ", JobKind.Clone),
        (JobRecord.CatchUpTitle, JobKind.CatchUp), ("unfinished change", JobKind.UnfinishedChange),
        ("rebuild", JobKind.Rebuild), (JobRecord.UpkeepTitle + "rebuild", JobKind.Rebuild),
        (JobRecord.ScrubTitle, JobKind.ScheduledScrub), (JobRecord.UpkeepTitle, JobKind.Policy),
    ];

    public static JobKind KindOfJob(string title) =>
        Array.Find(s_jobKinds, one => title.StartsWith(one.Prefix, StringComparison.Ordinal)).Kind;

    /// <summary>The node, volume and replica that a job's title names; null for each that it lacks.</summary>
    public static (string? Node, string? Volume, uint? Replica) SubjectsOfJob(string title)
    {
        string? After(string words) => title.Split(words, 2).ElementAtOrDefault(1)?.Split(' ')[0];

        // These list bare names, and a volume may be called "node".
        if (KindOfJob(title) is JobKind.Rollback or JobKind.Clone)
        {
            return default;
        }

        bool hasReplica = uint.TryParse(After(" of replica "), CultureInfo.InvariantCulture, out uint id);
        return (After(" of node "), After(" of volume "), hasReplica ? id : null);
    }

    public static bool IsCancellation(string? jobResult) =>
        jobResult?.StartsWith(JobRecord.Cancelled, StringComparison.Ordinal) == true;

    /// <summary>A failed round's text, from which <see cref="ReasonOfRound"/> gets its reason back.</summary>
    public static string ProblemOfRound(Exception failure) =>
        Reasons.Of(failure) == Reasons.NoSpace && ReasonOfRound(ScheduleRules.Fitted(failure.Message)) is null
            ? $"there is not enough space: {failure.Message}" : failure.Message;

    /// <summary>One of <see cref="Reasons"/> for a failed round of a standby; null for none.</summary>
    public static string? ReasonOfRound(string? problem) => problem is not null &&
        (problem.Contains("not enough space", StringComparison.OrdinalIgnoreCase) ||
            problem.Contains("no space", StringComparison.OrdinalIgnoreCase) ||
            problem.Contains("no room", StringComparison.Ordinal)) ? Reasons.NoSpace : null;

    /// <summary>Whether a round has failed because its source, which answers, was demoted.</summary>
    public static bool IsRefusalOfDemoted(string? problem) =>
        problem?.Contains(WasDemoted, StringComparison.Ordinal) == true;

    /// <summary>The <see cref="StandbyRecord.Problem"/> after a switch was given up.</summary>
    public static string JoinProblems(string whyNoSwitch, string? failure) =>
        NoSwitch + whyNoSwitch + (failure is null ? "" : Earlier + failure);

    /// <summary>The two parts of a <see cref="StandbyRecord.Problem"/>; either may be null.</summary>
    public static (string? WhyNoSwitch, string? Failure) SplitProblems(string? problem)
    {
        if (problem?.StartsWith(NoSwitch, StringComparison.Ordinal) != true)
        {
            return (null, problem);
        }

        string[] parts = problem[NoSwitch.Length..].Split(Earlier, 2);
        return (parts[0], parts.ElementAtOrDefault(1));
    }

    /// <summary>Whether an audit record of a request, with its subject and text, concerns a volume.</summary>
    /// <remarks>The subject is the name in the route, and the route that creates a volume has none.</remarks>
    public static bool IsRequestAbout(string volume, string subject, string text) =>
        text.StartsWith($"POST /v1/volumes {{\"name\":\"{volume}\"", StringComparison.Ordinal) ||
        (subject == volume && text.Split(' ') is [_, string path, ..] &&
            path.StartsWith("/v1/volumes/", StringComparison.Ordinal));

    /// <summary>Whether a daemon has refused a request because it does not know a part of the body.</summary>
    public static bool IsRefusalOfBody(string detail) =>
        detail.StartsWith("there is no member '", StringComparison.Ordinal) ||
        detail.EndsWith(" takes no body; send none", StringComparison.Ordinal);

    /// <summary>Release 0.1 demands a certificate on every peer route that it does not know.</summary>
    public static bool IsDemandForCertificate(string message) =>
        message.EndsWith("it shows no certificate", StringComparison.Ordinal);
}
