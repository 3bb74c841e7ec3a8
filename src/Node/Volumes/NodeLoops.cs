using System.Globalization;
using System.Net;
using Microsoft.AspNetCore.Connections;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;
using Ublk.Wire.Transport;

namespace Ublk.Node.Volumes;

/// <summary>How the loops of a node run.</summary>
internal sealed record NodeLoopOptions
{
    /// <summary>How many, at least 1.</summary>
    public required int Count { get; init; }

    /// <summary>Where other nodes begin sessions.</summary>
    public required IPEndPoint Listen { get; init; }

    /// <summary>What this node says of itself.</summary>
    public required SessionOptions Session { get; init; }

    /// <summary>This life of the daemon.</summary>
    public required ulong Nonce { get; init; }

    /// <summary>Both sides of connections.</summary>
    public required TlsOptions Tls { get; init; }

    /// <summary>Where live pages lie: a directory of a memory filesystem.</summary>
    public required string LiveDirectory { get; init; }

    /// <summary>Whether images go past the page cache.</summary>
    public DirectMode Direct { get; init; }

    /// <summary>Processor of the first one's thread, the others have those behind it; null for any.</summary>
    public int? Processor { get; init; }

    /// <summary>Hears of peers that were refused: address, and why. Any thread.</summary>
    public required Action<string, SessionEnd> OnRefused { get; init; }

    /// <summary>A loop has died: the process must end.</summary>
    public required Action<Exception> OnFault { get; init; }
}

/// <summary>
/// The loops of a node. All that it has of a volume, replica and attachment, is on one of them: the one with
/// the fewest volumes when the first of it came. Other nodes connect to one address, and name the volume in
/// the first word of TLS; so the connection goes on at its loop, and nobody else knows how many there are.
/// Any thread.
/// </summary>
internal sealed class NodeLoops
{
    private const string NamePrefix = "volume-";

    private readonly NodeLoop[] _loops;
    private readonly Lock _lock = new();
    private readonly List<LoopSeat> _seats = [];
    private readonly IConnectionListener _listener;
    private readonly SessionAcceptor _acceptor;
    private Task _accepting = Task.CompletedTask;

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

    /// <summary>Starts them, and has others wait at the address until <see cref="Open"/>.</summary>
    /// <param name="options">How.</param>
    /// <param name="time">Clock.</param>
    /// <exception cref="System.Net.Sockets.SocketException">The address cannot be had.</exception>
    public static async Task<NodeLoops> StartAsync(NodeLoopOptions options, TimeProvider time)
    {
        var loops = new List<NodeLoop>();
        try
        {
            while (loops.Count < options.Count)
            {
                loops.Add(await NodeLoop.StartAsync(loops.Count, options, time).ConfigureAwait(false));
            }

            // The last one lets others in, and is the last to get a volume.
            var listeners = new RingConnectionListenerFactory(
                loops[^1].Transport, new RingListenerOptions { MaxConnections = NodeLoop.MaxConnections });
            IConnectionListener listener = await listeners.BindAsync(options.Listen).ConfigureAwait(false);
            return new NodeLoops([.. loops], listener, options, time);
        }
        catch
        {
            await Task.WhenAll(loops.ConvertAll(loop => loop.EndThreadAsync())).ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Lets others in, once replicas have their seats: nobody finds those that have none.</summary>
    public void Open() => _accepting = _acceptor.ListenAsync(_listener);

    /// <summary>What a connection asks for that is about a volume.</summary>
    /// <param name="volume">The volume.</param>
    public static string NameOf(VolumeId volume) => $"{NamePrefix}{volume}";

    /// <summary>
    /// A seat at the loop of a volume: the same for all who have one at a time, which they give back when
    /// they have nothing there any more.
    /// </summary>
    /// <param name="volume">The volume.</param>
    public LoopSeat AssignLoop(VolumeId volume)
    {
        lock (_lock)
        {
            NodeLoop home = _seats.Find(seat => seat.Volume == volume)?.Home ??
                _loops.MinBy(loop => _seats.Where(seat => seat.Home == loop).DistinctBy(seat => seat.Volume)
                    .Count())!;
            var seat = new LoopSeat(volume, home, Return);
            _seats.Add(seat);
            return seat;
        }
    }

    /// <summary>Ends when all of them have turned.</summary>
    public Task TurnAsync() =>
        Task.WhenAll(Array.ConvertAll(_loops, loop => loop.Loop.InvokeAsync(() => { })));

    /// <summary>Takes no more sessions, and ends what there is (<see cref="NodeLoop.StopAsync"/>).</summary>
    public async Task StopAsync()
    {
        await _listener.UnbindAsync().ConfigureAwait(false);
        await _accepting.ConfigureAwait(false);
        await Task.WhenAll(Array.ConvertAll(_loops, loop => loop.StopAsync())).ConfigureAwait(false);
    }

    // Who asks for something else, or for a volume of which nothing is here, is answered where it came.
    private async Task<ConnectionContext> MoveHomeAsync(ConnectionContext connection, string name) =>
        FindByName(name) is { } home && home != _loops[^1]
            ? await ((RingConnection)connection).MoveAsync(home.Transport).ConfigureAwait(false)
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
            return _seats.Find(seat => seat.Volume == new VolumeId(id))?.Home;
        }
    }

    private void Return(LoopSeat seat)
    {
        lock (_lock)
        {
            _ = _seats.Remove(seat);
        }
    }

    /// <summary>Has each session where its connection is.</summary>
    private sealed class Host(NodeLoop[] loops) : ISessionHost
    {
        public Task<SessionEnd> RunAsync(ConnectionContext connection, Action onOpened)
        {
            Loop? own = connection.Features.Get<Loop>();
            return Array.Find(loops, loop => loop.Loop == own)!.Replicas.RunAsync(connection, onOpened);
        }
    }
}

/// <summary>What a replica, or an attachment, has of a loop.</summary>
/// <param name="volume">Its volume.</param>
/// <param name="home">The loop.</param>
/// <param name="onReturn">Called when it is given back; the second time does nothing.</param>
internal sealed class LoopSeat(VolumeId volume, NodeLoop home, Action<LoopSeat> onReturn) : IDisposable
{
    /// <summary>The volume.</summary>
    public VolumeId Volume => volume;

    /// <summary>The loop.</summary>
    public NodeLoop Home => home;

    /// <inheritdoc/>
    public void Dispose() => onReturn(this);
}
