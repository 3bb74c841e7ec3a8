using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using Microsoft.AspNetCore.Connections;
using Ublk.Common;
using Ublk.Replication.Pacing;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;
using Ublk.Wire.Transport;

namespace Ublk.Node.Volumes;

/// <summary>How the loops of a node run.</summary>
internal sealed record NodeLoopOptions
{
    /// <summary>Number of loops, at least 1.</summary>
    public required int Count { get; init; }

    /// <summary>The endpoint that accepts sessions from other nodes.</summary>
    public required IPEndPoint Listen { get; init; }

    /// <summary>This node's session options.</summary>
    public required SessionOptions Session { get; init; }

    /// <summary>Identifies this run of the daemon.</summary>
    public required ulong Nonce { get; init; }

    /// <summary>TLS for incoming and outgoing connections.</summary>
    public required TlsOptions Tls { get; init; }

    /// <summary>The turns of <see cref="QueuedFactory"/> for each peer, which all loops share.</summary>
    public ConcurrentDictionary<uint, SemaphoreSlim> Handshakes { get; } = [];

    /// <summary>The directory of live pages, on a memory filesystem.</summary>
    public required string LiveDirectory { get; init; }

    /// <summary>Whether image I/O bypasses the page cache.</summary>
    public DirectMode Direct { get; init; }

    /// <inheritdoc cref="ReplicaServerOptions.MayUpgrade"/>
    public Func<bool> MayUpgrade { get; init; } = () => true;

    /// <summary>Bounds of the intents of each replica.</summary>
    public IntentPolicyOptions Intents { get; init; } = new();

    /// <summary>Paces the volumes that have no replica on this node.</summary>
    public Contention Contention { get; init; } = new();

    /// <summary>Processor of the first loop; the others use the following ones. Null for any.</summary>
    public int? Processor { get; init; }

    /// <inheritdoc cref="LoopOptions.Polls"/>
    public bool Polls { get; init; }

    /// <inheritdoc cref="ReplicaServerOptions.FindPeer"/>
    public Func<VolumeId, ReplicaId, NodeLoop, ReplicaPeerOptions?>? FindPeer { get; init; }

    /// <summary>Called with the address and the reason when a peer is refused. Any thread.</summary>
    public required Action<string, SessionEnd> OnRefused { get; init; }

    /// <summary>Called if a loop fails; the process must then exit.</summary>
    public required Action<Exception> OnFault { get; init; }
}

/// <summary>
/// The loops of a node. A volume's replica and attachment share one loop: the one that was least loaded
/// when the first of them was assigned. Other nodes connect to a single address and name the volume in the
/// TLS server name. The connection then moves to that volume's loop, so peers need not know the number of
/// loops. Any thread.
/// </summary>
internal sealed class NodeLoops
{
    private const string NamePrefix = "volume-";

    private readonly NodeLoop[] _loops;
    private readonly Lock _lock = new();
    private readonly Dictionary<VolumeId, List<LoopSeat>> _seats = [];
    private readonly Dictionary<NodeLoop, int> _volumeCounts = [];
    private readonly IConnectionListener? _listener;
    private readonly SessionAcceptor? _acceptor;
    private Task _accepting = Task.CompletedTask;

    private NodeLoops() => _loops = [];

    private NodeLoops(
        NodeLoop[] loops, IConnectionListener listener, NodeLoopOptions options, TimeProvider time)
    {
        _loops = loops;
        _listener = listener;
        TlsOptions tls = options.Tls with { HomeOf = MoveHomeAsync };
        _acceptor = new SessionAcceptor(
            new SessionAcceptorOptions { MaxSessions = NodeLoop.MaxConnections },
            new TlsSessionHost(tls, new Host(loops), time), options.OnRefused);
    }

    public IEnumerable<Loop> All => _loops.Select(loop => loop.Loop);

    /// <summary>The <see cref="Loop.BusyNs"/> of each loop, in their order.</summary>
    public IEnumerable<long> BusyNs => _loops.Select(loop => loop.Loop.BusyNs);

    /// <inheritdoc cref="ReplicaServer.Reopenings"/>
    public int Reopenings => _loops.Sum(loop => loop.Replicas.Reopenings);

    /// <summary>For a witness: no thread, no io_uring and no port.</summary>
    public static NodeLoops None() => new();

    /// <summary>Starts the loops and binds the address; peers wait until <see cref="Open"/>.</summary>
    /// <exception cref="System.Net.Sockets.SocketException">The address cannot be bound.</exception>
    public static async Task<NodeLoops> StartAsync(NodeLoopOptions options, TimeProvider time)
    {
        var loops = new List<NodeLoop>();
        try
        {
            while (loops.Count < options.Count)
            {
                loops.Add(await NodeLoop.StartAsync(loops.Count, options, time));
            }

            // The last loop accepts connections, and is the last to be assigned a volume.
            var listeners = new RingConnectionListenerFactory(
                loops[^1].Transport, new RingListenerOptions { MaxConnections = NodeLoop.MaxConnections });
            IConnectionListener listener = await listeners.BindAsync(options.Listen);
            return new NodeLoops([.. loops], listener, options, time);
        }
        catch
        {
            await Task.WhenAll(loops.ConvertAll(loop => loop.EndThreadAsync()));
            throw;
        }
    }

    /// <summary>Accepts connections. Assign replicas to loops first, or peers will not find them.</summary>
    public void Open()
    {
        if (_acceptor is not null)
        {
            _accepting = Background.WatchAsync("replica port", _acceptor.ListenAsync(_listener!));
        }
    }

    /// <summary>The TLS server name of connections for a volume.</summary>
    public static string NameOf(VolumeId volume) => $"{NamePrefix}{volume}";

    /// <summary>
    /// A loop's volumes, with a new one, for each tenth of its time that is idle. The busy time alone would
    /// give a whole batch of new volumes to one loop, and finer steps would let noise decide.
    /// </summary>
    public static double LoadOf(int volumes, double busyShare) =>
        (volumes + 1) / Math.Max(1, Math.Ceiling(10 * (1 - busyShare)));

    /// <summary>
    /// Assigns a volume to a loop. All seats held for a volume at the same time refer to the same loop. The
    /// holder disposes its seat when it no longer uses the loop.
    /// </summary>
    public LoopSeat AssignLoop(VolumeId volume)
    {
        lock (_lock)
        {
            NodeLoop home = _seats.GetValueOrDefault(volume)?[0].Home ?? AddToLeastLoaded();
            var seat = new LoopSeat(volume, home, Return);
            _seats[volume] = [.. _seats.GetValueOrDefault(volume, []), seat];
            return seat;
        }
    }

    /// <summary>Completes when every loop has run one iteration.</summary>
    public Task TurnAsync() =>
        Task.WhenAll(Array.ConvertAll(_loops, loop => loop.Loop.InvokeAsync(() => { })));

    /// <summary>Stops accepting sessions and stops each loop (<see cref="NodeLoop.StopAsync"/>).</summary>
    public async Task StopAsync()
    {
        if (_listener is not null)
        {
            await _listener.UnbindAsync();
        }

        await _accepting;
        await Task.WhenAll(Array.ConvertAll(_loops, loop => loop.StopAsync()));
    }

    // A connection that names no volume of this node stays on the accepting loop.
    private async Task<ConnectionContext> MoveHomeAsync(ConnectionContext connection, string name) =>
        FindByName(name) is { } home && home != _loops[^1]
            ? await ((RingConnection)connection).MoveAsync(home.Transport)
            : connection;

    private NodeLoop? FindByName(string name)
    {
        bool isVolume = name.StartsWith(NamePrefix, StringComparison.Ordinal);
        if (!isVolume || !UInt128.TryParse(
            name.AsSpan(NamePrefix.Length), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture,
            out UInt128 id))
        {
            return null;
        }

        lock (_lock)
        {
            return _seats.GetValueOrDefault(new VolumeId(id))?[0].Home;
        }
    }

    // Under the lock.
    private NodeLoop AddToLeastLoaded()
    {
        NodeLoop home =
            _loops.MinBy(loop => LoadOf(_volumeCounts.GetValueOrDefault(loop), loop.Loop.BusyShare)) ??
            throw new CommandException(ExitCode.Usage, "this node is a witness, and has no volumes");
        _volumeCounts[home] = _volumeCounts.GetValueOrDefault(home) + 1;
        return home;
    }

    private void Return(LoopSeat seat)
    {
        lock (_lock)
        {
            if (_seats.TryGetValue(seat.Volume, out List<LoopSeat>? held) && held.Remove(seat) &&
                held.Count == 0)
            {
                _ = _seats.Remove(seat.Volume);
                _volumeCounts[seat.Home]--;
            }
        }
    }

    /// <summary>Runs each session on the loop of its connection.</summary>
    private sealed class Host(NodeLoop[] loops) : ISessionHost
    {
        public Task<SessionEnd> RunAsync(ConnectionContext connection, Action onOpened)
        {
            Loop? own = connection.Features.Get<Loop>();
            return Array.Find(loops, loop => loop.Loop == own)!.Replicas.RunAsync(connection, onOpened);
        }
    }
}

/// <summary>The assignment of a replica or an attachment to a loop.</summary>
/// <param name="onReturn">Called on disposal; a second call does nothing.</param>
internal sealed class LoopSeat(VolumeId volume, NodeLoop home, Action<LoopSeat> onReturn) : IDisposable
{
    /// <summary>The volume.</summary>
    public VolumeId Volume => volume;

    /// <summary>The loop.</summary>
    public NodeLoop Home => home;

    public void Dispose() => onReturn(this);
}
