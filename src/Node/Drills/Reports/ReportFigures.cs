using Ublk.Common;
using Ublk.Node.Drills.History;

namespace Ublk.Node.Drills.Reports;

/// <summary>A figure of two drills.</summary>
internal sealed record ComparedFigure(string Name, double? Earlier, double? Later);

/// <summary>The result of 'drill compare'.</summary>
/// <param name="Earlier">The first drill, with its scenario and verdict.</param>
/// <param name="Later">The second.</param>
/// <param name="Differences">What was not the same, and so may explain a change.</param>
internal sealed record Comparison(
    string Earlier, string Later, IReadOnlyList<ComparedFigure> Figures, IReadOnlyList<string> Differences);

/// <summary>The figures of a report, by the names that every output gives them.</summary>
internal static class ReportFigures
{
    public static IEnumerable<(string Phase, LoadFigures? Load)> PhasesOf(DrillReport report) =>
    [
        ("before", report.SteadyState?.Before), ("during", report.SteadyState?.During),
        ("after", report.SteadyState?.After),
    ];

    /// <summary>The objectives and what was measured, for people.</summary>
    public static IEnumerable<(string Name, string Text)> ObjectivesOf(DrillReport report)
    {
        if (report.Point is { } point)
        {
            yield return ("point", $"{Phrase.And(point.Snapshots)}, with the data of {point.At:u}");
            yield return ("age", $"{point.AgeSeconds:F1} s");
            yield return ("time to serve", $"{point.ServeSeconds:F1} s");
            yield return ("check", report.Parameters.Check ?? "");
        }

        if (report.Service is { } service)
        {
            yield return ("outage", $"service {service.Name} did not answer at {service.Address} for " +
                $"{service.OutageSeconds:F2} s; the address was on {string.Join(", then ", service.Hosts)}");
        }

        if (report.RecoverySeconds is { } recovery)
        {
            yield return ("recovery",
                $"writes paused for {recovery:F2} s (objective: {report.Parameters.MaxRecoverySeconds} s)" +
                (report.LongestStallSeconds > recovery
                    ? $" after the fault, and for {report.LongestStallSeconds:F2} s in all" : ""));
        }

        if (report.ResyncSeconds is { } resync)
        {
            yield return ("resync", $"in sync {resync:F1} s after the fault (objective: " +
                $"{report.Parameters.MaxResyncSeconds} s)" +
                (report.ResyncBytes is { } bytes ? $"; up to {Sizes.Format(bytes)} were missing" : ""));
        }
    }

    public static Comparison Compare(DrillReport earlier, DrillReport later) => new(
        TitleOf(earlier), TitleOf(later),
        [.. NumbersOf(earlier)
            .Zip(NumbersOf(later), (one, other) => new ComparedFigure(one.Name, one.Value, other.Value))],
        [
            .. SettingsOf(earlier).Zip(SettingsOf(later)).Where(pair => pair.First != pair.Second)
                .Select(pair => $"{pair.First.Name}: {pair.First.Value}, then {pair.Second.Value}"),
        ]);

    private static string TitleOf(DrillReport report) =>
        $"{report.Id} {report.Scenario} {ReportText.WordOf(report.Verdict)}";

    private static IEnumerable<(string Name, double? Value)> NumbersOf(DrillReport report) =>
    [
        ("recovery, s", report.RecoverySeconds), ("longest stall, s", report.LongestStallSeconds),
        ("resync, s", report.ResyncSeconds), ("outage of the service, s", report.Service?.OutageSeconds),
        .. PhasesOf(report).SelectMany(one => ((string, double?)[])
        [
            ($"requests a second {one.Phase}", one.Load?.OperationsPerSecond),
            ($"median write {one.Phase}, ms", one.Load?.MedianMs),
            ($"p99 write {one.Phase}, ms", one.Load?.P99Ms),
            ($"errors {one.Phase}", one.Load?.Errors),
        ]),
    ];

    private static IEnumerable<(string Name, string Value)> SettingsOf(DrillReport report) =>
    [
        ("cluster", report.Cluster), ("scenario", report.Scenario), ("node", report.Fault?.Node ?? "none"),
        ("volume", report.Parameters.Volume ?? "none"), ("--for", $"{report.Parameters.Seconds}s"),
        ("--rate", $"{report.Parameters.Rate}"),
        ("version", string.Join(
            ' ', report.Nodes.Select(node => node.Version).Distinct(StringComparer.Ordinal))),
    ];
}
