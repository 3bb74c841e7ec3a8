using Ublk.Node.Monitoring.Metrics;

namespace Ublk.Node.Monitoring.Otlp;

internal static class OtlpExport
{
    public static IAsyncDisposable? Start(MonitoringServices services, MetricSource metrics) => null;
}
