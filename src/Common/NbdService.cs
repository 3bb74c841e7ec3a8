using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Ublk.Frontend.Nbd;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Transport;

namespace Ublk.Common;

/// <summary>The NBD server of a process: its listener, its connections, and what TLS needs.</summary>
internal sealed class NbdService
{
    /// <summary>Maximum requests in flight to an export's target, over all clients.</summary>
    public const int TargetRequests = 256;

    /// <summary>Longest wait for clients and the medium at an orderly end.</summary>
    public static readonly TimeSpan StopLimit = TimeSpan.FromSeconds(30);

    /// <summary>Extra connections, accepted only in order to refuse them.</summary>
    private const int RefusedConnections = 16;

    // The kernel's timeout is longer, so that the server detects and reports a stalled client first.
    private static readonly TimeSpan s_stallMargin = TimeSpan.FromSeconds(5);

    private readonly RingTransport _transport;
    private readonly NbdServer _server;
    private readonly NbdAddress _address;
    private readonly IConnectionListener _listener;
    private Task _listening = Task.CompletedTask;

    private NbdService(
        RingTransport transport, NbdServer server, NbdAddress address, IConnectionListener listener)
    {
        _transport = transport;
        _server = server;
        _address = address;
        _listener = listener;
    }

    /// <summary>Where it listens, with the port that the system chose.</summary>
    public NbdAddress Address => _address.At(_listener.EndPoint);

    /// <summary>Clients that are connected.</summary>
    public Task<int> ConnectionCountAsync() => _transport.Loop.InvokeAsync(() => _server.ConnectionCount);

    /// <inheritdoc cref="NbdServer.ConnectionsEndedAsync"/>
    public Task ConnectionsEndedAsync() => _server.ConnectionsEndedAsync();

    /// <inheritdoc cref="NbdServer.Reserve"/>
    public Task<int> ReserveAsync() => _transport.Loop.InvokeAsync(_server.Reserve);

    /// <summary>Binds the address; clients wait until <see cref="Open"/>.</summary>
    /// <param name="pool">Payload memory, 2 MiB or more; for a mirror its own.</param>
    /// <param name="exports">What is served; the first is the default.</param>
    /// <param name="offer">Address and TLS; the name is that of the export.</param>
    /// <param name="number">Buffer group number, from 1; services of a loop may share one.</param>
    /// <param name="tell">Is told when the TLS files change; null for standard error.</param>
    /// <param name="onFault">Is told why a client's connection has failed, on the thread pool.</param>
    /// <exception cref="CommandException">The address cannot be bound, or a TLS file is unusable.</exception>
    public static async Task<NbdService> BindAsync(
        Loop loop, PayloadPool pool, IReadOnlyList<NbdExport> exports, NbdOffer offer, ushort number,
        TimeProvider time, Action<string>? tell = null, Action<string>? onFault = null, INbdGate? gate = null)
    {
        static void Note(string text) => Output.Note($"qublk: {text}");

        ExportTls? tls = offer.Tls is { } files ? ExportTls.Load(files, loop, time, tell ?? Note) : null;
        var limits = new NbdServerOptions
        {
            Tls = tls, TlsPolicy = tls is null ? NbdTlsPolicy.None : NbdTlsPolicy.Required, Gate = gate,
            OnFault = onFault is null ? null : why => ThreadPool.QueueUserWorkItem(
                _ => onFault($"the connection of an NBD client has failed: {why}")),
        };
        int connections = limits.MaxConnections + RefusedConnections;
        RingTransport? transport = null;
        NbdServer? server = null;
        try
        {
            transport = await loop.InvokeAsync(() => new RingTransport(loop, new RingTransportOptions
            {
                MaxConnections = connections, BufferGroup = number,
            }));
            server = await loop.InvokeAsync(() => new NbdServer(loop, pool, exports, limits, time));
            var listeners = new RingConnectionListenerFactory(
                transport, new RingListenerOptions
                {
                    MaxConnections = connections, SilenceLimit = limits.StallLimit + s_stallMargin,
                });
            IConnectionListener listener = await ListenAsync(listeners, offer.Address);
            if (offer.Address.SocketPath is { } path)
            {
                SocketPath.AdmitGroup(path);
            }

            return new NbdService(transport, server, offer.Address, listener);
        }
        catch
        {
            await EndAsync(transport, server, TimeSpan.Zero);
            throw;
        }
    }

    /// <summary>Clients are served from now on.</summary>
    public void Open() => _listening = Background.WatchAsync("NBD listener", _server.ListenAsync(_listener));

    /// <inheritdoc cref="NbdServer.BeginStopAsync"/>
    public Task BeginStopAsync() => _server.BeginStopAsync();

    /// <summary>
    /// Stops accepting clients, completes the requests in flight, then closes all connections. The targets
    /// stay open.
    /// </summary>
    /// <param name="limit">Longest wait for clients.</param>
    public async Task StopAsync(TimeSpan limit)
    {
        await _listener.UnbindAsync();

        // Its directory may be gone.
        if (_address.SocketPath is { } path && Path.Exists(path))
        {
            File.Delete(path);
        }

        await _listening;
        await EndAsync(_transport, _server, limit);
    }

    private static async Task EndAsync(RingTransport? transport, NbdServer? server, TimeSpan limit)
    {
        if (server is not null)
        {
            await server.StopAsync(limit);
        }

        if (transport is not null)
        {
            await transport.StopAsync();
            await transport.Loop.InvokeAsync(transport.Dispose);
        }
    }

    /// <exception cref="CommandException">Nothing could listen at the address now.</exception>
    public static void RequireFree(NbdAddress address)
    {
        if (address.SocketPath is { } path)
        {
            SocketPath.Clear(path, "give --nbd another path, or HOST:PORT");
            return;
        }

        try
        {
            EndPoint at = address.Resolve();
            using var probe = new Socket(at.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            probe.Bind(at);
        }
        catch (SocketException failure)
        {
            throw RefusalOf(address, failure);
        }
    }

    private static async Task<IConnectionListener> ListenAsync(
        RingConnectionListenerFactory listeners, NbdAddress address)
    {
        if (address.SocketPath is not null)
        {
            RequireFree(address); // It removes a stale socket.
        }

        try
        {
            return await listeners.BindAsync(address.Resolve());
        }
        catch (AddressInUseException)
        {
            throw RefusalOf(address, new SocketException((int)SocketError.AddressAlreadyInUse));
        }
        catch (SocketException failure)
        {
            throw RefusalOf(address, failure);
        }
    }

    private static CommandException RefusalOf(NbdAddress address, SocketException failure)
    {
        string text = $"cannot listen at {address}: {failure.Message}";
        return failure.SocketErrorCode switch
        {
            SocketError.AddressAlreadyInUse => new(ExitCode.Busy, $"{address} is in use"),
            SocketError.AccessDenied => new(ExitCode.NoPermission, text),
            SocketError.HostNotFound => new(ExitCode.NotFound, text),
            _ => new(ExitCode.Failure, text),
        };
    }
}
