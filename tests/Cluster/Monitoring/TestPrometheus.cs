using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>A real Prometheus that scrapes a cluster every second, with the shipped rules sped up.</summary>
internal sealed class TestPrometheus : IAsyncDisposable
{
    /// <summary>After how long a scrub or a drill is overdue here.</summary>
    private const int OverdueSeconds = 3;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-prometheus-");
    private readonly HttpClient _api = new(new SocketsHttpHandler { UseProxy = false });
    private readonly Process _process;

    /// <summary>Starts it at the first node's address, which no other test has.</summary>
    /// <param name="scrapeConfigs">The section scrape_configs; null for plain HTTP to every node.</param>
    public TestPrometheus(TestCluster cluster, string? scrapeConfigs = null)
    {
        string listen = $"{cluster.Alpha.Address}:9090";
        _api.BaseAddress = new Uri($"http://{listen}/api/v1/");
        File.WriteAllText(
            PathOf("rules.yml"), Regex.Replace(Rules, @"(?m)^( +for:) \w+$", "$1 1s")
                .Replace("> 35 * 86400", $"> {OverdueSeconds}", StringComparison.Ordinal));
        scrapeConfigs ??= "scrape_configs: [{job_name: qublk, static_configs: [{targets: [" +
            string.Join(", ", cluster.Nodes.Select(node => $"'{node.Settings["web"]}'")) + "]}]}]";
        File.WriteAllText(PathOf("prometheus.yml"), $$"""
            global: {scrape_interval: 1s, evaluation_interval: 500ms}
            rule_files: [rules.yml]
            {{scrapeConfigs}}
            """);
        _process = Process.Start("/bin/sh",
        [
            "-c", "exec \"$@\" >\"$0\" 2>&1 </dev/null", PathOf("log"), "prometheus",
            $"--config.file={PathOf("prometheus.yml")}", $"--storage.tsdb.path={PathOf("data")}",
            $"--web.listen-address={listen}",
        ]);
        AppDomain.CurrentDomain.ProcessExit += Kill;
    }

    /// <summary>The directory of the shipped files.</summary>
    public static string Shipped { get; } = Path.Combine(Checkout.Root, "deploy/prometheus");

    /// <summary>The shipped rules.</summary>
    public static string Rules { get; } = File.ReadAllText(Path.Combine(Shipped, "qublk.rules.yml"));

    public static void SkipUnlessInstalled() => Assert.SkipUnless(
        Environment.GetEnvironmentVariable("PATH")!.Split(':').Any(
            directory => File.Exists(Path.Combine(directory, "promtool"))),
        "needs the package prometheus");

    /// <summary>The value of a series that a query found; NaN also for an infinite one.</summary>
    public static double ValueOf(JsonElement series) => double.TryParse(
        series.GetProperty("value")[1].GetString(), CultureInfo.InvariantCulture, out double value)
        ? value : double.NaN;

    /// <summary>Waits until the series that a query finds now are as wanted, and returns them.</summary>
    public async Task<JsonElement[]> UntilAsync(string query, Func<JsonElement[], bool> isSo)
    {
        JsonElement[]? found = null;
        await Wait.UntilAsync(
            async () => (found = await TryAsync(query)) is not null && isSo(found),
            () => $"{query} finds " + (found is null ? $"no Prometheus: {File.ReadAllText(PathOf("log"))}"
                : $"[{string.Join(", ", found)}]"));
        return found!;
    }

    /// <summary>Waits until a query finds something.</summary>
    public Task<JsonElement[]> UntilAnyAsync(string query) => UntilAsync(query, found => found.Length > 0);

    /// <summary>Waits until a query finds nothing.</summary>
    public Task UntilNoneAsync(string query) => UntilAsync(query, found => found.Length == 0);

    public async ValueTask DisposeAsync()
    {
        AppDomain.CurrentDomain.ProcessExit -= Kill;
        _process.Kill();
        await _process.WaitForExitAsync();
        _process.Dispose();
        _api.Dispose();
        _directory.Delete(recursive: true);
    }

    private void Kill(object? sender, EventArgs arguments) => _process.Kill();

    private string PathOf(string name) => Path.Combine(_directory.FullName, name);

    // Null while Prometheus starts. A query that it refuses fails the test.
    private async Task<JsonElement[]?> TryAsync(string query)
    {
        try
        {
            using HttpResponseMessage reply =
                await _api.GetAsync($"query?query={Uri.EscapeDataString(query)}");
            if (reply.StatusCode == System.Net.HttpStatusCode.ServiceUnavailable)
            {
                return null;
            }

            string text = await reply.Content.ReadAsStringAsync();
            Assert.True(reply.IsSuccessStatusCode, $"{query}: {text}");
            using var document = JsonDocument.Parse(text);
            JsonElement found = document.RootElement.GetProperty("data").GetProperty("result").Clone();
            return [.. found.EnumerateArray()];
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }
}
