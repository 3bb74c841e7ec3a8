using System.Collections.Concurrent;
using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Ublk.Wire.Ids;

namespace Ublk.Node.Raft;

/// <summary>Where a voter is now.</summary>
/// <param name="EndPoint">The endpoint of its log.</param>
/// <param name="Node">The node whose certificate must answer there; null for any trusted node.</param>
internal readonly record struct VoterRoute(EndPoint EndPoint, NodeId? Node);

/// <summary>
/// TCP connections between voters. The library names a voter by its first address, and its own transport
/// connects there. This one sends the same bytes to the voter's current address, and checks who answers.
/// </summary>
/// <param name="options">The log's options.</param>
/// <param name="limitOf">How long a voter may take to connect or to reply.</param>
internal sealed class RaftTransport(RaftLogOptions options, Func<EndPoint, TimeSpan> limitOf)
    : IConnectionFactory, IConnectionListenerFactory, IConnectionListener
{
    private static readonly TimeSpan s_acceptPause = TimeSpan.FromMilliseconds(100);

    private readonly RaftTls? _tls =
        options.Tls is { } tls ? new RaftTls(tls, options.MaySpeak, options.MayOlderSpeak) : null;

    private readonly ConcurrentDictionary<Connection, Task> _accepted = [];
    private readonly ConcurrentDictionary<VoterRoute, Task<Connection>> _unfinished = [];
    private Socket? _listener;

    public EndPoint EndPoint => options.ListenAt;

    public async ValueTask<ConnectionContext> ConnectAsync(
        EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        late.CancelAfter(limitOf(endpoint));
        VoterRoute route = options.RouteTo(endpoint);
        if (!_unfinished.TryRemove(route, out Task<Connection>? attempt) ||
            attempt is { IsCompleted: true, IsCompletedSuccessfully: false })
        {
            attempt = OpenAsync(endpoint, route, late.Token);
        }

        try
        {
            return await attempt.WaitAsync(late.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // On a busy host a handshake outlasts the connect timeout. If each call began anew, the voters
            // would never reach each other.
            _ = _unfinished.TryAdd(route, attempt) ? attempt : CloseAsync(attempt);
            throw;
        }
    }

    public ValueTask<IConnectionListener> BindAsync(
        EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        _listener = new Socket(endpoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp)
        {
            NoDelay = true,
        };

        // Ends the connections of a host that has lost power.
        _listener.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, optionValue: true);
        _listener.Bind(endpoint);
        _listener.Listen();
        return ValueTask.FromResult<IConnectionListener>(this);
    }

    public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
    {
        while (true)
        {
            try
            {
                Stream stream =
                    StreamOf(await _listener!.AcceptAsync(cancellationToken).ConfigureAwait(false));
                var connection = new Connection(new RaftStream(
                    stream, stream is SslStream secure ? _tls!.AcceptAsync(secure) : Task.CompletedTask,
                    () => Timeout.InfiniteTimeSpan));
                _accepted[connection] = connection.Closed;
                _ = ForgetAsync(connection);
                return connection;
            }
            catch (Exception failure) when (failure is SocketException or IOException)
            {
                // After an exception the library would never accept again.
                await Task.Delay(s_acceptPause, options.Time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => ValueTask.CompletedTask;

    /// <summary>Stops listening, and waits for the requests that still use the log.</summary>
    public async ValueTask DisposeAsync()
    {
        _listener?.Dispose();
        _ = Task.WhenAll(_unfinished.Values.Select(CloseAsync));
        await Task.WhenAll(_accepted.Values).WaitAsync(options.RequestTimeout, options.Time)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private static async Task CloseAsync(Task<Connection> attempt) =>
        await (await attempt.ConfigureAwait(false)).DisposeAsync().ConfigureAwait(false);

    private static Socket NewSocket() => new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };

    private async Task<Connection> OpenAsync(EndPoint voter, VoterRoute route, CancellationToken connecting)
    {
        Socket socket = NewSocket();
        Stream stream = await DialAsync(socket, route, connecting).ConfigureAwait(false);
        return new Connection(new RaftStream(stream, Task.CompletedTask, () => limitOf(voter), RenewAsync));

        // Followers talk to each other only in elections. If the other one has restarted since the last, the
        // library would count its vote as refused, and wait for another election timeout.
        async Task<Stream?> RenewAsync(CancellationToken late)
        {
            if (!socket.Poll(0, SelectMode.SelectRead))
            {
                return null;
            }

            socket = NewSocket();
            using CancellationTokenRegistration ending = late.Register(socket.Dispose);
            return await DialAsync(socket, options.RouteTo(voter), late).ConfigureAwait(false);
        }
    }

    private async Task<Stream> DialAsync(Socket socket, VoterRoute route, CancellationToken connecting)
    {
        try
        {
            await socket.ConnectAsync(route.EndPoint, connecting).ConfigureAwait(false);
            Stream stream = StreamOf(socket);
            if (stream is SslStream secure)
            {
                await _tls!.ConnectAsync(secure, route.Node).ConfigureAwait(false);
            }

            return stream;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private Stream StreamOf(Socket socket)
    {
        var plain = new NetworkStream(socket, ownsSocket: true);
        return _tls is null ? plain : new SslStream(plain);
    }

    private async Task ForgetAsync(Connection connection)
    {
        await connection.Closed.ConfigureAwait(false);
        _ = _accepted.TryRemove(connection, out _);
    }

    private sealed class Connection : ConnectionContext, IDuplexPipe
    {
        // The library sizes its frames by the pipe's buffer.
        private const int FrameBytes = 16 << 10;

        private readonly RaftStream _stream;
        private readonly TaskCompletionSource _closed =
            new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Connection(RaftStream stream)
        {
            _stream = stream;
            Input = PipeReader.Create(stream);
            Output = PipeWriter.Create(stream, new StreamPipeWriterOptions(minimumBufferSize: FrameBytes));
            Transport = this;
        }

        public Task Closed => _closed.Task;

        public PipeReader Input { get; }

        public PipeWriter Output { get; }

        public override IDuplexPipe Transport { get; set; }

        public override string ConnectionId { get; set; } = "";

        public override IFeatureCollection Features { get; } = new FeatureCollection();

        public override IDictionary<object, object?> Items { get; set; } = new ConnectionItems();

        public override async ValueTask DisposeAsync()
        {
            await _stream.DisposeAsync().ConfigureAwait(false);
            _ = _closed.TrySetResult();
            await base.DisposeAsync().ConfigureAwait(false);
        }
    }
}
