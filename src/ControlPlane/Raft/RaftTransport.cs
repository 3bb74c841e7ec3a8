using System.Collections.Concurrent;
using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Ublk.Common;
using Ublk.Wire;
using Ublk.Wire.Ids;
using Ublk.Wire.Transport;

namespace Ublk.ControlPlane.Raft;

/// <summary>Where a voter is now.</summary>
/// <param name="Node">The node whose certificate must answer there; null for any trusted node.</param>
internal readonly record struct VoterRoute(EndPoint EndPoint, NodeId? Node);

/// <summary>
/// TCP connections between voters. The library names a voter by its first address, and its own transport
/// connects there. This one sends the same bytes to the voter's current address, and checks who answers.
/// </summary>
/// <param name="limitOf">How long a voter may take to connect or to reply.</param>
internal sealed class RaftTransport(RaftLogOptions options, Func<EndPoint, TimeSpan> limitOf)
    : IConnectionFactory, IConnectionListenerFactory, IConnectionListener
{
    private readonly RaftTls? _tls = options.Tls is { } tls ? new RaftTls(tls, options.MaySpeak) : null;

    private readonly ConcurrentDictionary<Connection, Task> _accepted = [];
    private readonly ConcurrentDictionary<VoterRoute, Dialer> _dialers = [];
    private readonly ConcurrentDictionary<EndPoint, long> _repliedAt = [];
    private readonly ConcurrentDictionary<EndPoint, bool> _isStalled = [];
    private Socket? _listener;

    /// <summary>Whether a follower gets time for its disk now.</summary>
    public Func<bool> WaitsForDisks { get; init; } = () => false;

    public EndPoint EndPoint => options.ListenAt;

    public async ValueTask<ConnectionContext> ConnectAsync(
        EndPoint endpoint, CancellationToken cancellationToken = default) => new Connection(new RequestStream(
        this, endpoint, await DialAsync(endpoint, limitOf(endpoint), cancellationToken), options.Time));

    /// <summary>How long a voter may take to connect or to reply.</summary>
    public TimeSpan LimitOf(EndPoint voter) => limitOf(voter);

    /// <summary>The same for a probe, which no election waits for.</summary>
    public TimeSpan ProbeLimit => options.RequestTimeout;

    /// <summary>Records that a voter was sent entries, a heartbeat or a snapshot.</summary>
    public void RecordRequest(EndPoint voter) => _repliedAt.TryRemove(voter, out _);

    /// <summary>Records that it has replied to that.</summary>
    public void RecordReply(EndPoint voter) =>
        (_repliedAt[voter], _isStalled[voter]) = (options.Time.GetTimestamp(), false);

    /// <summary>Records that it has used up the time for its disk, until its next reply.</summary>
    public void RecordStall(EndPoint voter) => _isStalled[voter] = true;

    public bool IsStalled(EndPoint voter) => _isStalled.GetValueOrDefault(voter);

    /// <summary>The time since its reply; null if a request has followed, or there was none.</summary>
    public TimeSpan? SinceReplyOf(EndPoint voter) =>
        _repliedAt.TryGetValue(voter, out long at) ? options.Time.GetElapsedTime(at) : null;

    public async Task<Dialed> DialAsync(EndPoint voter, TimeSpan limit, CancellationToken cancellationToken)
    {
        using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        late.CancelAfter(limit);
        VoterRoute route = options.RouteTo(voter);
        return await _dialers.GetOrAdd(route, to => new Dialer(plain => GreetAsync(plain, to.Node)))
            .ConnectAsync(route.EndPoint, late.Token);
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

    // After an exception the library would never accept again.
    public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) =>
        await AcceptLoop.NextAsync("port of the metadata's log", TakeAsync, options.Time, cancellationToken);

    public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => ValueTask.CompletedTask;

    /// <summary>Stops listening, and waits for the requests that still use the log.</summary>
    public async ValueTask DisposeAsync()
    {
        _listener?.Dispose();
        foreach (Dialer dialer in _dialers.Values)
        {
            dialer.Dispose();
        }

        await Task.WhenAll(_accepted.Values).WaitAtMostAsync(options.RequestTimeout, options.Time);
    }

    private async ValueTask<Connection> TakeAsync(CancellationToken cancellationToken)
    {
        Stream stream = StreamOf(await _listener!.AcceptAsync(cancellationToken));
        Task handshake = Task.CompletedTask;
        if (stream is SslStream secure)
        {
            handshake = _tls!.AcceptAsync(secure);
        }

        var connection = new Connection(new ReplyStream(stream, handshake, 2 * options.RequestTimeout));
        _accepted[connection] = connection.Closed;
        Background.Start("connection of a voter", ForgetAsync(connection), CancellationToken.None);
        return connection;
    }

    private async Task<Stream> GreetAsync(Stream plain, NodeId? expected)
    {
        if (_tls is null)
        {
            return plain;
        }

        var secure = new SslStream(plain);
        await _tls.ConnectAsync(secure, expected);
        return secure;
    }

    private Stream StreamOf(Socket socket)
    {
        var plain = new NetworkStream(socket, ownsSocket: true);
        return _tls is null ? plain : new SslStream(plain);
    }

    private async Task ForgetAsync(Connection connection)
    {
        await connection.Closed;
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
            await _stream.DisposeAsync();
            _ = _closed.TrySetResult();
            await base.DisposeAsync();
        }
    }
}
