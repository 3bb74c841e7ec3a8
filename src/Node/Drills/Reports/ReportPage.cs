using System.Net;

namespace Ublk.Node.Drills.Reports;

/// <summary>A report as one HTML page without scripts, which loads nothing from elsewhere.</summary>
internal static class ReportPage
{
    private const string Style = """
        :root { color-scheme: light dark; --ink: #1c2128; --dim: #57606a; --line: #d0d7de; --paper: #fff;
          --pass: #116329; --fail: #b3261e; --inconclusive: #7d4e00; --plot: #0b5cad; --band: #fde9c8; }
        @media (prefers-color-scheme: dark) { :root { --ink: #e6edf3; --dim: #9da7b1; --line: #3d444d;
          --paper: #0d1117; --pass: #56d364; --fail: #ff8a80; --inconclusive: #e3b341; --plot: #6cb6ff;
          --band: #3d2e14; } }
        body { font: 16px/1.5 system-ui, sans-serif; color: var(--ink); background: var(--paper);
          max-width: 60rem; margin: 2rem auto; padding: 0 1rem; overflow-wrap: break-word; }
        h1 { margin-bottom: 0; } h2 { font-size: 1.15rem; margin: 2rem 0 .5rem; }
        .pass { color: var(--pass); } .fail { color: var(--fail); }
        .inconclusive { color: var(--inconclusive); }
        .wide { overflow-x: auto; } table { border-collapse: collapse; font-size: .9rem; }
        th, td { text-align: left; vertical-align: top; padding: .25rem 1rem .25rem 0;
          border-bottom: 1px solid var(--line); } th, td:not(:last-child) { white-space: nowrap; }
        figure { margin: 0; } figcaption, footer { color: var(--dim); font-size: .9rem; }
        footer { margin: 2rem 0; }
        svg { width: 100%; min-width: 40rem; } svg text { fill: var(--dim); font-size: 13px; }
        .grid { stroke: var(--line); } .band { fill: var(--band); } .error { stroke: var(--fail); }
        .range { stroke: var(--plot); opacity: .4; } .median { fill: var(--plot); }
        .event { fill: var(--ink); }
        """;

    public static string Of(DrillReport report)
    {
        string verdict = ReportText.WordOf(report.Verdict);
        string title = Text(report.Scenario + (report.Fault is { } fault ? $" on node {fault.Node}" : ""));
        return $"""
            <!DOCTYPE html>
            <html lang="en"><head><meta charset="utf-8">
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <meta http-equiv="Content-Security-Policy"
              content="default-src 'none'; style-src 'unsafe-inline'">
            <title>{verdict}: {title}, drill {Text(report.Id)}</title>
            <style>{Style}</style></head><body><main>
            <h1><span class="{verdict.ToLowerInvariant()}">{verdict}</span>: {title}</h1>
            <p>{Text(report.Summary)}</p>
            {List("Why", report.Reasons)}
            {List("What was proven", report.Shown)}
            {List("What this drill does not prove", report.NotShown)}
            {(report.Latency.Count == 0 ? "" : "<h2>Writes before, during and after the fault</h2>")}
            {LatencyPlot.Of(report)}
            {Table(null, ReportText.PhaseColumns, ReportText.PhaseRowsOf(report))}
            {Table("The drill", null, FactsOf(report))}
            {List("Observed, and not part of the verdict", report.Observations)}
            {Table("Self-test of the judge", ["planted error", "block", "found"], report.SelfTest.Select(
                one => (string[])[one.Kind, $"{one.Block}", one.IsFound ? "yes" : "no"]))}
            {Table("Timeline of all nodes", ["second", "node", "event", "what happened"],
                report.Timeline.Select(one => (string[])[$"{one.Second:F2}", one.Node, one.Kind, one.Text]))}
            {List("Prechecks", report.Prechecks.Select(check => check.Text))}
            {Table("Nodes", ["node", "version", "clock within", "last audit record"], report.Nodes.Select(
                node => (string[])[node.Name, node.Version, $"{node.ClockUncertaintyMs} ms",
                    node.Audit is { } head ? $"{head.Seq}, SHA-256 {head.Sha256}" : "unknown"]))}
            </main><footer>The signed report.json holds the hash of this page. To check both:
            <code>qublk drill verify DIRECTORY --authority authority.pem</code></footer></body></html>

            """;
    }

    /// <summary>Makes any text safe for HTML.</summary>
    public static string Text(string text) => WebUtility.HtmlEncode(text);

    private static IEnumerable<string[]> FactsOf(DrillReport report) =>
    [
        ["drill", $"{report.Id}, level {report.Level}, cluster {report.Cluster}"],
        ["time", $"{report.BeganAt:u} to {report.EndedAt:u}"],
        ["started by", $"{report.StartedBy} on node {report.Coordinator}"],
        ["reason", report.Parameters.Reason ?? "none given"],
        .. report.Affected.Select(one => (string[])["affected", $"volume {one.Volume} {one.Effect}"]),
        .. report.Fault is not { } fault ? [] : (string[][])
        [
            ["means", fault.Means],
            [
                "fault", $"from second {fault.BeginSecond:F2} to " +
                (fault.EndSecond is { } end ? $"{end:F2}" : "an unknown time") +
                $"; its deadline was {fault.DeadlineSecond:F2}",
            ],
            .. fault.Proof.Select(proof => (string[])["proof", proof]),
            ["undone", fault.UndoConfirmedBy ?? "not confirmed"],
        ],
        .. ReportFigures.ObjectivesOf(report).Select(one => (string[])[one.Name, one.Text]),
    ];

    private static string List(string title, IEnumerable<string> lines) =>
        string.Concat(lines.Select(line => $"<li>{Text(line)}</li>\n")) is { Length: > 0 } items
            ? $"<h2>{title}</h2>\n<ul>\n{items}</ul>" : "";

    private static string Table(string? title, string[]? columns, IEnumerable<string[]> rows)
    {
        static string Row(string cell, string[] texts) =>
            $"<tr>{string.Concat(texts.Select(text => $"<{cell}>{Text(text)}</{cell}>"))}</tr>\n";
        return string.Concat(rows.Select(row => Row("td", row))) is not { Length: > 0 } body ? ""
            : (title is null ? "" : $"<h2>{title}</h2>\n") + "<div class=\"wide\" tabindex=\"0\"><table>\n" +
            $"{(columns is null ? "" : Row("th", columns))}{body}</table></div>";
    }
}
