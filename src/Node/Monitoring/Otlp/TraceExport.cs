using System.Diagnostics;
using OpenTelemetry;
using OpenTelemetry.Exporter;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;
using Ublk.Node.Common;

namespace Ublk.Node.Monitoring.Otlp;

/// <summary>Exports the spans of <see cref="Spans"/>, in batches and on a thread of the library.</summary>
internal static class TraceExport
{
    /// <summary>Starts the export. The library reads OTEL_BSP_ and OTEL_TRACES_SAMPLER itself.</summary>
    public static TracerProvider Start(
        OtlpTarget target, HttpClient http, ResourceBuilder resource, ExportHealth health)
    {
        var options = new OtlpExporterOptions
        {
            Endpoint = target.Endpoint,
            Protocol = target.IsGrpc ? OtlpExportProtocol.Grpc : OtlpExportProtocol.HttpProtobuf,
            Compression = target.IsCompressed ? OtlpExportCompression.GZip : OtlpExportCompression.None,
            TimeoutMilliseconds = (int)target.Timeout.TotalMilliseconds,
            Headers = null,
            HttpClientFactory = () => http,
        };
        foreach ((string name, string value) in target.Headers)
        {
            _ = http.DefaultRequestHeaders.TryAddWithoutValidation(name, value);
        }

        // The library throws on these values if they are not positive, or the batch exceeds the queue.
        var batch = new BatchExportActivityProcessorOptions();
        int queue = Math.Max(1, batch.MaxQueueSize);
        return Sdk.CreateTracerProviderBuilder().SetResourceBuilder(resource).AddSource(Spans.SourceName)
            .AddProcessor(new BatchActivityExportProcessor(
                new WatchedExporter(options, health), queue, Math.Max(1, batch.ScheduledDelayMilliseconds),
                maxExportBatchSize: Math.Clamp(batch.MaxExportBatchSize, 1, queue)))
            .Build();
    }

    private sealed class WatchedExporter(OtlpExporterOptions options, ExportHealth health)
        : OtlpTraceExporter(options)
    {
        public override ExportResult Export(in Batch<Activity> activityBatch)
        {
            ExportResult result = base.Export(activityBatch);
            health.Note(result == ExportResult.Success ? null : "it refuses them, or does not answer");
            return result;
        }
    }
}
