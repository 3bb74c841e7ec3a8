using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Ublk.Wire.Security;

namespace Ublk.Common;

/// <summary>A TCP port with HTTP for clients outside the cluster. Bounds what a stranger can cost.</summary>
internal sealed partial class PublicListener : IDisposable
{
    // A client can make the daemon hold only this much of a request that nobody reads.
    private const int MaxBufferedBytes = 64 << 10;

    private readonly ListenerOptions _options;
    private readonly string _setting;
    private readonly ILogger _log;
    private readonly ConnectionQuota _quota;
    private readonly Socket _socket;

    /// <summary>Binds the port; Kestrel would log a failure with a stack trace, and no remedy.</summary>
    /// <param name="setting">The daemon's setting that gives the address; names the listener.</param>
    /// <param name="served">What it serves, for messages.</param>
    /// <exception cref="CommandException">The port cannot be bound.</exception>
    public PublicListener(ListenerOptions options, string setting, string served, ILogger log)
    {
        (_options, _setting, _log) = (options, setting, log);
        _quota = new ConnectionQuota(options.MaxConnections, options.MaxConnectionsOfHost);
        try
        {
            _socket = SocketTransportOptions.CreateDefaultBoundListenSocket(options.Listen);
        }
        catch (SocketException failure)
        {
            throw new CommandException(CodeOf(failure),
                $"cannot serve {served} at {options.Listen}: {failure.Message}",
                $"choose a free port on an address of this host with --{setting} ADDRESS:PORT, or use " +
                $"--{setting} off");
        }

        Address = (IPEndPoint)_socket.LocalEndPoint!;
    }

    /// <summary>Where it listens.</summary>
    public IPEndPoint Address { get; }

    /// <summary>The certificate for the next handshake, null while there is none; null for no TLS.</summary>
    public Func<SslStreamCertificateContext?>? Certificate { get; init; }

    /// <summary>Whether to ask clients for a certificate. Any, or none, passes the handshake.</summary>
    public bool AsksForCertificate { get; init; }

    /// <summary>The exit code for a port that cannot be bound.</summary>
    public static ExitCode CodeOf(SocketException failure) => failure.SocketErrorCode switch
    {
        SocketError.AddressAlreadyInUse => ExitCode.Busy,
        SocketError.AccessDenied => ExitCode.NoPermission,
        _ => ExitCode.Failure,
    };

    /// <summary>Has a host accept its connections here.</summary>
    /// <param name="maxBodyBytes">A request with a longer body is cut off.</param>
    public void AddTo(WebApplicationBuilder builder, long maxBodyBytes)
    {
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration().ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxRequestBodySize = maxBodyBytes;
            kestrel.Limits.RequestHeadersTimeout = _options.RequestLimit;
            kestrel.Limits.KeepAliveTimeout = _options.IdleLimit;
            kestrel.Listen(Address, Configure);
        });
        builder.Services.Configure<SocketTransportOptions>(transport =>
        {
            transport.CreateBoundListenSocket = _ => _socket;
            transport.MaxReadBufferSize = MaxBufferedBytes;
        });
    }

    /// <summary>Has the kernel close a connection whose peer is gone, which a quiet stream never notices.
    /// </summary>
    public static void KeepAlive(Socket socket)
    {
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, 10);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, 5);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, 4);
    }

    public void Dispose() => _socket.Dispose();

    [LoggerMessage(112, LogLevel.Warning, "the {Listener} listener refuses {Client}: too many connections")]
    private static partial void TooMany(ILogger log, string listener, IPAddress client);

    [LoggerMessage(113, LogLevel.Information,
        "the {Listener} listener refuses {Client}: it has no certificate until the node runs in a cluster")]
    private static partial void NoCertificate(ILogger log, string listener, IPAddress client);

    private void Configure(ListenOptions listen)
    {
        KeepAlive(_socket); // Accepted sockets inherit it.
        listen.Protocols = HttpProtocols.Http1;
        listen.Use(next => connection => AdmitAsync(connection, next));
        if (Certificate is not null)
        {
            listen.UseHttps(new TlsHandshakeCallbackOptions
            {
                OnConnection = _ => ValueTask.FromResult(Tls()),
                HandshakeTimeout = _options.RequestLimit,
            });
        }
    }

    private SslServerAuthenticationOptions Tls()
    {
        var tls = new SslServerAuthenticationOptions
        {
            ServerCertificateContext = Certificate!(), EnabledSslProtocols = SslProtocols.Tls13,
        };

        // The handshake proves that the client has the key. Each request checks whose key it is, so that a
        // refusal can say why, and a revocation reaches open connections.
#pragma warning disable CA5359
        return AsksForCertificate ? TlsSides.SetUp(tls, (_, _, _, _) => true) : tls;
#pragma warning restore CA5359
    }

    // A connection that is refused here is closed before it costs a handshake.
    private async Task AdmitAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        IPAddress client = ((IPEndPoint)connection.RemoteEndPoint!).Address;
        if (Certificate is not null && Certificate() is null)
        {
            NoCertificate(_log, _setting, client);
            return;
        }

        if (!_quota.TryEnter(client))
        {
            TooMany(_log, _setting, client);
            return;
        }

        try
        {
            await next(connection);
        }
        finally
        {
            _quota.Leave(client);
        }
    }
}
