using System.Net;
using System.Text;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>The report of a soak as one page that needs no other file and no script.</summary>
internal static class SoakPage
{
    private const int Width = 560, Height = 200, Left = 52, Top = 10, Right = 14, Bottom = 24;

    private const string Style = """
        body { font: 15px/1.4 system-ui, sans-serif; color: #222; background: #fff; margin: 2em }
        main { display: grid; grid-template-columns: repeat(auto-fill, minmax(30em, 1fr)); gap: 1em 2em }
        figure { margin: 0 } figcaption { font-weight: 600 } pre { white-space: pre-wrap }
        svg text { font-size: 11px; fill: #555 } polyline { fill: none; stroke-width: 1.3 }
        .grid { stroke: #ddd } .event { stroke: #888; stroke-width: 2 } .failed { color: #b00020 }
        """;

    // From the palette of Okabe and Ito, whose colours stay apart for the colour-blind.
    private static readonly string[] s_colours = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00"];

    public static string Of(
        string headline, IReadOnlyList<Condition> conditions, IReadOnlyList<Sample> samples,
        IReadOnlyList<(int Day, string Title)> events)
    {
        var page = new StringBuilder("<!DOCTYPE html>\n<html lang='en'><meta charset='utf-8'>");
        page.Append($"<title>Soak of Ublk</title><style>{Style}</style>\n<h1>{Text(headline)}</h1>\n<ul>");
        foreach (Condition one in conditions)
        {
            page.Append(one.Holds == false ? "<li class='failed'>" : "<li>")
                .Append($"{MarkOf(one)} {Text(one.Text)}\n");
        }

        page.Append("</ul><p>The horizontal axis is the age in days. Its marks are the events.\n<main>");
        int days = Math.Max(1, samples.Select(one => one.Day).DefaultIfEmpty().Max());
        foreach (IGrouping<string, Sample> chart in
            samples.GroupBy(one => one.Measure, StringComparer.Ordinal))
        {
            Plot(page, chart, days, events);
        }

        page.Append("</main><h2>Events</h2><pre>");
        page.AppendJoin('\n', events.Select(one => Text($"Day {one.Day}: {one.Title}")));
        return page.Append("</pre></html>\n").ToString();
    }

    public static string MarkOf(Condition condition) =>
        condition.Holds switch { true => "[ok]", false => "[FAILED]", null => "[note]" };

    private static string Text(string text) => WebUtility.HtmlEncode(text);

    // 1, 2 or 5 times a power of ten, so that at most five steps reach the value.
    private static double StepFor(double most)
    {
        double power = Math.Pow(10, Math.Floor(Math.Log10(most / 5)));
        return ((double[])[1, 2, 5, 10]).First(factor => 5 * factor * power >= most) * power;
    }

    private static void Plot(
        StringBuilder page, IGrouping<string, Sample> chart, int days,
        IReadOnlyList<(int Day, string Title)> events)
    {
        double most = Math.Max(1, chart.Max(one => one.Value)), step = StepFor(most);
        int lines = (int)Math.Ceiling(most / step);
        double X(double day) => Math.Round(Left + (day / days * (Width - Left - Right)), 1);
        double Y(double value) =>
            Math.Round(Height - Bottom - (value / (lines * step) * (Height - Top - Bottom)), 1);
        page.Append($"<figure><figcaption>{Text(chart.Key)}</figcaption>")
            .Append($"<svg viewBox='0 0 {Width} {Height}' role='img' aria-label='{Text(chart.Key)}'>");
        foreach (double value in Enumerable.Range(0, lines + 1).Select(line => line * step))
        {
            page.Append($"<path class='grid' d='M{Left} {Y(value)}H{Width - Right}'/>")
                .Append($"<text x='{Left - 5}' y='{Y(value) + 4}' text-anchor='end'>{value:#,0.#}</text>");
        }

        for (int day = 0; day <= days; day += (int)Math.Ceiling(StepFor(days)))
        {
            page.Append($"<text x='{X(day)}' y='{Height - 4}' text-anchor='middle'>{day}</text>");
        }

        foreach ((int day, string title) in events.Where(one => one.Day <= days))
        {
            page.Append($"<path class='event' d='M{X(day)} {Y(0)}v6'><title>{Text(title)}</title></path>");
        }

        IGrouping<string, Sample>[] subjects = [.. chart.GroupBy(one => one.Subject, StringComparer.Ordinal)];
        foreach ((IGrouping<string, Sample> subject, string colour) in subjects.Zip(s_colours))
        {
            // A host that is away leaves a gap.
            foreach (IGrouping<int, Sample> run in subject.Index().GroupBy(
                one => one.Item.Day - one.Index, one => one.Item))
            {
                page.Append($"<polyline stroke='{colour}' points='")
                    .AppendJoin(' ', run.Select(one => $"{X(one.Day)},{Y(one.Value)}")).Append("'/>");
            }
        }

        page.Append("</svg>").AppendJoin(' ', subjects.Zip(s_colours, (subject, colour) =>
            $"<span style='color:{colour}'>&#9632;</span> {Text(subject.Key)}"));
        page.Append("</figure>\n");
    }
}
