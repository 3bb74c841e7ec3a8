using System.Net;
using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Identity;
using Ublk.Node;
using Ublk.Node.Admin;
using Ublk.Node.Hosting;
using Ublk.Node.Peers;
using Ublk.Node.Services.Host;
using Ublk.Node.Snapshots.Scheduling;
using Ublk.Node.Volumes;

namespace Ublk.ControlSim;

/// <summary>One run of a daemon: the real <see cref="ClusterServices"/> on models.</summary>
internal sealed class Daemon : IClusterHost, IClusterNode
{
    // TimeoutStopSec of the unit.
    private const int StopMs = 60_000;

    private readonly TaskCompletionSource _started = new(), _died = new();
    private readonly Func<Task> _stopAsync;
    private readonly Task _loops;
    private long _loopsEndMs;
    private string _tracedNotes = "";

    public Daemon(Host host)
    {
        (Host, BeganMs) = (host, host.Cluster.World.NowMs);
        Time = new LocalTime(World.Clock, World.OnDefect);
        var events = new RecentEvents(Time, (kind, subject, text) =>
        {
            World.Trace?.Invoke($"  {host.Name} {kind}: {text}");
            World.Checks.ForEach(check => check.OnEvent(this, kind, subject));
        });
        Context = new NodeContext(new DefectLog(this), events, Audit: null!, Time, World.OnDefect);
        Addresses = new AddressBook(directory: null, () => Metadata.State);
        Network = new ModelNetwork(this);
        Log = new ModelLog(this);
        Volumes = new ModelVolumes(this);
        Storage = new ModelStorage(this);
        var ending = new CancellationTokenSource();
        var backups = new BackupWorkplace(
            (order, tell, over) => World.Check<BackupCheck>().WorkAsync(this, order, tell, over), () => []);
        var services = new ClusterServices(this, backups, Routes, ending.Token);
        _stopAsync = async () =>
        {
            await services.LeaveAsync();
            _loopsEndMs = World.NowMs;
            Time.After(0, ending.Cancel);
        };
        _loops = services.RunAsync();
        World.Watch(_loops);
    }

    public Host Host { get; }

    public Cluster Cluster => Host.Cluster;

    public World World => Cluster.World;

    public LocalTime Time { get; }

    public long BeganMs { get; }

    /// <summary>Null until it is told to stop.</summary>
    public long? StopBeganMs { get; private set; }

    /// <summary>Null while it is no voter.</summary>
    public long? VotesSinceMs { get; set; }

    /// <summary>Until then it is no candidate, because it has resigned.</summary>
    public long RestsUntilMs { get; set; }

    public ulong Nonce { get; } = HexIds.NextNonce();

    public AdminRoutes Routes { get; } = new();

    /// <summary>Closes its connections.</summary>
    public LinkedList<Action> AtDeath { get; } = [];

    public ModelNetwork Network { get; }

    public ModelLog Log { get; }

    public ModelVolumes Volumes { get; }

    public ModelStorage Storage { get; }

    public ModelStore Store => field ??= new(this);

    public NodeSettings Settings => field ??= new()
    {
        Data = "/data", Run = "/run", Listen = IPAddress.None, WindowBytes = 0, Direct = default, Loops = 0,
        LogFormat = default, CertificateLife = default, OrphanLife = TimeSpan.FromSeconds(15),
        StatusTimeout = TimeSpan.FromMilliseconds(300),
        Control = new ControlOptions
        {
            RebuildMs = Cluster.RebuildMs, UnheardMs = 6000,
        },
    };

    public NodeContext Context { get; }

    public Task Started => _started.Task;

    public IClusterNode Node => this;

    public RunningNode Required => throw new NotSupportedException("this work needs a real node");

    public NodeIdentity Identity => field ??=
        new() { Cluster = Cluster.State.Cluster, Node = Host.Id, Name = Host.Name, Address = Host.Address };

    public INodeMetadata Metadata => Log;

    public AddressBook Addresses { get; }

    public IRpcClient Rpcs => Network;

    public SynchronizedController Control => field ??= new(Host.Id, Settings.Control, Time);

    public NodeWork Work { get; } = new();

    public IServiceManager ServiceManager => Host.Services;

    INodeStorage IClusterNode.Storage => Storage;

    public void Start()
    {
        NodeContact[] contacts = [.. Cluster.Hosts.Where(host => host.Id != 0)
            .Select(host => new NodeContact(host.Id, host.Address, null, host.Level, World.NowMs + 1)
            {
                Nvme = "0.0.0.0:4420",
            })];
        foreach (Daemon daemon in Cluster.Daemons)
        {
            daemon.Addresses.Merge(contacts);
        }

        // As in NodeArrival.Announce.
        Heartbeat first = new()
        {
            Node = Host.Id, Nonce = 0, HasDevices = false, IsPausing = true, Heard = [], Volumes = [],
        };
        foreach (string voter in Log.Voters.Where(voter => voter != Host.Address))
        {
            Tell(voter, first);
        }

        Storage.Map(Context.Rpcs);
        Store.Map(Context.Rpcs);
        Volumes.Map(Context.Rpcs);
        if (World.RunsLoops)
        {
            Time.After(World.Random.Next(1, 50), _started.SetResult);
        }
    }

    /// <summary>Ends its loops as <see cref="DaemonParts"/> does. It answers until it is killed.</summary>
    public async Task StopAsync()
    {
        if (StopBeganMs is null)
        {
            StopBeganMs = World.NowMs;
            Time.After(0, () => World.Watch(_stopAsync()));
        }

        Task late = Time.DelayAsync(StopMs);
        Task first = await Task.WhenAny(_loops, _died.Task, late);
        if (first == late && World.NowMs > World.ConfusedUntilMs)
        {
            World.Fail("stop never ends", $"the loops of {Host.Name} go on");
        }

        if (first == _loops)
        {
            World.Check<FailoverCheck>().OnStopped(this, _loopsEndMs);
            await World.Time.DelayAsync(World.Random.Next(10, 300));
        }
    }

    public void Die()
    {
        foreach (Action close in AtDeath)
        {
            close();
        }

        Time.IsDead = true;
        World.Time.After(0, _died.SetResult);
    }

    // Keys are left out. The plan of the join is the product's.
    public async Task BeginAsync(NodeRequest request, CancellationToken cancellationToken)
    {
        Daemon voter = World.Random.Pick(Cluster.Voters.Where(host => host.IsUp)).Daemon!;
        var planner = new JoinPlanner(voter.Log, voter.Addresses, voter.Rpcs);
        var join = new PeerJoinRequest("", "", Host.Name, Host.Address, "", "")
        {
            Level = Host.Level, Replaces = request.Replaces is not null, IsWitness = request.IsWitness,
            WithoutDisks = request.WithoutDisks,
        };
        ClusterCommand command = await Network.CallAsync(
            voter.Host, 20_000,
            (_, ended) => planner.PlanAsync(join, Cluster.AdmissionOf(Host, planner.IsWitness(join)), ended),
            ModelNetwork.Silence, cancellationToken);
        if (Cluster.Hosts.Exists(host => host.Name == request.Replaces && host.IsMember && !host.IsLost))
        {
            throw new CommandException(ExitCode.Busy, "no operator replaces a host that is only away");
        }

        if (Cluster.Commit(command) is { Status: not CommandStatus.Done } refusal)
        {
            throw AttachmentRules.Refusal(refusal);
        }

        Log.Learn(Cluster.State);
        Start();
        Cluster.Stir();
    }

    public IServedVolume? FindServed(string volume) => Volumes.Find(volume)?.Served;

    public IServedVolume Served(string volume, string id) =>
        Volumes.Find(volume) is { } found && found.Id == id
        ? found.Served : throw new CommandException(ExitCode.Busy, $"volume {volume} has left its host");

    // Only voters have the text of an access.
    public SourceCluster Connect(string access) => access is not ""
        ? new(Cluster.Other.State.Cluster, new SiteLink(this), Time)
        : throw new CommandException(ExitCode.BadImage, "the standby's access is empty");

    public Task<IReadOnlyList<HeldVolume>> HeldAsync() =>
        Task.FromResult<IReadOnlyList<HeldVolume>>([.. Volumes.All.Select(one => one.Held())]);

    public Heartbeat BeatOf(IReadOnlyList<HeldVolume> held, bool isPausing) => new()
    {
        Node = Host.Id, Nonce = Nonce, HasDevices = Host.HasDevices, IsPausing = isPausing,
        Level = Host.Level, Heard = Control.Heard(), Volumes = held, LogFault = Log.LogFault,
        Log = Log.Progress,
        NvmePaths = Heartbeat.VolumesOf(Volumes.NvmePaths), Reopenings = Storage.Reopenings,
        BadDisks = [.. Storage.Disks.Where(disk => disk.State != DiskState.Ok).Select(disk => disk.Name)],
    };

    public async Task TellAsync(string voter, Heartbeat beat)
    {
        if (World.Trace is { } trace &&
            string.Join(" | ", Work.Notes.Select(note => note.Text)) is var notes &&
            notes != _tracedNotes)
        {
            trace($"  {Host.Name} plans: {_tracedNotes = notes}");
        }

        // The last heartbeat follows the one before it on its connection.
        if (StopBeganMs is not null && beat.IsPausing)
        {
            await Time.DelayAsync(10);
        }

        Tell(voter, beat);
    }

    private void Tell(string voter, Heartbeat beat)
    {
        if (Cluster.HostAt(voter).Daemon is { Time.IsRunning: true } peer &&
            (peer == this || peer.Host.Silence != Silence.ClosedPeerPort))
        {
            Network.Send(peer, () => peer.Control.Hear(beat), isHeartbeat: true);
        }
    }

    // The product logs the exceptions that it does not expect, and goes on.
    private sealed class DefectLog(Daemon daemon) : ILoggerFactory, ILogger
    {
        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (exception is not null && ExitCodes.Of(exception) is null)
            {
                daemon.World.OnDefect(exception);
            }
        }

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public ILogger CreateLogger(string categoryName) => this;

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public void Dispose()
        {
        }
    }
}
