using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>How old a standby's data is, and why.</summary>
internal static class StandbyCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Age, Diverged, Demoted];

    private static IEnumerable<Finding> Age(VolumeSituation s)
    {
        if (s.Facts.View.Standby is not { IsPaused: not true } standby)
        {
            yield break;
        }

        if (standby.IsSwitching == true)
        {
            yield return Findings.Of(
                FindingCode.StandbySwitching, Severity.Note, $"{StandbyRules.Switching(s.Volume)}.", null);
        }

        string has = standby.AgeSeconds is { } age
            ? $"has the data of {standby.PointAt:u}, which is {Durations.Format((long)age)} old"
            : "has no recovery point";
        string why = WhyBehind(standby);
        if (standby.Fallback is not null)
        {
            why += $" If its source is lost, 'qublk standby promote {s.Volume} --force' returns to what it " +
                "held before it began to follow.";
        }

        string every = $"every {Durations.Format(standby.EverySeconds)}";
        if (standby.IsBehind)
        {
            yield return Findings.Of(FindingCode.StandbyBehind, Severity.Warning,
                $"standby {s.Volume} {has}, but should follow its source {every}. {why}",
                OperatorCommand.ListStandbys);
        }
        else if (standby.Problem is not null)
        {
            yield return Findings.Of(FindingCode.StandbyFailed, Severity.Warning,
                $"standby {s.Volume} {has}. {why}", OperatorCommand.ListStandbys);
        }
        else
        {
            yield return Findings.Of(FindingCode.Standby, Severity.Ok,
                $"standby {s.Volume} {has}. It follows its source {every}, and cannot be attached before " +
                "it is promoted.", null);
        }
    }

    private static string WhyBehind(StandbyView standby)
    {
        if (standby.Problem is { } problem)
        {
            return $"Its last round failed{Phrase.InParentheses(problem)}, and is tried again.";
        }

        if (standby.Point is null)
        {
            return "It is receiving all data of its source.";
        }

        return "Its rounds take longer than that, or this cluster's metadata has no leader.";
    }

    private static IEnumerable<Finding> Diverged(VolumeSituation s)
    {
        if (s.Facts.View.Standby is { Diverged: { } name } standby)
        {
            yield return Findings.Of(FindingCode.StandbyDiverged, Severity.Note,
                $"snapshot {name} keeps what standby {s.Volume} had before, with writes that its source " +
                "may lack. " + (standby.Point is null
                    ? "It is the only complete state until a recovery point has arrived."
                    : "Delete it when you have saved what you need."),
                OperatorCommand.ListSnapshots(s.Volume));
        }
    }

    private static IEnumerable<Finding> Demoted(VolumeSituation s)
    {
        if (s.Facts.View.IsDemoted == true)
        {
            yield return Findings.Of(FindingCode.Demoted, Severity.Warning,
                $"volume {s.Volume} is read-only, because of a switch to its standby in another cluster. " +
                $"To follow that one, use 'qublk standby create {s.Volume} --from ACCESS'. Only if " +
                "none of its standbys was promoted or is switching (see 'qublk standby list' in their " +
                $"clusters), make this one writable again with 'qublk standby promote {s.Volume} --force'.",
                null);
        }
    }
}
