using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Ublk.Node.Common;

namespace Ublk.Node.Monitoring.Web;

/// <summary>Serves metrics and the status page on a port of their own.</summary>
internal sealed class WebServer(WebApplication host) : IAsyncDisposable
{
    /// <summary>Starts the server; null if the settings ask for none.</summary>
    public static async Task<WebServer?> StartAsync(
        MonitoringServices services, IReadOnlyList<WebRoute> routes)
    {
        if (services.Settings.Web is not { } listen)
        {
            return null;
        }

        WebApplicationBuilder builder = QuietHost.CreateBuilder(services.Surroundings.Logs);
        builder.Services.AddRoutingCore();
        builder.WebHost.UseKestrelCore().ConfigureKestrel(options => options.Listen(listen));
        WebApplication host = builder.Build();
        foreach (WebRoute route in routes)
        {
            host.MapGet(route.Path, route.Answer);
        }

        await host.StartAsync().ConfigureAwait(false);
        return new WebServer(host);
    }

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync().ConfigureAwait(false);
        await host.DisposeAsync().ConfigureAwait(false);
    }
}
