using System.Globalization;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Reads the facts that are stored only as part of a sentence: in jobs and standbys below level 19, and in
/// audit records. These words are therefore part of a format. All other code decides by values.
/// </summary>
internal static class ReleasedTexts
{
    private const string NoSwitch = "it did not switch: ", Earlier = ". An earlier round failed: ";

    // The first match wins.
    private static readonly (string Prefix, JobKind Kind)[] s_jobKinds =
    [
        ("drain of node ", JobKind.NodeDrain), ("drain of disk ", JobKind.DiskDrain),
        ("balance of ", JobKind.Balance), ("maintenance of ", JobKind.Maintenance),
        ("replacement of node ", JobKind.NodeReplacement),
        ("replacement of replica ", JobKind.ReplicaReplacement),
        ("scrub ", JobKind.Scrub), ("rollback of ", JobKind.Rollback), ("clone of ", JobKind.Clone),
        ("catch-up of ", JobKind.CatchUp), ("unfinished change", JobKind.UnfinishedChange),
        ("rebuild", JobKind.Rebuild), ("automatic rebuild", JobKind.Rebuild),
        ("automatic scrub", JobKind.ScheduledScrub), ("automatic ", JobKind.Policy),
    ];

    public static JobKind KindOfJob(string title) =>
        Array.Find(s_jobKinds, one => title.StartsWith(one.Prefix, StringComparison.Ordinal)).Kind;

    public static uint? ReplicaOfJob(string title) =>
        title.Split(" of replica ", 2) is [_, var rest] &&
        uint.TryParse(rest.Split(' ')[0], CultureInfo.InvariantCulture, out uint id) ? id : null;

    public static bool IsCancellation(string? jobResult) =>
        jobResult?.StartsWith(JobRecord.Cancelled, StringComparison.Ordinal) == true;

    public static StandbyTrouble TroubleOf(string text)
    {
        (string? whyNoSwitch, string? failure) = (null, text);
        if (text.StartsWith(NoSwitch, StringComparison.Ordinal))
        {
            string[] parts = text[NoSwitch.Length..].Split(Earlier, 2);
            (whyNoSwitch, failure) = (parts[0], parts.ElementAtOrDefault(1));
        }

        return new StandbyTrouble(failure, ReasonOf(failure)) { WhyNoSwitch = whyNoSwitch };
    }

    /// <summary>The text from which <see cref="TroubleOf"/>, and release 0.5, get the values back.</summary>
    public static string TextOf(StandbyTrouble trouble)
    {
        string? failure = trouble.Reason == Reasons.NoSpace && ReasonOf(trouble.Failure) != Reasons.NoSpace
            ? $"there is not enough space: {trouble.Failure}" : trouble.Failure;
        return trouble.WhyNoSwitch is not { } why ? failure!
            : NoSwitch + why + (failure is null ? "" : Earlier + failure);
    }

    /// <summary>Whether an audit record of a request, with its subject and text, concerns a volume.</summary>
    /// <remarks>The subject is the name in the route, and the route that creates a volume has none.</remarks>
    public static bool IsRequestAbout(string volume, string subject, string text) =>
        text.StartsWith($"POST /v1/volumes {{\"name\":\"{volume}\"", StringComparison.Ordinal) ||
        (subject == volume && text.Split(' ') is [_, string path, ..] &&
            path.StartsWith("/v1/volumes/", StringComparison.Ordinal));

    private static string? ReasonOf(string? failure)
    {
        bool Says(string words) => failure?.Contains(words, StringComparison.OrdinalIgnoreCase) == true;

        if (Says("not enough space") || Says("no space") || Says("no room"))
        {
            return Reasons.NoSpace;
        }

        return Says("was demoted for") ? Reasons.Demoted : null;
    }
}
