using System.Net;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Frontend.Ublk;
using Ublk.Node.Disks;
using Ublk.Node.Logging;
using Ublk.Node.Peers;
using Ublk.Node.Services.Host;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;
using Ublk.Node.Volumes.Devices;
using Ublk.Node.Volumes.Nvme;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Sessions;

namespace Ublk.Node.Hosting;

/// <summary>
/// A running cluster node: its part of the metadata, its loops with replicas and volumes, and its peer
/// server. The parts start in dependency order and stop in reverse order.
/// </summary>
internal sealed class RunningNode : IClusterNode, IAsyncDisposable
{
    private readonly PeerServer _server;
    private readonly VoterReconciler _voters;
    private readonly NodeLoops _loops;
    private readonly NodeVolumes _volumes;
    private readonly VolumeServices _host;
    private readonly StaleVoters _stale;
    private readonly CancellationTokenSource _ending = new();
    private readonly Task _following;

    private RunningNode(
        NodeDirectory directory, ClusterMetadata metadata, NodeCredentials credentials, PeerClients peers,
        VolumeServices host, NodeVolumes volumes, Certifier certifier,
        CertificateRenewer certificates, PeerServer server, VoterReconciler voters,
        SynchronizedController control, NodeSettings settings, SnapshotStore store,
        DuplicateGuard guard, NodeContext context, IRpcClient rpcs)
    {
        Directory = directory;
        Rpcs = rpcs;
        Metadata = metadata;
        Credentials = credentials;
        Storage = new NodeStorage(this, settings);
        ServiceManager = new SystemdManager(settings.Services, host.HasDevices, host.Time);
        Peers = peers;
        Control = control;
        Certifier = certifier;
        Snapshots = store;
        Certificates = certificates;
        _host = host;
        _stale = new StaleVoters(host.Time);
        _loops = host.Loops;
        _volumes = volumes;
        _server = server;
        _voters = voters;
        CancellationToken ending = _ending.Token;
        ClusterState atStart = volumes.Resume(ending);
        var exchange = new AddressExchange(Identity.Node, Addresses, peers, host.Time);
        var nvme = new NvmeListener(host, new DiscoveryLog(host, rpcs));
        _following = Task.WhenAll(
            context.WatchAsync("list of volumes", volumes.FollowAsync(atStart, ending), ending),
            context.WatchAsync("list of replicas", host.Replicas.FollowAsync(ending), ending),
            store.RunAsync(loop => context.WatchAsync("store of snapshots", loop, ending), ending),
            context.WatchAsync("search for duplicates", guard.RunAsync(context.OnFault, ending), ending),
            context.WatchAsync("NVMe listener", nvme.RunAsync(settings.Nvme, ending), ending),
            context.WatchAsync(
                "exchange of addresses", exchange.RunAsync(metadata, settings.Peers, ending), ending));
    }

    /// <summary>The node's directory.</summary>
    public NodeDirectory Directory { get; }

    /// <summary>The node's identity.</summary>
    public NodeIdentity Identity => Directory.Identity!;

    /// <summary>The current addresses of all nodes.</summary>
    public AddressBook Addresses => Peers.Addresses;

    /// <summary>Its own current addresses.</summary>
    public NodeContact Contact => Addresses.Of(Identity.Node, Identity.Address);

    public required NodeWork Work { get; init; }

    /// <summary>Puts questions to the cluster's nodes.</summary>
    public IRpcClient Rpcs { get; }

    /// <summary>The filesystems that are frozen for a snapshot.</summary>
    public required VolumeFreezes Freezes { get; init; }

    /// <summary>The snapshots that this node keeps.</summary>
    public SnapshotStore Snapshots { get; }

    /// <summary>What the volumes of this node share.</summary>
    public VolumeServices Services => _host;

    /// <summary>The volumes that are attached to it.</summary>
    public NodeVolumes Volumes => _volumes;

    /// <summary>The cluster's metadata.</summary>
    public ClusterMetadata Metadata { get; }

    INodeMetadata IClusterNode.Metadata => Metadata;

    /// <summary>Its certificate and the peers that it trusts.</summary>
    public NodeCredentials Credentials { get; }

    public INodeStorage Storage { get; }

    public IServiceManager ServiceManager { get; }

    /// <summary>Clients for the other nodes.</summary>
    public PeerClients Peers { get; }

    /// <summary>Obtains certificates for node keys.</summary>
    public Certifier Certifier { get; }

    /// <summary>Renews this node's certificate.</summary>
    public CertificateRenewer Certificates { get; }

    /// <summary>Decides where volumes run, if this node is the metadata leader.</summary>
    public SynchronizedController Control { get; }

    /// <summary>A short human-readable status.</summary>
    public string Doing => _volumes.Doing;

    /// <summary>Builds this node's heartbeat.</summary>
    /// <param name="isPausing">Whether its daemon is shutting down cleanly.</param>
    public Heartbeat BeatOf(IReadOnlyList<HeldVolume> held, bool isPausing) => new()
    {
        Node = Identity.Node,
        Nonce = _host.Nonce,
        HasDevices = _host.HasDevices,
        IsPausing = isPausing,
        IsRestartSlow = isPausing && _host.Run.IsRestartSlow ? true : null,
        Level = ClusterRules.Level,
        BadDisks = _host.Replicas.Disks.All.Where(disk => disk.Health.State != DiskState.Ok)
            .Select(disk => disk.Name).ToArray() is [_, ..] bad ? bad : null,
        Reopenings = _host.Replicas.Reopenings,
        LogFault = Metadata.LogFault,
        Log = Metadata.Progress,
        Heard = Control.Heard(),
        NvmePaths = Heartbeat.VolumesOf(_host.Nvme.Report()),
        Volumes = held,
    };

    public IServedVolume? FindServed(string volume) => Volumes.Find(volume);

    public IServedVolume Served(string volume, string id) => Volumes.Required(volume, id);

    /// <summary>The volumes attached to this node, for heartbeats.</summary>
    public Task<IReadOnlyList<HeldVolume>> HeldAsync() => _volumes.HeldAsync();

    public async Task TellAsync(string voter, Heartbeat beat)
    {
        try
        {
            if ((await Peers.TellAsync(voter, beat)).Revision is { } revision && _stale.IsStale(revision))
            {
                Metadata.Doubt(voter);
            }
        }
        catch (MetadataException)
        {
            // The next heartbeat follows soon, and other nodes detect a silent voter.
            Metadata.Doubt(voter);
        }
    }

    /// <summary>Whether its I/O loops respond within the limit.</summary>
    /// <param name="limit">How long to wait.</param>
    public async Task<bool> IsAliveAsync(TimeSpan limit, TimeProvider time)
    {
        try
        {
            await _loops.TurnAsync().WaitAsync(limit, time);
            return true;
        }
        catch (TimeoutException)
        {
            return false;
        }
    }

    /// <summary>Starts the node.</summary>
    /// <param name="directory">The directory of a node that has created or joined a cluster.</param>
    /// <param name="context">What it shares with the rest of the daemon.</param>
    /// <exception cref="CommandException">A port cannot be bound.</exception>
    /// <exception cref="IOException">A file is damaged.</exception>
    public static async Task<RunningNode> StartAsync(
        NodeDirectory directory, NodeSettings settings, NodeContext context)
    {
        NodeIdentity identity = directory.Identity!;
        TimeProvider time = context.Time;
        ILogger log = context.Logs.CreateLogger("qublk");
        ClusterMetadata? metadata = null;
        var files = new MetadataFiles(directory.MetadataPath);
        MetadataView? before = await new SavedStateFetch(directory, time).ReadAsync(settings.Peers);
        ClusterState Known() => metadata?.State ?? before?.State ?? ClusterState.Empty;
        var credentials = new NodeCredentials(directory, Known, time);
        var book = new AddressBook(directory.MetadataPath, Known);
        var peers = new PeerClients(credentials, book);
        var arrival = new NodeArrival(directory, settings, peers, time);
        string address = await arrival.SettleAddressAsync();
        if (time.GetUtcNow() >= credentials.Life.EndsAt &&
            await new ExpiredCertificateRenewal(directory, credentials, peers).TryAsync(files))
        {
            before = files.ReadViewIfSound() ?? before;
        }

        arrival.Announce(before);
        metadata = await StartMetadataAsync(directory, settings, credentials, peers, before, context, log);
        NodeLives lives = NodeLives.Begin(directory);
        bool isWitness = metadata.State.Node(identity.Node) is { IsWitness: true };
        var disks = new NodeDisks(directory, Known, settings.Pacing == OnOff.On, time)
        {
            KeptFreeOfData = settings.KeepFree.BytesOf,
        };
        NodeLoops loops = isWitness ? NodeLoops.None() : await StartLoopsAsync(
            identity with { Address = address }, lives, settings, credentials, disks, context, log, metadata,
            book);
        var replicas = new NodeReplicas(directory, metadata, disks, loops, time);
        await replicas.StartAsync();
        loops.Open();
        var run = new VolumeRunDirectory(settings.Run);
        KernelUblkDriver? ublk = isWitness ? null : OpenDriver(time);
        var host = new VolumeServices
        {
            Node = new NodeId(identity.Node),
            Lives = lives,
            Metadata = metadata,
            Addresses = book,
            Loops = loops,
            Replicas = replicas,
            Nvme = new NvmeVolumes(metadata, loops, isOn: settings.Nvme is not null && !isWitness),
            Driver = ublk,
            HasDevices = ublk is not null || (!isWitness && NbdDriver.Open() is not null),
            Run = run,
            Hook = new VolumeHook(settings.Hook, run, context.Events, log, time),
            Control = settings.Control,
            WindowBytes = settings.WindowBytes,
            Backlog = settings.BacklogBytes > 0 ? new BacklogBudget(settings.BacklogBytes) : null,
            BatchDelay = settings.BatchDelay,
            Events = context.Events,
            Log = log,
            Time = time,
        };
        await arrival.ConfirmAsync(address);
        return await OpenAsync(
            directory, settings, metadata, credentials, peers, host, context, arrival.Guard);
    }

    private static async Task<RunningNode> OpenAsync(
        NodeDirectory directory, NodeSettings settings, ClusterMetadata metadata, NodeCredentials credentials,
        PeerClients peers, VolumeServices host, NodeContext context, DuplicateGuard guard)
    {
        (NodeIdentity identity, AddressBook book) = (directory.Identity!, peers.Addresses);
        (TimeProvider time, ILogger log) = (host.Time, host.Log);
        var volumes = new NodeVolumes(host);
        var freezes = new VolumeFreezes(host.Hook, host.Run, time);
        freezes.Resume();
        WriterSide.Map(context.Rpcs, volumes, freezes, host);
        var rpcs = new PeerRpcClient(context.Rpcs, identity.Node, peers.To, time)
        {
            Pace = host.Replicas.Disks.First.Background,
        };
        var store = new SnapshotStore(host, settings.SnapshotRoom, rpcs);
        store.Open(context.Rpcs);
        var control = new SynchronizedController(identity.Node, settings.Control, time);
        guard.Map(context.Rpcs, note =>
        {
            host.Events.Add(note.Kind, note.Subject, note.Text);
            ControlLog.Noted(log, note);
        });
        var agent = new LocalAgent(directory, metadata, host.Replicas, volumes, credentials, control)
        {
            Guard = guard, Snapshots = store,
        };
        agent.Map(context.Rpcs);
        var admission = new Admission(
            metadata, new JoinPlanner(metadata, book, rpcs), book, credentials,
            settings.CertificateLife, time);
        var rotator = new CaRotator(metadata, rpcs, time);
        rotator.Map(context.Rpcs);
        IPEndPoint listen =
            ListenPorts.At(settings.Listen, NodePorts.Http(book.Of(identity.Node, identity.Address).Address));
        PeerServer server = await ListenPorts.BoundAsync(listen, PeerServer.StartAsync(
            listen,
            new PeerServices
            {
                Credentials = credentials,
                Metadata = metadata,
                Addresses = book,
                Control = control,
                Join = admission,
                Rpcs = context.Rpcs,
                Logs = context.Logs,
                Log = log,
                Stopping = context.Stopping,
            }));
        var certifier = new Certifier(admission, metadata, peers);
        return new RunningNode(
            directory, metadata, credentials, peers, host, volumes, certifier,
            new CertificateRenewer(identity, credentials, certifier, rotator, host.Events, log, time),
            server, VoterReconciler.Start(metadata, peers, control.SilenceOf, control.LogFaultOf, time, log),
            control, settings, store, guard, context, rpcs)
        {
            Freezes = freezes,
            Work = agent.Work,
        };
    }

    /// <summary>
    /// Stops the node: devices wait for the next daemon, replicas are released, and peers are notified. The
    /// loop threads run until the process exits, because they own the waiting devices.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await Freezes.ThawAllAsync();
        await _ending.CancelAsync();
        await _volumes.LeaveAsync();
        await _following.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await Certificates.DisposeAsync();
        await _voters.DisposeAsync();
        await _server.DisposeAsync();
        await _loops.StopAsync();
        await _host.Replicas.LeaveAsync();
        await Metadata.DisposeAsync();
        Peers.Dispose();
        _ending.Dispose();
    }

    private static async Task<ClusterMetadata> StartMetadataAsync(
        NodeDirectory directory, NodeSettings settings, NodeCredentials credentials, PeerClients peers,
        MetadataView? known, NodeContext context, ILogger log)
    {
        string address = directory.Identity!.Address;
        string current = peers.Addresses.Of(directory.Identity.Node, address).Address;
        MakeCluster? first = directory.ReadBeginning();
        IPEndPoint listen = ListenPorts.At(settings.Listen, NodePorts.Log(current));
        ClusterMetadata metadata = await ListenPorts.BoundAsync(listen, ClusterMetadata.StartAsync(
            new ClusterMetadataOptions
            {
                Directory = directory.MetadataPath,
                Address = address,
                Addresses = peers.Addresses,
                ListenLog = listen,
                Tls = credentials.Tls,
                KeepLevel = directory.KeepLevel,
                IsFirst = first is not null,
                Fetched = known,
                OnLoss = TellOfLoss,
                Time = context.Time,
                Logger = log,
            },
            peers, CancellationToken.None));
        if (first is not null)
        {
            await FoundAsync(metadata, first);
            directory.EndBeginning();
        }

        return metadata;

        void TellOfLoss(string evidence)
        {
            var note = new ControlNote(EventKinds.MetadataCommandsLost, directory.Identity.Name,
                $"the metadata has lost changes: {evidence}. A voter was restored from a copy, or its disk " +
                "has lost flushed data. Check that nodes and volumes are as they should be: qublk status");
            context.Events.Add(note.Kind, note.Subject, note.Text);
            ControlLog.Noted(log, note);
        }
    }

    private static async Task FoundAsync(ClusterMetadata metadata, MakeCluster first)
    {
        CommandAnswer answer = await metadata.ExecuteAsync(first);
        if (answer.Status != CommandStatus.Done)
        {
            throw new CommandException(ExitCode.Failure, $"the cluster cannot be created: {answer.Problem}");
        }
    }

    private static Task<NodeLoops> StartLoopsAsync(
        NodeIdentity identity, NodeLives lives, NodeSettings settings, NodeCredentials credentials,
        NodeDisks disks, NodeContext context, ILogger log, ClusterMetadata metadata, AddressBook book)
    {
        IPEndPoint listen = ListenPorts.At(settings.Listen, NodePorts.Sessions(identity.Address));
        return ListenPorts.BoundAsync(listen, NodeLoops.StartAsync(
            new NodeLoopOptions
            {
                Count = settings.Loops,
                Listen = listen,
                Session = new SessionOptions
                {
                    Cluster = new ClusterId(HexIds.Parse(identity.Cluster)),
                    Node = new NodeId(identity.Node),
                },
                Nonce = lives.Nonce,
                Tls = credentials.Tls with { IsBetweenNodes = settings.FastRecords == OnOff.On },
                LiveDirectory = new VolumeRunDirectory(settings.Run).LiveDirectory,
                Direct = settings.Direct,
                Intents = new() { MaxHotGrains = MetadataState.GrainsOf(settings.HotSetBytes) },
                Contention = disks.First.Contention,
                Processor = settings.Processor,
                Polls = settings.Polling == OnOff.On,
                MayUpgrade = () => metadata.State.HasChecksumLevel,
                FindPeer = (volume, replica, loop) =>
                    VolumePlaces.FindPeer(volume, replica, metadata, book, loop),
                OnRefused = (peer, end) => PeerLog.Refused(log, peer, end.Text),
                OnFault = context.OnFault,
            },
            context.Time));
    }

    private static KernelUblkDriver? OpenDriver(TimeProvider time)
    {
        try
        {
            return KernelUblkDriver.Open(time);
        }
        catch (UblkException)
        {
            return null;
        }
    }
}
