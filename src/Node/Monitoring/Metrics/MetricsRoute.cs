using Ublk.Node.Monitoring.Web;

namespace Ublk.Node.Monitoring.Metrics;

internal static class MetricsRoute
{
    public static IEnumerable<WebRoute> Of(MetricSource source) => [];
}
