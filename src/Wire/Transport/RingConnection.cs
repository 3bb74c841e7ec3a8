using System.IO.Pipelines;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Features;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Wire.Transport;

/// <summary>
/// One connected socket on a loop. Its pipes and <see cref="Payloads"/> are used on the loop's thread only;
/// <see cref="Abort(ConnectionAbortedException)"/> and <see cref="DisposeAsync"/> from any thread. The socket
/// is closed when both directions have ended and no operation is in flight. Input ends normally at the end of
/// the stream or when the reader is completed; output, when it is completed and fully sent. The first failure
/// ends both, and readers and writers see that failure from then on.
/// </summary>
public sealed class RingConnection
    : ConnectionContext, IDuplexPipe, ITransportMember, IConnectionSocketFeature
{
    /// <summary>How often a <see cref="Gate"/> that holds bytes is asked again.</summary>
    internal static readonly TimeSpan GatePause = TimeSpan.FromMilliseconds(5);

    private static long s_lastNumber;

    private readonly RingTransport _transport;
    private readonly Loop _loop;
    private readonly Socket _socket;
    private readonly RingConnectionListener? _listener;
    private readonly RingPipeReader _reader;
    private readonly RingPipeWriter _writer;
    private readonly CancellationTokenSource _closedSource = new();
    private readonly TaskCompletionSource _closed =
        new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly long _number = Interlocked.Increment(ref s_lastNumber);
    private string? _id;
    private FeatureCollection? _features;
    private IDictionary<object, object?>? _items;
    private bool _isAborted;
    private bool _isMoving;
    private bool _isClosed;

    internal RingConnection(RingTransport transport, Socket socket, RingConnectionListener? listener)
    {
        _transport = transport;
        _loop = transport.Loop;
        _socket = socket;
        _listener = listener;
        File = RingFile.Of(socket.SafeHandle);
        LocalEndPoint = socket.LocalEndPoint;
        RemoteEndPoint = socket.RemoteEndPoint;
        ConnectionClosed = _closedSource.Token;
        _reader = new RingPipeReader(this, transport);
        _writer = new RingPipeWriter(this, transport);
        Transport = this;
    }

    /// <summary>What is received.</summary>
    public PipeReader Input => _reader;

    /// <summary>What is sent.</summary>
    public PipeWriter Output => _writer;

    /// <summary>The same output, for sending payload without a copy.</summary>
    public IPayloadOutput Payloads => _writer;

    /// <summary>
    /// Holds back bytes for a drill; null for other connections. Set it before the first use.
    /// </summary>
    public ILinkGate? Gate { get; set; }

    /// <summary>Why the connection failed; null while it is open and after an orderly close.</summary>
    public Exception? CloseReason { get; private set; }

    /// <summary>Number of the connection in this process, unless another was set.</summary>
    public override string ConnectionId
    {
        get => _id ??= $"{_loop.Options.Name}-{_number}";
        set => _id = value;
    }

    /// <summary>The connection's features, including its <see cref="Loop"/>.</summary>
    public override IFeatureCollection Features
    {
        get
        {
            if (_features is null)
            {
                _features = new FeatureCollection();
                _features.Set(_loop);
                _features.Set<IConnectionSocketFeature>(this);
            }

            return _features;
        }
    }

    /// <inheritdoc/>
    public override IDictionary<object, object?> Items
    {
        get => _items ??= new Dictionary<object, object?>();
        set => _items = value;
    }

    /// <inheritdoc/>
    public override IDuplexPipe Transport { get; set; }

    Socket IConnectionSocketFeature.Socket => _socket;

    internal RingFile File { get; }

    /// <summary>Buffers and blocks that the reader holds.</summary>
    internal int HeldCount => _reader.HeldCount;

    /// <summary>
    /// Ends the connection without sending pending data; the peer sees a reset. Call from any thread; off the
    /// loop's thread it is posted to the loop. Only the first reason is kept.
    /// </summary>
    /// <exception cref="LoopFullException">From another thread, when the loop's mailbox is full.</exception>
    public override void Abort(ConnectionAbortedException abortReason)
    {
        if (!_loop.IsOwner)
        {
            Post(() => Abort(abortReason));
            return;
        }

        if (CloseReason is null && !_isClosed)
        {
            _isAborted = true;
            Fail(abortReason);
        }
    }

    /// <summary>
    /// Completes both pipes. Flushed data is still sent, which a slow peer can delay (abort first to end at
    /// once), then the socket is closed. Unread input turns the close into a reset, which may overtake the
    /// last data sent: read to the end if that matters. Call from any thread, any number of times; the
    /// continuation runs on the thread pool.
    /// </summary>
    /// <exception cref="LoopFullException">From another thread, when the loop's mailbox is full.</exception>
#pragma warning disable CA2215 // The base method does nothing.
    public override ValueTask DisposeAsync()
    {
        if (_loop.IsOwner)
        {
            CompletePipes();
        }
        else
        {
            Post(CompletePipes);
        }

        return new ValueTask(_closed.Task);
    }
#pragma warning restore CA2215

    /// <summary>
    /// Moves the socket to a new connection on another loop and ends this one. Use only while the peer waits
    /// for a reply: data that it sends during the move is lost. Call from any thread.
    /// </summary>
    /// <exception cref="IOException">The connection has already ended.</exception>
    /// <exception cref="LoopFullException">The other loop has no room; the socket is closed.</exception>
    public async Task<RingConnection> MoveAsync(RingTransport transport)
    {
        await _loop.InvokeAsync(() =>
        {
            if (_isClosed || CloseReason is not null)
            {
                throw new IOException("the connection has ended", CloseReason);
            }

            _isMoving = true;
            _writer.End(new ConnectionAbortedException("the connection was moved to another loop"));
            _reader.Complete();
        }).ConfigureAwait(false);
        await _closed.Task.ConfigureAwait(false);
        try
        {
            return await transport.Loop.InvokeAsync(() => transport.Attach(_socket, _listener))
                .ConfigureAwait(false);
        }
        catch
        {
            _listener?.OnClosed();
            throw;
        }
    }

    /// <summary>Whether nothing can be sent any more. It asks the kernel. On the loop's thread.</summary>
    public bool IsBroken() => _isClosed || CloseReason is not null || PassedFiles.HasHungUp(_socket);

    /// <inheritdoc/>
    void ITransportMember.End(ConnectionAbortedException reason) => Abort(reason);

    /// <summary>Starts receiving; call after the connection has joined the transport.</summary>
    internal void Start() => _reader.Pump();

    /// <summary>Fails the connection; only the first reason is kept.</summary>
    internal void Fail(Exception reason)
    {
        if (CloseReason is not null || _isClosed)
        {
            return;
        }

        CloseReason = reason;
        _reader.End(reason);
        _writer.End(reason);
        CloseIfQuiet();
    }

    internal void ShutDownSending()
    {
        try
        {
            _socket.Shutdown(SocketShutdown.Send);
        }
        catch (SocketException)
        {
            // The peer has already reset the connection, so no shutdown is needed.
        }
    }

    /// <summary>Closes the socket if both directions have ended and no operation is in flight.</summary>
    internal void CloseIfQuiet()
    {
        if (_isClosed || !_reader.IsQuiet || !_writer.IsQuiet)
        {
            return;
        }

        _isClosed = true;
        _transport.Leave(this);
        _writer.Close();
        if (!_isMoving)
        {
            CloseSocket();
        }

        _closed.TrySetResult();

        // The token's callbacks are arbitrary code and must not run on the loop's thread.
        ThreadPool.UnsafeQueueUserWorkItem(
            static source => source.Cancel(), _closedSource, preferLocal: false);
    }

    private void CompletePipes()
    {
        _reader.Complete();
        _writer.Complete();
    }

    private void CloseSocket()
    {
        if (_isAborted)
        {
            ResetAtClose();
        }

        _socket.Dispose();
        _listener?.OnClosed();
    }

    private void ResetAtClose()
    {
        try
        {
            _socket.LingerState = new LingerOption(enable: true, seconds: 0);
        }
        catch (SocketException)
        {
            // The peer then sees a normal close instead of a reset.
        }
    }

    private void Post(Action action)
    {
        if (!_closed.Task.IsCompleted && !_loop.Post(action) && !_closed.Task.IsCompleted)
        {
            throw new LoopFullException($"loop {_loop.Options.Name} takes no more work, or has ended");
        }
    }
}
