using Microsoft.AspNetCore.Connections;
using Ublk.Replication.Pacing;
using Ublk.Replication.Runtime.Relaying;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;
using Ublk.Wire.Sessions;

namespace Ublk.Replication.Runtime;

/// <summary>How a node serves its replicas.</summary>
public sealed record ReplicaServerOptions
{
    /// <summary>This node's options for incoming sessions.</summary>
    public required SessionOptions Session { get; init; }

    /// <summary>The nonce of this process's writers; 0 if it has none.</summary>
    public ulong Nonce { get; init; }

    /// <summary>The directory for live pages, on a memory filesystem.</summary>
    public required string LiveDirectory { get; init; }

    /// <summary>Whether images bypass the page cache.</summary>
    public DirectMode Direct { get; init; }

    /// <summary>Shared with the volumes of this node, whose commits incoming writes may delay.</summary>
    public Contention Contention { get; init; } = new();

    /// <summary>Bounds of the intents of each replica.</summary>
    public IntentPolicyOptions Intents { get; init; } = new();

    /// <summary>Whether replicas may get files that release 0.5 refuses. Called on any thread.</summary>
    public Func<bool> MayUpgrade { get; init; } = () => true;

    /// <summary>Buffer bytes per replica for incoming writes; at least one maximum payload.</summary>
    public long IncomingBytes { get; init; } = 16L << 20;

    /// <summary>
    /// Tells how to reach a replica on another node, to pass payloads on to it. It is called on the loop, and
    /// returns null for an unknown replica.
    /// </summary>
    public Func<VolumeId, ReplicaId, ReplicaPeerOptions?>? FindPeer { get; init; }

    /// <summary>The interval of the timer that checks timeouts.</summary>
    public TimeSpan Tick { get; init; } = TimeSpan.FromMilliseconds(50);
}

/// <summary>
/// Serves a node's replicas on one loop to writers on other nodes; each connection opens a session on one
/// replica. A replica whose disk fails is closed and reopened as often as needed. Used on the loop's thread,
/// except where noted.
/// </summary>
public sealed class ReplicaServer : ISessionHost
{
    internal const string MustOpen = "a session begins with OpenSession";

    // The time limits of a session are a second or more.
    private const int TicksPerSessionCheck = 5;

    private readonly Loop _loop;
    private readonly ReplicaServerOptions _options;
    private readonly LoopTimer _timer;
    private readonly ReplicaTicks _ticks;
    private readonly List<ServedReplica> _replicas = [];
    private readonly List<(ReplicaPeer Peer, Task Run)> _peers = [];
    private bool _isStopping;
    private int _reopenings;

    /// <summary>Creates a server without replicas.</summary>
    /// <param name="loop">The loop; the caller is its thread.</param>
    public ReplicaServer(Loop loop, ReplicaServerOptions options)
    {
        loop.AssertOwner();
        _loop = loop;
        _options = options;
        _timer = new LoopTimer(OnTimer);
        _ticks = new ReplicaTicks(loop, options.Tick, _replicas);
    }

    /// <summary>The served replicas.</summary>
    public IReadOnlyList<ServedReplica> Replicas => _replicas;

    /// <inheritdoc cref="ReplicaServerOptions.Contention"/>
    public Contention Contention => _options.Contention;

    internal long Now => _loop.NowNs;

    /// <summary>Sessions of other nodes.</summary>
    public int SessionCount => _peers.Count;

    /// <summary>How often the files of a replica were opened again. Any thread.</summary>
    public int Reopenings => Volatile.Read(ref _reopenings);

    /// <summary>Serves a replica: it is opened as soon as its disk lets it.</summary>
    /// <param name="contention">That of its disk; null for the server's.</param>
    public ServedReplica Add(string image, Contention? contention = null)
    {
        var settings = new LocalReplicaSettings(
            _options.Direct, _options.LiveDirectory, new Writer(_options.Session.Node, _options.Nonce))
        {
            Intents = _options.Intents,
            MayUpgrade = _options.MayUpgrade,
        };
        var replica = new ServedReplica(image, settings, _loop, _options.IncomingBytes, _ticks)
        {
            Contention = contention ?? Contention,
            OnReopened = () => Interlocked.Increment(ref _reopenings),
        };
        _replicas.Add(replica);
        _ = replica.OnTick(); // Begins to open it, which is its first event.
        return replica;
    }

    /// <summary>
    /// Stops serving a replica: ends its sessions and closes its files, without deleting them. Any thread.
    /// </summary>
    /// <param name="replica">One of <see cref="Replicas"/>.</param>
    /// <returns>Completes when its files are closed, which waits for the disk.</returns>
    /// <exception cref="InvalidOperationException">
    /// Its volume is attached to this node, and has it as one of its replicas.
    /// </exception>
    public async Task RemoveAsync(ServedReplica replica)
    {
        Task gone = await _loop.InvokeAsync(() => Close(replica)).ConfigureAwait(false);
        await gone.ConfigureAwait(false);
        await _loop.InvokeAsync(replica.Free).ConfigureAwait(false);
    }

    /// <summary>Makes the next opening of a replica distrust its live page. Any thread.</summary>
    public void DistrustLivePage(Incarnation incarnation) =>
        ReplicaLiveFile.Distrust(_options.LiveDirectory, incarnation);

    /// <summary>Runs the session of an accepted connection. Any thread.</summary>
    /// <inheritdoc/>
    public async Task<SessionEnd> RunAsync(ConnectionContext connection, Action onOpened)
    {
        Task<SessionEnd> run;
        try
        {
            run = await _loop.InvokeAsync(() => Begin(connection, onOpened)).ConfigureAwait(false);
        }
        catch (Exception failure) when (failure is LoopFullException or ObjectDisposedException)
        {
            connection.Abort(new ConnectionAbortedException(failure.Message));
            await connection.DisposeAsync().ConfigureAwait(false);
            return new SessionEnd(SessionEndCause.Refused, CloseReason.Overloaded, failure.Message);
        }

        return await run.ConfigureAwait(false);
    }

    /// <summary>
    /// Ends all sessions and closes all replicas. A replica whose disk hangs is left to the end of the
    /// process. Stop accepting first. Any thread.
    /// </summary>
    public async Task StopAsync()
    {
        Task sessions = await _loop.InvokeAsync(EndSessions).ConfigureAwait(false);
        await sessions.ConfigureAwait(false);
        var late = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var limit = new LoopTimer(late.SetResult);
        Task replicas = await _loop.InvokeAsync(() =>
        {
            _loop.Schedule(limit, LocalReplica.CloseLimit);
            return Task.WhenAll(_replicas.ConvertAll(replica => replica.Close("the node is stopping")));
        }).ConfigureAwait(false);
        _ = await Task.WhenAny(replicas, late.Task).ConfigureAwait(false);
        await _loop.InvokeAsync(() =>
        {
            _timer.Cancel();
            limit.Cancel();
            _replicas.FindAll(replica => replica.Replica.IsClosed).ForEach(replica => replica.Free());
            _replicas.Clear(); // A connection that comes this late ticks alone until it is closed.
        }).ConfigureAwait(false);
    }

    /// <summary>The replica of a volume on this loop; null if none is open.</summary>
    internal ServedReplica? Find(VolumeId volume, ReplicaId replica) => _replicas.Find(
        served => served.Identity is { } known && known.Volume == volume && known.Replica == replica);

    internal RelayOutbox OutboxOf(ServedReplica replica) => new(_loop, replica, _options.FindPeer);

    private Task<SessionEnd> Begin(ConnectionContext connection, Action onOpened)
    {
        var peer = new ReplicaPeer(this, connection, _options.Session, onOpened);
        Task<SessionEnd> run = peer.RunAsync();
        _peers.Add((peer, run));
        KeepTicking();
        if (_isStopping)
        {
            peer.Close(CloseReason.Shutdown, "the node is stopping");
        }

        return run;
    }

    private Task Close(ServedReplica replica)
    {
        if (replica.IsOfHost)
        {
            throw new InvalidOperationException($"the volume of {replica.Image} is attached to this node");
        }

        // New sessions no longer find it; existing ones hold its memory until they end.
        _replicas.Remove(replica);
        List<(ReplicaPeer Peer, Task Run)> peers = _peers.FindAll(peer => peer.Peer.Replica == replica);
        peers.ForEach(peer =>
            peer.Peer.Close(CloseReason.UnknownReplica, "the replica is not on this node any more"));
        Task closed = replica.Close("it was removed", isRemoved: true);
        return Task.WhenAll([closed, .. peers.ConvertAll(peer => peer.Run)]);
    }

    private Task EndSessions()
    {
        _isStopping = true;
        foreach ((ReplicaPeer peer, _) in _peers)
        {
            peer.Close(CloseReason.Shutdown, "the node is stopping");
        }

        return Task.WhenAll(_peers.ConvertAll(peer => peer.Run));
    }

    private void OnTimer()
    {
        long now = _loop.NowNs;
        _peers.RemoveAll(peer => peer.Run.IsCompleted);
        foreach ((ReplicaPeer peer, _) in _peers)
        {
            peer.OnTick(now);
        }

        KeepTicking();
    }

    // A node without sessions needs no timer wakeups.
    private void KeepTicking()
    {
        if (!_timer.IsScheduled && _peers.Count > 0)
        {
            _loop.Schedule(_timer, _options.Tick * TicksPerSessionCheck);
        }
    }
}
