using System.Globalization;
using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Http;
using Ublk.Common;
using Ublk.Node.Monitoring.Web;

namespace Ublk.Node.Monitoring.Page;

/// <summary>The paths of the status page: its files, its data, and the reports of drills.</summary>
internal static class PageRoutes
{
    private const int UsualRows = 25;
    private const int MostRows = 500;
    private const int LongestFilter = 200;
    private const int LargestReportBytes = 16 << 20;

    // A report is a file from any node's disk. It gets an origin of its own, and may run and load nothing.
    private const string ReportPolicy =
        "sandbox; default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

    public static IEnumerable<WebRoute> Of(MonitoringContext services) =>
        Of(new NodePageSource(services), services.Context.Time);

    public static IEnumerable<WebRoute> Of(IPageSource source, TimeProvider time)
    {
        var service = new StatusPageService(source, time);
        PageJson json = PageJson.Compact;
        return
        [
            new("/", context => PageAssets.WriteAsync(context, "index.html")),
            new("/page/{file}", context => PageAssets.WriteAsync(context, PartOf(context, "file"))),
            new("/data/answer", context => WriteAnswerAsync(context, service)),
            new("/data/cluster", context => WriteAsync(
                context, service.ClusterAsync(FilterOf(context), RowsOf(context), OrderOf(context)),
                json.ClusterPage)),
            new("/data/load", context => WriteAsync(
                context, service.PlotAsync($"{context.Request.Query["volume"]}"), json.Plot)),
            new("/data/events", context => WriteAsync(context, service.EventsAsync(), json.EventsPage)),
            new("/data/drills", context => WriteAsync(context, service.DrillsAsync(), json.DrillsView)),
            new("/drills/{drill}", context => WriteReportAsync(context, source)),
        ];
    }

    private static string PartOf(HttpContext context, string name) => $"{context.Request.RouteValues[name]}";

    private static string FilterOf(HttpContext context) =>
        $"{context.Request.Query["filter"]}" is { Length: <= LongestFilter } filter ? filter
        : throw new CommandException(ExitCode.Usage, $"a filter has at most {LongestFilter} characters");

    private static VolumeOrder OrderOf(HttpContext context) =>
        VolumeOrder.Parse($"{context.Request.Query["sort"]}");

    private static int RowsOf(HttpContext context)
    {
        string text = $"{context.Request.Query["rows"]}";
        if (text.Length == 0)
        {
            return UsualRows;
        }

        if (!int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int rows) ||
            rows > MostRows)
        {
            throw new CommandException(ExitCode.Usage, $"rows must be a number from 0 to {MostRows}");
        }

        return rows;
    }

    // With the age, the browser knows how old a yes is without trusting this host's clock.
    private static Task WriteAnswerAsync(HttpContext context, StatusPageService service)
    {
        (Task<LossAnswer> reading, TimeSpan age) = service.Answer();
        context.Response.Headers["Qublk-Age-Ms"] = $"{Math.Ceiling(age.TotalMilliseconds)}";
        return WriteAsync(context, reading, PageJson.Compact.LossAnswer);
    }

    private static async Task WriteAsync<T>(HttpContext context, Task<T> reading, JsonTypeInfo<T> type)
    {
        T value = await reading.WaitAsync(context.RequestAborted);
        await context.Response.WriteAsJsonAsync(value, type, contentType: null, context.RequestAborted);
    }

    private static async Task WriteReportAsync(HttpContext context, IPageSource source)
    {
        string drill = PartOf(context, "drill");
        using var page = new MemoryStream();
        while (await source.ReportAsync(drill, (int)page.Length) is [_, ..] part)
        {
            await page.WriteAsync(part, context.RequestAborted);
            if (page.Length > LargestReportBytes)
            {
                throw new CommandException(ExitCode.BadImage,
                    $"the report of drill {drill} is too large to show",
                    $"save it: qublk drill report {drill} --html FILE");
            }
        }

        context.Response.Headers.ContentSecurityPolicy = ReportPolicy;
        context.Response.ContentType = "text/html; charset=utf-8";
        await context.Response.Body.WriteAsync(page.ToArray(), context.RequestAborted);
    }
}
