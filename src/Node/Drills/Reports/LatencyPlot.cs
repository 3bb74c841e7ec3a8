using System.Text;
using Ublk.Node.Drills.History;

namespace Ublk.Node.Drills.Reports;

/// <summary>
/// The picture of a report: write latency on a logarithmic scale, and each node's events below.
/// </summary>
internal sealed class LatencyPlot
{
    private const int Width = 960;
    private const int Left = 90;
    private const int Top = 24;
    private const int Bottom = 260;
    private const int Lane = 22;

    private readonly DrillReport _report;
    private readonly StringBuilder _svg = new();
    private readonly double _seconds;
    private readonly int _lowest;
    private readonly int _highest;

    private LatencyPlot(DrillReport report)
    {
        _report = report;
        _seconds = Math.Max(report.Latency[^1].Second, report.Fault?.EndSecond ?? 0) + 1;
        _lowest = (int)Math.Floor(Decade(report.Latency.Min(slice => slice.MedianMs) ?? 1));
        _highest = Math.Max(
            (int)Math.Ceiling(Decade(report.Latency.Max(slice => slice.MaxMs) ?? 1)), _lowest + 1);
    }

    private int End => Bottom + (Lane * (_report.Nodes.Count + 1));

    /// <summary>An HTML figure; empty for a drill without a load.</summary>
    public static string Of(DrillReport report) =>
        report.Latency.Count == 0 ? "" : new LatencyPlot(report).Draw();

    private static double Decade(double ms) => Math.Log10(Math.Max(ms, 0.01));

    private string Draw()
    {
        if (_report.Fault is { } fault)
        {
            (double from, double to) = (X(fault.BeginSecond), X(fault.EndSecond ?? fault.DeadlineSecond));
            Add($"<rect class='band' x='{from}' y='{Top}' width='{Math.Max(to - from, 2):F1}' " +
                $"height='{End - Top}'/><text x='{from}' y='{Top - 8}'>fault</text>");
        }

        DrawAxes();
        foreach (LatencySlice slice in _report.Latency)
        {
            double x = X(slice.Second);
            Add(slice is { MedianMs: { } median, MaxMs: { } most }
                ? $"<path class='range' d='M{x} {Y(median)}V{Y(most)}'/>" +
                $"<circle class='median' cx='{x}' cy='{Y(median)}' r='1.6'/>" : "");
            Add(slice.Errors > 0 ? $"<path class='error' d='M{x} {Bottom}v-12'/>" : "");
        }

        foreach ((int lane, ReportNode node) in _report.Nodes.Index())
        {
            int y = Bottom + (Lane * (lane + 1));
            Row(y, node.Name.Length > 12 ? node.Name[..11] + "…" : node.Name);
            foreach (TimelineEntry entry in _report.Timeline.Where(
                one => one.Node == node.Name && one.Second <= _seconds))
            {
                Add($"<circle class='event' cx='{X(entry.Second)}' cy='{y}' r='3'>" +
                    $"<title>{ReportPage.Text(entry.Text)}</title></circle>");
            }
        }

        return $"<figure><div class='wide' tabindex='0'><svg viewBox='0 0 {Width} {End + 24}' role='img' " +
            $"aria-label='Write latency over time; the table below has the figures'>\n{_svg}</svg></div>" +
            "<figcaption>Blue: the median write, with a line up to the slowest. A gap: no write was " +
            "acknowledged. Red: failed requests, also on a fenced host. " +
            "Below: the events of each node.</figcaption></figure>";
    }

    private void DrawAxes()
    {
        for (int decade = _lowest; decade <= _highest; decade++)
        {
            double ms = Math.Pow(10, decade);
            Row(Y(ms), decade < 3 ? $"{ms:0.##} ms" : $"{ms / 1000:0} s");
        }

        int step = ((int[])[1, 2, 5, 10, 20, 60, 120]).FirstOrDefault(one => _seconds / one <= 12, 600);
        for (int second = 0; second <= _seconds; second += step)
        {
            Add($"<text x='{X(second)}' y='{End + 16}' text-anchor='middle'>{second} s</text>");
        }
    }

    private void Row(double y, string label) => Add($"<path class='grid' d='M{Left} {y}H{Width}'/>" +
        $"<text x='{Left - 8}' y='{y + 4:F1}' text-anchor='end'>{ReportPage.Text(label)}</text>");

    private void Add(string element) => _svg.Append(element);

    private double X(double second) => Math.Round(Left + ((Width - Left - 20) * second / _seconds), 1);

    private double Y(double ms) =>
        Math.Round(Bottom - ((Bottom - Top) * (Decade(ms) - _lowest) / (_highest - _lowest)), 1);
}
