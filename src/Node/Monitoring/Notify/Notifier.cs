using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.Node.Hosting;

namespace Ublk.Node.Monitoring.Notify;

/// <summary>Runs a <see cref="NotificationSender"/> for each receiver of the setting <c>notify</c>.</summary>
internal static class Notifier
{
    public static IAsyncDisposable Start(MonitoringContext services) =>
        new BackgroundTask("notifier", ending => RunAsync(services, ending), services.Context);

    private static async Task RunAsync(MonitoringContext services, CancellationToken ending)
    {
        await services.Host.Started.WaitAsync(ending);
        (RunningNode node, NodeContext context) = (services.Host.Required, services.Context);
        var shared = new NotificationContext(
            node.Identity.Cluster, node.Identity.Name, services.Settings.NotifySeverity, context.Audit,
            context.Events, context.Logs.CreateLogger("qublk"), context.Time,
            token => OutageQuery.LookAsync(services.Operations.Cluster, token));
        string directory = Path.Combine(node.Directory.Root, "notify");
        Route[] routes =
        [
            .. services.Settings.Notify
                .Select((uri, index) => new Route(uri, index, new PositionFile(directory, uri)))
                .DistinctBy(route => route.Position.Path, StringComparer.Ordinal),
        ];
        ForgetOthers(directory, routes, shared.Log);
        await Task.WhenAll(routes.Select(route => Task.Run(() => ServeAsync(route, shared, ending), ending)));
    }

    private static async Task ServeAsync(Route route, NotificationContext shared, CancellationToken ending)
    {
        string name = Receivers.NameOf(route.Uri, route.Index);
        using IReceiver receiver = Receivers.Open(route.Uri, shared.Time);
        while (true)
        {
            try
            {
                await new NotificationSender(name, receiver, route.Position, shared).RunAsync(ending);
            }
            catch (Exception failure) when (!ending.IsCancellationRequested)
            {
                // Neither may this end the daemon, nor may notifications end silently.
                NotifyLog.Failed(shared.Log, $"the delivery to {name}", failure);
                await Task.Delay(TimeSpan.FromMinutes(1), shared.Time, ending);
            }
        }
    }

    // A receiver that is set again months later must not get those months.
    private static void ForgetOthers(string directory, Route[] routes, ILogger log)
    {
        try
        {
            foreach (string path in (Directory.Exists(directory) ? Directory.GetFiles(directory) : [])
                .Except(routes.Select(route => route.Position.Path), StringComparer.Ordinal))
            {
                File.Delete(path);
            }
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            NotifyLog.Unstored(log, "a former receiver", failure.Message);
        }
    }

    private sealed record Route(Uri Uri, int Index, PositionFile Position);
}
