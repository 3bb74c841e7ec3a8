using Microsoft.AspNetCore.Connections;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Uring;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;
using Ublk.Wire.Transport;

namespace Ublk.Node.Volumes;

/// <summary>One loop of a node: a thread that has replicas, their sessions, and attached volumes.</summary>
internal sealed class NodeLoop
{
    // A replica needs up to 513 and a ublk device 128: enough for the most replicas that a node takes.
    private const int MaxOperations = 1 << 23;

    // As many as every process may open. When they are used up, guests' reads are copied (GuestSocket).
    private const int FileTableSlots = 1024;

    // One per remote replica of a volume attached here, and one per remote writer of a local replica.
    public const int MaxConnections = 8192;

    private readonly LoopThread _thread;
    private readonly NodeLoopOptions _options;
    private readonly IConnectionFactory _factory;
    private readonly TimeProvider _time;

    // On the loop's thread.
    private NodeLoop(LoopThread thread, NodeLoopOptions options, TimeProvider time)
    {
        _thread = thread;
        _options = options;
        _time = time;
        Transport = new RingTransport(Loop, new RingTransportOptions { MaxConnections = MaxConnections });
        Replicas = new ReplicaServer(Loop, new ReplicaServerOptions
        {
            Session = options.Session with { StopsWhenBlocked = true },
            Nonce = options.Nonce,
            LiveDirectory = options.LiveDirectory,
            Direct = options.Direct,
            Intents = options.Intents,
            MayUpgrade = options.MayUpgrade,
            Contention = options.Contention,
            FindPeer = (volume, replica) => options.FindPeer?.Invoke(volume, replica, this),
        });
        _factory = new ResolvingFactory(new RingConnectionFactory(Transport), time);
    }

    /// <summary>The loop.</summary>
    public Loop Loop => _thread.Loop;

    /// <summary>Serves replicas to other nodes.</summary>
    public ReplicaServer Replicas { get; }

    /// <summary>This node's session options.</summary>
    public SessionOptions Session => _options.Session;

    /// <summary>The connections that belong to it.</summary>
    public RingTransport Transport { get; }

    /// <summary>A drill's fault on the drill volume's links; null for none. Any thread.</summary>
    public LinkImpairment? Impairment { get; set; }

    /// <summary>Starts the thread.</summary>
    /// <param name="number">Its number, from 0.</param>
    public static async Task<NodeLoop> StartAsync(int number, NodeLoopOptions options, TimeProvider time)
    {
        LoopThread thread = await LoopThread.StartAsync(
            new LoopOptions
            {
                Name = $"qublk-loop-{number}",
                Processor = (options.Processor + number) % Environment.ProcessorCount,
                Polls = options.Polls,
                MaxOperations = MaxOperations, BufferTableSlots = Ring.BufferTableLimit,
                FileTableSlots = FileTableSlots,
            },
            time, options.OnFault);
        try
        {
            return await thread.Loop.InvokeAsync(() => new NodeLoop(thread, options, time));
        }
        catch
        {
            await thread.StopAsync();
            throw;
        }
    }

    /// <summary>Creates connections from this loop to the volume's loop on another node.</summary>
    /// <param name="peer">The other node.</param>
    public IConnectionFactory FactoryFor(VolumeRecord volume, uint peer) => new QueuedFactory(
        new TlsConnectionFactory(
            DrillVolume.Is(volume) ? new GatedFactory(_factory, this, peer) : _factory,
            _options.Tls with { ServerName = NodeLoops.NameOf(VolumePlaces.IdOf(volume)) }, _time),
        _options.Handshakes.GetOrAdd(peer, _ => new SemaphoreSlim(QueuedFactory.AtOnce)));

    /// <summary>Ends the thread of a loop that has served nothing yet.</summary>
    public Task EndThreadAsync() => _thread.StopAsync();

    /// <summary>
    /// Ends the sessions and closes the replicas. The thread runs until the process exits, for devices that
    /// wait for the next server.
    /// </summary>
    public async Task StopAsync()
    {
        await Replicas.StopAsync();
        await Transport.StopAsync();
    }
}
