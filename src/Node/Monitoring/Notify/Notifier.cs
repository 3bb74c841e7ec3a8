namespace Ublk.Node.Monitoring.Notify;

internal static class Notifier
{
    public static IAsyncDisposable? Start(MonitoringServices services) => null;
}
