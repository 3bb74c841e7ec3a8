using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Ublk.Common;

namespace Ublk.Node.Monitoring.Web;

/// <summary>
/// Serves metrics and the status page on a port of their own: plainly on a loopback address, and with TLS and
/// logins on any other.
/// </summary>
internal sealed class WebServer : IAsyncDisposable
{
    // Requests have no bodies, so a client can make the daemon hold only this much of them.
    private const int MaxRequestBytes = 64 << 10;

    // A reply changes nothing, so the daemon's stop waits for none.
    private static readonly TimeSpan s_stopLimit = TimeSpan.FromMilliseconds(200);

    private readonly ILogger _log;
    private readonly PublicListener _listener;
    private readonly WebApplication _host;

    private WebServer(WebOptions options, ILoggerFactory logs)
    {
        _log = logs.CreateLogger("qublk");
        _listener = new PublicListener(options, "web", "metrics and the status page", _log)
        {
            Certificate = options.Credentials is { } credentials ? () => credentials()?.Certificate : null,
        };
        WebApplicationBuilder builder = QuietHost.CreateBuilder(logs);
        builder.Services.AddRoutingCore();
        LargeReplyCompression.AddTo(builder.Services);
        _listener.AddTo(builder, MaxRequestBytes);
        _host = builder.Build();
    }

    /// <summary>Where it listens.</summary>
    public IPEndPoint Address => _listener.Address;

    /// <summary>Starts the server; null if the settings ask for none.</summary>
    /// <exception cref="CommandException">The port cannot be bound.</exception>
    public static async Task<WebServer?> StartAsync(
        MonitoringContext services, IReadOnlyList<WebRoute> routes)
    {
        if (services.Settings.Web is not { } listen)
        {
            return null;
        }

        var options = new WebOptions(listen, IPAddress.IsLoopback(listen.Address) ? null : Credentials)
        {
            Stopping = services.Context.Stopping,
        };
        return await StartAsync(options, routes, services.Context.Logs, services.Context.Time);

        WebCredentials? Credentials() => services.Host.Runtime is { } node
            ? new WebCredentials(node.Credentials.Tls.Certificate(), node.Metadata.State) : null;
    }

    /// <summary>Starts a server.</summary>
    /// <exception cref="CommandException">The port cannot be bound.</exception>
    public static async Task<WebServer> StartAsync(
        WebOptions options, IReadOnlyList<WebRoute> routes, ILoggerFactory logs, TimeProvider time)
    {
        var server = new WebServer(options, logs);
        WebApplication host = server._host;
        host.UseResponseCompression();
        host.Use(new WebGuard(options, server._log, time).AnswerAsync);
        host.UseRouting(); // Only for requests that the guard lets in.
        foreach (WebRoute route in routes)
        {
            host.MapMethods(route.Path, [HttpMethods.Get, HttpMethods.Head], route.Answer);
        }

        await host.StartAsync();
        string url = $"{(options.Credentials is null ? "http" : "https")}://{server.Address}/";
        WebLog.Listens(server._log, url);
        return server;
    }

    /// <summary>Stops accepting requests, and ends those in flight.</summary>
    public async ValueTask DisposeAsync()
    {
        using var limit = new CancellationTokenSource(s_stopLimit);
        await _host.StopAsync(limit.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _host.DisposeAsync();
        _listener.Dispose();
    }
}
