using Microsoft.Extensions.Logging;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;
using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.Node.Hosting;
using Ublk.Node.Monitoring.Metrics;
using Ublk.Wire;

namespace Ublk.Node.Monitoring.Otlp;

/// <summary>Sends metrics and traces to an OpenTelemetry collector, once the daemon has a node.</summary>
internal sealed class OtlpExport : IAsyncDisposable
{
    // What the last spans may add to the daemon's stop.
    private const int FlushLimitMs = 1000;

    private readonly CancellationTokenSource _ending = new();
    private readonly MonitoringContext _services;
    private readonly OtlpSettings _settings;
    private readonly ILogger _log;
    private readonly Task _running;
    private HttpClient? _metricsHttp;
    private HttpClient? _tracesHttp;
    private TracerProvider? _traces;

    private OtlpExport(MonitoringContext services, MetricSource metrics, OtlpSettings settings)
    {
        (_services, _settings) = (services, settings);
        _log = services.Context.Logs.CreateLogger("qublk");
        _running =
            Background.WatchAsync("export of metrics", RunAsync(metrics, _ending.Token), _ending.Token);
    }

    private TimeProvider Time => _services.Context.Time;

    /// <summary>Starts the export; null if the settings ask for none.</summary>
    /// <exception cref="CommandException">An OTEL_ variable is wrong.</exception>
    public static IAsyncDisposable? Start(MonitoringContext services, MetricSource metrics) =>
        services.Settings.Telemetry == Telemetry.Off ? null
        : new OtlpExport(services, metrics, OtlpSettings.Read(Environment.GetEnvironmentVariable));

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await _running;
        _ = await Task.Run(() => _traces?.Shutdown(FlushLimitMs));
        _traces?.Dispose();
        _tracesHttp?.Dispose();
        _metricsHttp?.Dispose();
        _ending.Dispose();
    }

    // OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES come last, and win.
    private static ResourceBuilder ResourceOf(NodeIdentity node) => ResourceBuilder.CreateEmpty()
        .AddService("qublk", serviceVersion: ProgramVersion.Text, serviceInstanceId: node.Name)
        .AddAttributes(
        [
            new("qublk.node", node.Name), new("qublk.cluster", node.Cluster),
            new("host.name", Environment.MachineName),
        ])
        .AddEnvironmentVariableDetector();

    private async Task RunAsync(MetricSource metrics, CancellationToken ending)
    {
        DateTimeOffset start = Time.GetUtcNow();
        await _services.Host.Started.WaitAsync(ending);
        ResourceBuilder resource = ResourceOf(_services.Host.Required.Identity);
        if (_settings.Traces is { } traces)
        {
            StartTraces(traces, resource);
        }

        if (_settings.Metrics is { } target)
        {
            var encoder = new MetricEncoder(
                [.. resource.Build().Attributes.Select(
                    pair => KeyValuePair.Create(pair.Key, $"{pair.Value}"))],
                start);
            var health = new ExportHealth(_log, "metrics", target);
            using var timer = new PeriodicTimer(_settings.Interval, Time);
            do
            {
                health.Note(await ExportAsync(metrics, encoder, target, ending));
            }
            while (await timer.WaitForNextTickAsync(ending));
        }
    }

    private void StartTraces(OtlpTarget target, ResourceBuilder resource)
    {
        var health = new ExportHealth(_log, "traces", target);
        try
        {
            _tracesHttp = OtlpHttp.ClientOf(target);
            _traces = TraceExport.Start(target, _tracesHttp, resource, health);
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            // The library reads some variables itself. Volumes are being served by now.
            health.Note(failure.Message);
        }
    }

    // Nothing is kept for a second try: the next reading includes all that this one has counted.
    private async Task<string?> ExportAsync(
        MetricSource metrics, MetricEncoder encoder, OtlpTarget target, CancellationToken ending)
    {
        try
        {
            // Not at the start: a certificate file that is gone must not keep the daemon down.
            var sender = new MetricSender(target, _metricsHttp ??= OtlpHttp.ClientOf(target));
            IReadOnlyList<Sample> samples = await metrics.ReadAsync(ending).WaitAsync(ending);
            foreach (byte[] request in encoder.Encode(samples, Time.GetUtcNow()))
            {
                if (await sender.SendAsync(request, ending) is { } problem)
                {
                    return problem;
                }
            }

            return null;
        }
        catch (Exception failure) when (!ending.IsCancellationRequested)
        {
            return failure.Message;
        }
    }
}
