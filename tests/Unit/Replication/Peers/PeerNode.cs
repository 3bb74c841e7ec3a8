using System.Net;
using System.Net.Security;
using Microsoft.AspNetCore.Connections;
using Ublk.Replication.Pacing;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Tests.Unit.Replication.Runtime;
using Ublk.Tests.Unit.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;
using Ublk.Wire.Transport;

namespace Ublk.Tests.Unit.Replication.Peers;

/// <summary>Where a node listens, and how the host gets there.</summary>
internal interface IPeerNet
{
    /// <summary>Binds the node's address.</summary>
    IConnectionListener Listen(IConnectionListenerFactory factory);

    /// <summary>Connects from the host.</summary>
    IConnectionFactory FromHost(IConnectionFactory factory);

    /// <summary>Where the host connects to, once the node listens.</summary>
    EndPoint Address { get; }
}

/// <summary>A node with one replica of the volume; without a net it is the host itself.</summary>
internal sealed class PeerNode
{
    public static readonly VolumeId Volume = new(5);

    private readonly PeerVolume _world;
    private readonly uint _node;
    private readonly string _liveDirectory;
    private readonly IPeerNet? _net;
    private readonly TlsOptions? _tls;
    private ReplicaServer _server = null!;
    private IConnectionListener? _listener;
    private bool _isStopped;

    public PeerNode(PeerVolume world, uint node, IPeerNet? net, TempDirectory directory)
    {
        _world = world;
        _node = node;
        _net = net;
        _liveDirectory = Path.Combine(directory.Root, "live");
        Image = directory.File($"image{node}");
        var identity = new ReplicaIdentity(
            new ClusterId(1), Volume, new ReplicaId(node), new Incarnation(1000 + node));
        _ = ReplicaFormat.Create(Image, new ReplicaFormatOptions
        {
            Identity = identity,
            Content = ImageContent.New,
            Options = world.HasChecksums ? StoreOptions.Checksums : StoreOptions.None,
            SizeBytes = world.SizeBytes,
            LogicalBlockBytes = PeerVolume.BlockBytes,
        });
        _tls = net is null || world.Authority is null ? null : world.TlsOf(node);
        Certificate = _tls?.Certificate();
        Start();
        var member = new ReplicaMember(identity.Replica, identity.Incarnation);
        if (net is null)
        {
            Place = new VolumePlace(member, Served, null);
            world.Until(() => Served.IsOpen);
            return;
        }

        Place = new VolumePlace(member, null, AsPeerOf(1));
    }

    public string Image { get; }

    public Contention Contention { get; } = new();

    public ServedReplica Served { get; private set; } = null!;

    public VolumePlace Place { get; }

    public SessionAcceptor? Acceptor { get; private set; }

    /// <summary>Its certificate; null without TLS.</summary>
    public SslStreamCertificateContext? Certificate { get; }

    /// <summary>The nodes that it passes payloads on to.</summary>
    public List<PeerNode> Reaches { get; } = [];

    public List<string> Refusals { get; } = [];

    /// <summary>Exceptions from sessions; must stay empty.</summary>
    public List<Exception> Failures { get; } = [];

    /// <summary>Operations of the stream that its image was given since it was opened.</summary>
    public long OperationCount => Served.Replica.Driver?.OperationCount ?? 0;

    private ReplicaPeerOptions AsPeerOf(uint caller)
    {
        IConnectionFactory factory = _net!.FromHost(new RingConnectionFactory(_world.Transport));
        return new ReplicaPeerOptions
        {
            Session = _world.SessionOf(caller, isAsked: false) with { Peer = new NodeId(_node) },
            Factory = _world.Authority is null ? factory
                : new TlsConnectionFactory(factory, _world.TlsOf(caller), TimeProvider.System),
            EndPoint = _net.Address,
        };
    }

    private async Task AcceptAsync(IConnectionListener listener)
    {
        while (await listener.AcceptAsync() is { } connection)
        {
            _ = ServeAsync(connection);
        }
    }

    private async Task ServeAsync(ConnectionContext connection)
    {
        try
        {
            await Acceptor!.OnConnectedAsync(connection);
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            lock (Failures)
            {
                Failures.Add(failure);
            }
        }
    }

    /// <summary>It serves its replica no more; its files stay.</summary>
    public void RemoveReplica() => _world.Run(_server.RemoveAsync(Served));

    /// <summary>It serves its replica again.</summary>
    public void AddReplica() => Served = _server.Add(Image);

    /// <summary>
    /// Simulates a power loss of the stopped node: state kept only in memory is gone, such as what its
    /// replica had acknowledged but not flushed.
    /// </summary>
    public void LoseMemory() => File.Delete(new FileInfo(ReplicaFormat.LivePath(Image)).LinkTarget!);

    /// <summary>Its replica's disk fails all I/O from now on.</summary>
    /// <param name="with">The file that replaces it; an empty one by default.</param>
    public void BreakDisk(string with = "")
    {
        OpenDescriptors.Break(Image, _liveDirectory, with);
        OpenDescriptors.Break(ReplicaFormat.MetadataPath(Image), _liveDirectory, with);
    }

    /// <summary>The node is there again after a stop, at the same address.</summary>
    public void Restart()
    {
        _isStopped = false;
        Start();
    }

    private void Start()
    {
        _server = new ReplicaServer(_world.Loop, new ReplicaServerOptions
        {
            Session = _world.SessionOf(_node, isAsked: true),
            LiveDirectory = _liveDirectory,
            IncomingBytes = _world.IncomingBytes,
            Contention = Contention,
            FindPeer = (_, replica) => Reaches.Find(other => other._node == replica.Value)?.AsPeerOf(_node),
            Tick = TimeSpan.FromMilliseconds(10),
        });
        Served = _server.Add(Image);
        if (_net is null)
        {
            return;
        }

        ISessionHost host = _tls is null
            ? _server : new TlsSessionHost(_tls, _server, TimeProvider.System);
        Acceptor = new SessionAcceptor(
            new SessionAcceptorOptions(), host, (peer, end) => Refusals.Add($"{peer}: {end.Text}"));
        _listener = _net.Listen(
            new RingConnectionListenerFactory(_world.Transport, new RingListenerOptions()));
        _ = AcceptAsync(_listener);
    }

    public void Stop()
    {
        if (!_isStopped)
        {
            _isStopped = true;
            if (_listener is not null)
            {
                _world.Run(_listener.UnbindAsync().AsTask());
            }

            _world.Run(_server.StopAsync());
        }
    }
}

/// <summary>A node at the loopback interface, nothing between.</summary>
internal sealed class LoopbackNet : IPeerNet
{
    public EndPoint Address { get; private set; } = new IPEndPoint(IPAddress.Loopback, 0);

#pragma warning disable VSTHRD002 // Binding does not wait.
    public IConnectionListener Listen(IConnectionListenerFactory factory)
    {
        IConnectionListener listener = factory.BindAsync(Address).AsTask().GetAwaiter().GetResult();
        Address = listener.EndPoint;
        return listener;
    }
#pragma warning restore VSTHRD002

    public IConnectionFactory FromHost(IConnectionFactory factory) => factory;
}
