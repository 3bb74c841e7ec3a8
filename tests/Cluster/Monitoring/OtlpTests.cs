using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>Daemons that export to collectors: alpha over HTTP, beta and gamma over gRPC.</summary>
public sealed class OtlpTests
{
    [Fact]
    public async Task MetricsAndTracesArriveAndAHungCollectorHoldsNothingUp()
    {
        await using TestCollector http = await TestCollector.StartAsync(isGrpc: false);
        await using TestCollector grpc = await TestCollector.StartAsync(isGrpc: true);
        await using TestCluster cluster = await TestCluster.StartAsync(set: node => Export(
            node, node.Name == "alpha"
                ? [$"OTEL_EXPORTER_OTLP_ENDPOINT={http.Url}", "OTEL_EXPORTER_OTLP_COMPRESSION=gzip"]
                : [$"OTEL_EXPORTER_OTLP_ENDPOINT={grpc.Url}", "OTEL_EXPORTER_OTLP_PROTOCOL=grpc",
                    "OTEL_SERVICE_NAME=store"]));
        await cluster.GuardAsync(async () =>
        {
            await MetricsAsync(cluster.Alpha, http);
            await TracesAsync(cluster, () => [.. http.Spans, .. grpc.Spans]);
            Assert.Contains(grpc.Metrics, sent => sent.One(1).Attributes(1)["service.name"] == "store");
            Assert.DoesNotContain("do not reach", cluster.Alpha.ReadLog(), StringComparison.Ordinal);

            // Its requests time out only after an hour, so any wait for them fails the test.
            http.Hangs = true;
            await cluster.Alpha.DoAsync("volume", "detach", "logs");
            await Wait.UntilAsync(() => Task.FromResult(http.Hung == 2), () => "not both signals hang");
            await cluster.Alpha.DoAsync("volume", "attach", "logs", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("logs"), "logs");
            await load.FinishAsync();
            await cluster.Alpha.TerminateAsync();

            await http.DisposeAsync();
            await cluster.Alpha.StartAsync();
            await Wait.UntilAsync(
                async () =>
                {
                    // Traces are only sent when there is a span, and their export starts after the node.
                    _ = await cluster.Alpha.AskAsync("volume", "scrub", "missing");
                    return ((string[])["metrics", "traces"]).All(signal => cluster.Alpha.ReadLog()
                        .Contains($"{signal} do not reach http://127.0.0.1", StringComparison.Ordinal));
                },
                () => "an absent collector is not reported");
            await cluster.Alpha.TerminateAsync();

            Export(cluster.Alpha, "OTEL_EXPORTER_OTLP_ENDPOINT=127.0.0.1");
            await cluster.Alpha.RefusesToStartAsync(2, "OTEL_EXPORTER_OTLP_ENDPOINT must be a URL");
        });
    }

    private static void Export(TestNode node, params string[] variables)
    {
        node.Settings["telemetry"] = "otlp";
        node.Program =
        [
            "env", "no_proxy=127.0.0.1", "OTEL_METRIC_EXPORT_INTERVAL=500", "OTEL_BSP_SCHEDULE_DELAY=200",
            "OTEL_EXPORTER_OTLP_TIMEOUT=3600000", $"OTEL_EXPORTER_OTLP_HEADERS={TestCollector.Headers}",
            "OTEL_RESOURCE_ATTRIBUTES=site=north", .. variables, .. Qublk.Command,
        ];
    }

    private static async Task MetricsAsync(TestNode node, TestCollector collector)
    {
        ReceivedPoint[] OfVolume() => collector.Metrics.LastOrDefault() is not { } last ? []
            : [.. ReceivedPoint.Of(last).Where(point => point.Labels.GetValueOrDefault("volume") == "db")];

        await node.DoAsync("volume", "create", "db", "--size", "16M");
        await node.DoAsync("volume", "attach", "db", "--nbd");
        await using (BlockLoad load = await BlockLoad.StartAsync(node.SocketOf("db"), "db"))
        {
            await load.FinishAsync();
        }

        ProtobufMessage? Writes(string name) =>
            OfVolume().FirstOrDefault(point => point.Name == name && point.Labels["kind"] == "write")?.Point;
        await Wait.UntilAsync(
            () => Task.FromResult(Writes("qublk_request_duration_seconds") is { } durations &&
                durations.Number(4) > 0 && durations.Real(5) > 0 &&
                durations.Numbers(6).Sum() == durations.Number(4) &&
                durations.Number(4) == Writes("qublk_requests_total")?.Real(4)),
            () => "the histogram does not count the writes");
        Dictionary<string, string> resource = collector.Metrics.Last().One(1).Attributes(1);
        Assert.Equal(
            ("qublk", "alpha", "north"),
            (resource["service.name"], resource["qublk.node"], resource["site"]));

        await node.DoAsync("volume", "detach", "db");
        await node.DoAsync("volume", "delete", "db", "--yes");
        await Wait.UntilAsync(() => Task.FromResult(OfVolume().Length == 0), () => "series of db remain");
    }

    private static async Task TracesAsync(TestCluster cluster, Func<ReceivedSpan[]> spans)
    {
        async Task<ReceivedSpan> FindAsync(string name, Func<ReceivedSpan, bool> isIt)
        {
            ReceivedSpan? found = null;
            await Wait.UntilAsync(
                () => Task.FromResult(
                    (found = spans().FirstOrDefault(one => one.Name == name && isIt(one))) is not null),
                () => $"no such span '{name}' among {string.Join(", ", spans().Select(one => one.Name))}");
            return found!;
        }

        ReceivedSpan create = await FindAsync("POST /v1/volumes", span => span.Node == "alpha");
        ReceivedSpan answered = await FindAsync("POST /v1/replicas/make", span => span.Node == "beta");
        _ = await FindAsync(
            "POST /v1/replicas/make", asked => asked.IsChildOf(create) && answered.IsChildOf(asked));

        _ = await cluster.Alpha.AskAsync("volume", "scrub", "missing");
        _ = await FindAsync(
            "POST /v1/volumes/{name}/scrub",
            span => span.Problem.Contains("missing", StringComparison.Ordinal));

        await cluster.Gamma.DoAsync("volume", "create", "logs", "--size", "16M", "--failover", "auto");
        await cluster.Gamma.DoAsync("volume", "attach", "logs", "--nbd");
        await cluster.Alpha.DoAsync("volume", "scrub", "logs");
        ReceivedSpan step = await FindAsync("scrub", span => span.Volume == "logs");
        _ = await FindAsync("job", step.IsChildOf);

        await cluster.Gamma.KillAsync();
        _ = await FindAsync("failover", span => span.Volume == "logs");
        _ = await cluster.NextHostAsync("logs", cluster.Gamma);
        await cluster.Gamma.StartAsync();
        Assert.All(spans(), span => Assert.DoesNotMatch("heartbeat|report|view|barrier|jobs/", span.Name));
    }
}
