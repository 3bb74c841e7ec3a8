using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Ublk.Node.Common;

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

    private readonly WebOptions _options;
    private readonly ConnectionQuota _quota;
    private readonly ILogger _log;
    private readonly Socket _socket;
    private readonly WebApplication _host;

    private WebServer(WebOptions options, ILoggerFactory logs)
    {
        _options = options;
        _quota = new ConnectionQuota(options.MaxConnections, options.MaxConnectionsOfHost);
        _log = logs.CreateLogger("qublk");
        _socket = Bind(options.Listen);
        Address = (IPEndPoint)_socket.LocalEndPoint!;
        WebApplicationBuilder builder = QuietHost.CreateBuilder(logs);
        builder.Services.AddRoutingCore();
        LargeReplyCompression.AddTo(builder.Services);
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(Configure);
        builder.Services.Configure<SocketTransportOptions>(transport =>
        {
            transport.CreateBoundListenSocket = _ => _socket;
            transport.MaxReadBufferSize = MaxRequestBytes;
        });
        _host = builder.Build();
    }

    /// <summary>Where it listens.</summary>
    public IPEndPoint Address { get; }

    /// <summary>Starts the server; null if the settings ask for none.</summary>
    /// <exception cref="CommandException">The port cannot be bound.</exception>
    public static async Task<WebServer?> StartAsync(
        MonitoringServices services, IReadOnlyList<WebRoute> routes)
    {
        if (services.Settings.Web is not { } listen)
        {
            return null;
        }

        var options = new WebOptions(listen, IPAddress.IsLoopback(listen.Address) ? null : Credentials);
        return await StartAsync(options, routes, services.Surroundings.Logs, services.Surroundings.Time)
            .ConfigureAwait(false);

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

        await host.StartAsync().ConfigureAwait(false);
        string url = $"{(options.Credentials is null ? "http" : "https")}://{server.Address}/";
        WebLog.Listens(server._log, url);
        return server;
    }

    /// <summary>Stops accepting requests, and ends those in flight.</summary>
    public async ValueTask DisposeAsync()
    {
        using var limit = new CancellationTokenSource(s_stopLimit);
        await _host.StopAsync(limit.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _host.DisposeAsync().ConfigureAwait(false);
        _socket.Dispose();
    }

    // Bound here, because Kestrel would log a failure with a stack trace and without a remedy.
    private static Socket Bind(IPEndPoint listen)
    {
        try
        {
            return SocketTransportOptions.CreateDefaultBoundListenSocket(listen);
        }
        catch (SocketException failure)
        {
            throw new CommandException(
                failure.SocketErrorCode switch
                {
                    SocketError.AddressAlreadyInUse => ExitCode.Busy,
                    SocketError.AccessDenied => ExitCode.NoPermission,
                    _ => ExitCode.Failure,
                },
                $"cannot serve metrics and the status page at {listen}: {failure.Message}; choose a free " +
                "port on an address of this host with --web ADDRESS:PORT, or use --web off");
        }
    }

    private void Configure(KestrelServerOptions kestrel)
    {
        kestrel.AddServerHeader = false;
        kestrel.Limits.MaxRequestBodySize = MaxRequestBytes;
        kestrel.Limits.RequestHeadersTimeout = _options.RequestLimit;
        kestrel.Limits.KeepAliveTimeout = _options.IdleLimit;
        kestrel.Listen(Address, listen =>
        {
            listen.Protocols = HttpProtocols.Http1;
            listen.Use(next => connection => AdmitAsync(connection, next));
            if (_options.Credentials is { } credentials)
            {
                listen.UseHttps(new TlsHandshakeCallbackOptions
                {
                    OnConnection = _ => ValueTask.FromResult(new SslServerAuthenticationOptions
                    {
                        ServerCertificateContext = credentials()!.Certificate,
                        EnabledSslProtocols = SslProtocols.Tls13,
                    }),
                    HandshakeTimeout = _options.RequestLimit,
                });
            }
        });
    }

    // A connection that is refused here is closed before it costs a handshake.
    private async Task AdmitAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        IPAddress client = ((IPEndPoint)connection.RemoteEndPoint!).Address;
        if (_options.Credentials is { } credentials && credentials() is null)
        {
            WebLog.NoCertificate(_log, client);
            return;
        }

        if (!_quota.TryEnter(client))
        {
            WebLog.TooMany(_log, client);
            return;
        }

        try
        {
            await next(connection).ConfigureAwait(false);
        }
        finally
        {
            _quota.Leave(client);
        }
    }
}
