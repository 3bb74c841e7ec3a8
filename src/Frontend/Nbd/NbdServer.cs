using Microsoft.AspNetCore.Connections;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Transport;

namespace Ublk.Frontend.Nbd;

/// <summary>
/// Serves exports to NBD clients. Accepts from any listener whose connections belong to the loop, and handles
/// them on the loop's thread. Requests from all connections to an export reach its target in the order in
/// which they were read, unless they wait for a request to part of a block.
/// </summary>
public sealed class NbdServer
{
    /// <summary>Maximum number of exports.</summary>
    public const int MaxExports = 256;

    private static readonly TimeSpan s_tick = TimeSpan.FromMilliseconds(500);

    private readonly Loop _loop;
    private readonly TimeProvider _time;
    private readonly List<NbdConnection> _connections = [];
    private readonly LoopTimer _timer;
    private bool _isStopping;
    private bool _isReserved;

    /// <summary>Creates a server without connections; call on the loop's thread.</summary>
    /// <param name="pool">
    /// Payload memory, 2 MiB or more, shared by all connections. If a target retains write buffers, this must
    /// be that target's pool. It must outlive the server.
    /// </param>
    /// <param name="exports">
    /// 1 to <see cref="MaxExports"/>; the first is the default. All on this loop.
    /// </param>
    /// <param name="time">Clock of the pause between attempts to accept.</param>
    /// <exception cref="ArgumentException">
    /// There are too many exports, two have the same name, memory is too small or TLS is not configured.
    /// </exception>
    public NbdServer(
        Loop loop, PayloadPool pool, IReadOnlyList<NbdExport> exports, NbdServerOptions options,
        TimeProvider time)
    {
        loop.AssertOwner();
        CheckExports(exports);
        if (Math.Min(pool.CapacityBytes / 2, options.MaxPayloadMemoryBytes) < PayloadPool.MaxBlockBytes)
        {
            throw new ArgumentException("too little memory for payload", nameof(pool));
        }

        if (options.TlsPolicy != NbdTlsPolicy.None && options.Tls is null)
        {
            throw new ArgumentException("TLS is offered to clients but not configured", nameof(options));
        }

        _loop = loop;
        _time = time;
        _timer = new LoopTimer(OnTick);
        Pool = pool;
        Exports = exports;
        Options = options;

        // One of the largest blocks is left over for the edges of the longest request.
        long usable = Math.Min(options.MaxPayloadMemoryBytes, pool.CapacityBytes - PayloadPool.MaxBlockBytes);
        int longest = (int)Math.Min(NbdProtocol.MaxPayloadBytes,
            usable / PayloadPool.MaxBlockBytes * PayloadPool.MaxBlockBytes);
        NegotiationOptions = new NbdNegotiationOptions { Tls = options.TlsPolicy, MaxPayloadBytes = longest };
        TransmissionOptions = new NbdTransmissionOptions
        {
            MaxRequests = options.MaxRequests,
            MaxHeldBytes = usable,
            MaxPayloadBytes = longest,
            StallLimitNs = Nanoseconds(options.StallLimit),
            IdleLimitNs = Nanoseconds(options.IdleLimit),
        };
    }

    /// <summary>A snapshot of the number of open connections.</summary>
    public int ConnectionCount => _connections.Count;

    /// <summary>Connections so far.</summary>
    public long AcceptedCount { get; private set; }

    /// <summary>Connections refused so far.</summary>
    public long RefusedCount { get; private set; }

    /// <summary>What is served.</summary>
    public IReadOnlyList<NbdExport> Exports { get; }

    internal NbdServerOptions Options { get; }

    internal PayloadPool Pool { get; }

    internal NbdNegotiationOptions NegotiationOptions { get; }

    internal NbdTransmissionOptions TransmissionOptions { get; }

    /// <summary>
    /// Accepts connections until the listener is unbound. Call from any thread, once per listener.
    /// </summary>
    public async Task ListenAsync(IConnectionListener listener)
    {
        string name = $"NBD export at {listener.EndPoint}";
        while (await AcceptLoop.NextAsync(name, listener.AcceptAsync, _time).ConfigureAwait(false)
            is { } connection)
        {
            await _loop.InvokeAsync(() => Begin(connection)).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Stops accepting requests and reporting failures to clients. Use it if the target shuts down before the
    /// server and another server will take over. Then call <see cref="StopAsync"/>.
    /// </summary>
    public Task BeginStopAsync() => _loop.InvokeAsync(() => Stop());

    /// <summary>
    /// Stops accepting requests, finishes and answers those in flight, then closes all connections. Call from
    /// any thread, after the listeners are unbound.
    /// </summary>
    /// <param name="limit">
    /// After this time connections are aborted; requests at the target still complete first.
    /// </param>
    public async Task StopAsync(TimeSpan limit)
    {
        Task ended = Task.WhenAll(await _loop.InvokeAsync(() => Stop()).ConfigureAwait(false));
        await ended.WaitAsync(limit, _time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _loop.InvokeAsync(AbortAll).ConfigureAwait(false);
        await ended.ConfigureAwait(false);
        await _loop.InvokeAsync(_timer.Cancel).ConfigureAwait(false);
    }

    /// <summary>
    /// If there is exactly one connection, refuses others until it has closed. Returns the number of
    /// connections.
    /// </summary>
    public int Reserve()
    {
        _isReserved = _connections.Count == 1;
        return _connections.Count;
    }

    /// <summary>
    /// Completes when the present connections have closed, and the target has finished their requests.
    /// </summary>
    public async Task ConnectionsEndedAsync() => await Task.WhenAll(
        await _loop.InvokeAsync(() => _connections.ConvertAll(one => one.Ended)).ConfigureAwait(false))
        .ConfigureAwait(false);

    /// <summary>Removes a closed connection.</summary>
    internal Task ForgetAsync(NbdConnection connection) => _loop.InvokeAsync(() =>
    {
        if (connection.Complaint is { } complaint && !_isStopping)
        {
            Options.OnFault?.Invoke(complaint);
        }

        Options.Gate?.OnEnded(connection.Accepted, _isStopping ? NbdEnd.CutOff : connection.End);
        _isReserved = false;
        return _connections.Remove(connection);
    });

    private static void CheckExports(IReadOnlyList<NbdExport> exports)
    {
        if (exports.Count is < 1 or > MaxExports)
        {
            throw new ArgumentException($"{exports.Count} exports; use 1 to {MaxExports}", nameof(exports));
        }

        var names = new HashSet<string>(StringComparer.Ordinal);
        foreach (NbdExport export in exports)
        {
            if (!names.Add(export.Name))
            {
                throw new ArgumentException($"two exports have the name '{export.Name}'", nameof(exports));
            }
        }
    }

    private static long Nanoseconds(TimeSpan time) => (long)time.TotalMicroseconds * 1000;

    private bool Begin(ConnectionContext connection)
    {
        if (_isStopping || _isReserved || _connections.Count >= Options.MaxConnections ||
            Options.Gate?.Admits(connection) == false)
        {
            RefusedCount++;
            connection.Abort(new ConnectionAbortedException("the server refuses the connection"));
            Background.Start("refusal of an NBD client", connection.DisposeAsync().AsTask());
            return false;
        }

        AcceptedCount++;
        var client = new NbdConnection(this, connection);
        _connections.Add(client);
        client.Start();
        if (!_timer.IsScheduled)
        {
            _loop.Schedule(_timer, s_tick);
        }

        return true;
    }

    private void OnTick()
    {
        long now = _loop.NowNs;
        for (int i = _connections.Count - 1; i >= 0; i--)
        {
            _connections[i].OnTick(now);
        }

        if (_connections.Count > 0)
        {
            _loop.Schedule(_timer, s_tick);
        }
    }

    private Task[] Stop()
    {
        _isStopping = true;
        var ends = new Task[_connections.Count];
        for (int i = 0; i < ends.Length; i++)
        {
            ends[i] = _connections[i].Ended;
            _connections[i].Stop();
        }

        return ends;
    }

    private bool AbortAll()
    {
        foreach (NbdConnection connection in _connections)
        {
            connection.Abort("the server is stopping");
        }

        return true;
    }
}
