using Ublk.Node.Monitoring.Web;

namespace Ublk.Node.Monitoring.Page;

internal static class PageRoutes
{
    public static IEnumerable<WebRoute> Of(MonitoringServices services) => [];
}
