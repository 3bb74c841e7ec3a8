using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.ControlPlane.Explain;

/// <summary>Whether two nodes have the volume, and whether a migration still explains that.</summary>
internal static class SharingCauses
{
    // Longer than nearly every live migration.
    private static readonly TimeSpan s_usualLimit = TimeSpan.FromHours(1);

    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Shared];

    private static IEnumerable<Finding> Shared(VolumeSituation s)
    {
        if (s.Facts.View.Sharing is not { Source: var source, Destination: var destination } sharing)
        {
            yield break;
        }

        // Only the operator knows on which node the guest runs, so no finding has an unshare as its command.
        string what = $"volume {s.Volume} is shared by nodes {source.Node} and {destination.Node}";
        string end = $"If the guest has migrated, run {OperatorCommand.Unshare(s.Volume, source.Node)}; if " +
            $"it stays, run {OperatorCommand.Unshare(s.Volume, destination.Node)}.";
        SharerView? broken = new[] { source, destination }.FirstOrDefault(one => one.Problem is not null);
        if (broken is not null)
        {
            yield return Findings.Of(FindingCode.SharedWithAbsent, Severity.Warning,
                $"{what}, but cannot be used on node {broken.Node}{Phrase.InParentheses(broken.Problem)}. " +
                $"{end} A node that does not answer needs --force.", OperatorCommand.Show(s.Volume));
        }
        else if (s.Facts.Now - sharing.Since > s_usualLimit)
        {
            yield return Findings.Of(FindingCode.Shared, Severity.Warning,
                $"{what}, for more than an hour now. A second user on the other node would corrupt its " +
                $"data. {end}", OperatorCommand.Show(s.Volume));
        }
        else
        {
            yield return Findings.Of(FindingCode.Shared, Severity.Note,
                $"{what} for a live migration: they take turns as its writer. {end}",
                OperatorCommand.Show(s.Volume));
        }
    }
}
