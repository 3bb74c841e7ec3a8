using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Node.Monitoring.Metrics;
using Ublk.Tests.Unit.Explain;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Monitoring;

/// <summary>The rules, the dashboard and their pages agree with the program.</summary>
public sealed class ShippedMonitoringTests
{
    private static readonly string s_rules = Read("deploy/prometheus/qublk.rules.yml");
    private static readonly string s_dashboard = Read("deploy/grafana/qublk.json");
    private static readonly string[] s_alerts = s_rules.Split("- alert: ")[1..];

    [Fact]
    public void ThePageListsTheCatalogue()
    {
        string page = Read("docs/reference/metrics.md");
        foreach (IReadOnlyList<Metric> metrics in new[] { MetricCatalog.OfNode, MetricCatalog.OfCluster })
        {
            string table = string.Concat(metrics.Select(metric => $"| `{metric.Name}` | " +
                $"{ValueWords.Of(metric.Kind)} | {string.Join(", ", metric.Labels)} | {metric.Help} |\n"));
            Assert.True(page.Contains($"---|\n{table}\n", StringComparison.Ordinal), $"it lacks:\n{table}");
        }
    }

    [Fact]
    public void ThePageListsTheAlerts() => Assert.Equal(
        s_alerts.Select(alert => $"{alert.Split('\n')[0]} {Field(alert, "for")} {CommandOf(alert)}"),
        Regex.Matches(Read("docs/reference/alert-rules.md"),
                @"(?m)^\| `(Qublk\w+)` .*\| (\w+) \| `(.*)` \|$")
            .Select(row => row.Result("$1 $2 $3")), StringComparer.Ordinal);

    [Fact]
    public void EveryAlertHasACommandThatTheProgramAccepts() => Assert.All(s_alerts, alert => Assert.True(
        CommandOf(alert) == "systemctl start qublk" || AdvisedCommands.ComplaintsOf(CommandOf(alert)) == "",
        CommandOf(alert)));

    [Fact]
    public void RulesAndPanelsNameOnlyMetricsThatExist() => Assert.All(
        Regex.Matches(s_rules + s_dashboard, @"(?<![:\w])(qublk_\w+?)(_bucket|_sum|_count)?\b"),
        name => Assert.Contains(MetricCatalog.All, metric => metric.Name == name.Groups[1].Value));

    [Fact]
    public void EveryWarningAndCriticalFindingHasOneAlert()
    {
        var random = new Random(1);
        VolumeFacts Facts() => new RandomFacts(
            [.. Enumerable.Range(0, 240).Select(_ => random.Next(4) == 0 ? random.Next(1000) : 0)]).Make();
        (string Code, string Severity)[] findings =
        [
            .. Enumerable.Range(0, 5000).SelectMany(_ => VolumeExplainer.Explain(Facts()))
                .Select(finding => (finding.Code, finding.Severity)).Distinct(),
        ];
        Assert.True(findings.Length >= 100, $"the random facts reach only {findings.Length} findings");
        Assert.All(findings, finding => Assert.Equal(
            (finding, finding.Severity is Severity.Critical or Severity.Warning ? 1 : 0),
            (finding, s_alerts.Count(alert => Covers(alert, finding.Code, finding.Severity)))));
    }

    [Fact]
    public void PanelsLieSideBySideAndUseTheChosenDataSource()
    {
        using var document = JsonDocument.Parse(s_dashboard);
        JsonElement[] panels = [.. document.RootElement.GetProperty("panels").EnumerateArray()];
        Assert.Distinct(panels.Select(panel => panel.GetProperty("id").GetInt32()));
        var cells = new HashSet<(int X, int Y)>();
        foreach (JsonElement panel in panels)
        {
            int At(string name) => panel.GetProperty("gridPos").GetProperty(name).GetInt32();
            Assert.All(
                Enumerable.Range(At("x"), At("w")).SelectMany(
                    x => Enumerable.Range(At("y"), At("h")).Select(y => (x, y))),
                cell => Assert.True(cell.x < 24 && cells.Add(cell), $"{panel.GetProperty("title")}"));
            Assert.True(panel.GetProperty("type").GetString() == "row" ||
                panel.GetProperty("datasource").GetProperty("uid").GetString() == "${datasource}");
        }
    }

    private static string Read(string file) => File.ReadAllText(Repository.Full(file));

    private static string Field(string alert, string name) =>
        Regex.Match(alert, $@"(?m)^ +{name}: (.*)$").Groups[1].Value;

    private static string CommandOf(string alert) => Regex.Replace(
        Field(alert, "command"), @"\{\{ \$labels\.(\w+) \}\}",
        label => label.Groups[1].Value.ToUpperInvariant());

    // An alert on a node stands for that finding of all its volumes. The others select findings.
    private static bool Covers(string alert, string code, string severity) => Field(alert, "code") is
        { Length: > 0 } own
        ? severity == Severity.Warning &&
            own == code.Replace("-expired", "-expires", StringComparison.Ordinal)
        : Regex.Matches(alert, @"finding:max\{[^}]*\}").Any(selector =>
            Regex.Matches(selector.Value, "(?<label>\\w+)(?<how>[=!]~?=?)\"(?<value>[^\"]*)\"").All(matcher =>
                Regex.IsMatch(
                    matcher.Groups["label"].Value == "code" ? code : severity,
                    $"^(?:{matcher.Groups["value"]})$") == (matcher.Groups["how"].Value[0] == '=')));
}
