using Ublk.ControlPlane.Control;

namespace Ublk.ControlSim;

/// <summary>
/// The cluster takes a volume only from a host that is away, only as its policy says, and not too often. It
/// gives it to a node that can serve it, and needs no operator for that.
/// </summary>
internal sealed class FailoverCheck : Check
{
    public const string TakenByOperator = "takeover of a node";

    private const int LookMs = 100, WindowMs = 4000;

    // A shorter absence is one lost heartbeat, or the restart of a daemon.
    private const int RestartMs = 500;

    // A daemon's first heartbeat takes this long.
    private const int BootMs = 250;

    private const string WithoutQuorum = "failover with an exclusion", Released = "release";

    private static readonly ControlOptions s_options = new();

    private readonly World _world;
    private readonly Dictionary<Host, Queue<long>> _awayAtMs = [];
    private readonly Dictionary<Host, long> _upAtMs = [];
    private readonly Dictionary<Host, long> _lastAwayMs = [];
    private readonly Dictionary<Host, (long AtMs, Daemon[] Told)> _stops = [];
    private readonly Dictionary<ClusterCommand, AttachmentRecord> _meant =
        new(ReferenceEqualityComparer.Instance);
    private readonly Dictionary<string, (int Count, long LastMs)> _failovers = new(StringComparer.Ordinal);

    public FailoverCheck(World world)
    {
        _world = world;
        world.Time.After(0, Look);
    }

    /// <summary>What some histories must reach.</summary>
    public static string[] Paths { get; } = [WithoutQuorum, Released, TakenByOperator];

    /// <summary>Whether the cluster must take a volume from its lost host without an operator.</summary>
    public static bool IsDue(Cluster cluster, VolumeRecord volume) =>
        cluster.State.Service(volume.Attachment?.Service ?? "") is { } service
            ? service.VolumesIn(cluster.State).All(one => IsDueAlone(cluster, one))
            : IsDueAlone(cluster, volume);

    private static bool IsDueAlone(Cluster cluster, VolumeRecord volume) =>
        volume is { Attachment.IsTemporary: false, Failover: not FailoverPolicy.Manual, Sharing: null } &&
        cluster.HostOf(volume.Attachment.Node).IsLost && IsPauseShort(cluster.World, volume) &&
        cluster.State.Nodes.Any(node =>
            node.TakesData && cluster.HostOf(node.Id) is { IsUp: true, HasDevices: true } next &&
            WriterNeeds.ShortageOf(
                volume,
                one => cluster.HostOf(one.Node) is { IsUp: true } host && next.Reaches(host)) is null);

    /// <summary>
    /// After more failovers, or one by a clock that was ahead, the next comes later than a history ends.
    /// </summary>
    public static bool IsPauseShort(World world, VolumeRecord volume) => volume.Failovers is not { } past ||
        (past.Count < 4 && past.LastMs <= world.Time.GetUtcNow().ToUnixTimeMilliseconds());

    /// <summary>Whether most voters have missed a host after some time, or shortly before it.</summary>
    public bool WasAway(Host host, long sinceMs) =>
        _lastAwayMs.TryGetValue(host, out long atMs) && atMs > sinceMs - WindowMs;

    /// <summary>A daemon has ended its loops, and so has announced its stop.</summary>
    public void OnStopped(Daemon daemon, long beganMs)
    {
        // Only a voter that has had its last heartbeats knows since when it is away.
        long sinceMs = beganMs - s_options.SilenceMs;
        if (daemon.BeganMs < sinceMs && _world.ConfusedUntilMs < sinceMs)
        {
            _stops[daemon.Host] = (beganMs,
            [
                .. daemon.Cluster.Voters.Where(daemon.Host.Reaches).Select(voter => voter.Daemon)
                    .OfType<Daemon>().Where(voter => voter.BeganMs < sinceMs && voter.VotesSinceMs < sinceMs),
            ]);
        }
    }

    // A proposal may be committed although its node leads no more, so each is judged.
    public override void OnProposed(Daemon daemon, ClusterCommand command)
    {
        foreach ((ClusterCommand part, string name, _) in FailoversIn(command))
        {
            VolumeRecord volume = daemon.Log.State.Volume(name)!;
            _meant[part] = volume.Attachment!;
            JudgeHost(daemon, volume);
            if (part is AttachVolume moved)
            {
                JudgeTarget(daemon, volume, moved);
            }

            // A latch may be newer than the heartbeats.
            if (WriterNeeds.ShortageOf(
                volume with { IsLatched = false }, one => WasUp(daemon.Cluster.HostOf(one.Node))) is { } lack)
            {
                _world.Fail("failover without a quorum", $"{name} has only {lack.There} replicas");
            }
        }
    }

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        foreach ((ClusterCommand part, string name, long nowMs) in FailoversIn(command))
        {
            if (before.Volume(name) is { } old && old.Version != cluster.State.Volume(name)!.Version)
            {
                JudgeChange(old, part, nowMs);
            }
        }

        if (command is SkipRevisions)
        {
            _failovers.Clear();
        }
    }

    public override IEnumerable<Failure> Unsettled(Cluster cluster) =>
        from volume in cluster.State.Volumes
        where IsDue(cluster, volume)
        select new Failure("never fails over", $"volume {volume.Name}");

    // The last node that takes data may be the one without the driver.
    public override Task RemedyAsync(Step step)
    {
        step.Cluster.Hosts.ForEach(host => host.HasDevices = true);
        return Task.CompletedTask;
    }

    private static IEnumerable<(ClusterCommand Part, string Volume, long NowMs)> FailoversIn(
        ClusterCommand command) => command switch
    {
        FailOverVolumes many => many.Parts.SelectMany(FailoversIn),
        PlaceService place => place.Parts
            .Where(part => part.Reason?.EndsWith("silent", StringComparison.Ordinal) == true)
            .SelectMany(FailoversIn),
        AttachVolume { Reason: not null } moved => [(moved, moved.Volume, moved.NowMs)],
        ReleaseVolume release => [(release, release.Volume, release.NowMs)],
        _ => [],
    };

    private static bool IsHeard(Host host) => host is { IsUp: true, IsLossy: false, Daemon: { } daemon } &&
        host.Silence != Silence.HungLog &&
        daemon.World.NowMs - daemon.BeganMs > BootMs && daemon.StopBeganMs is null &&
        host.Cluster.IsMajority(voter => voter is { IsUp: true, IsLossy: false } && host.Reaches(voter));

    private void Look()
    {
        foreach (Host host in _world.Clusters.SelectMany(cluster => cluster.Hosts))
        {
            _ = _awayAtMs.TryAdd(host, []);
            Queue<long> away = _awayAtMs[host];
            if (!IsHeard(host))
            {
                away.Enqueue(_world.NowMs);
                _lastAwayMs[host] = _world.NowMs;
            }

            if (away.TryPeek(out long firstMs) && _world.NowMs - firstMs > WindowMs)
            {
                _ = away.Dequeue();
            }

            if (host.IsUp)
            {
                _upAtMs[host] = _world.NowMs;
            }

            if (host.Daemon is { StopBeganMs: null })
            {
                _ = _stops.Remove(host);
            }
        }

        _world.Time.After(LookMs, Look);
    }

    // A heartbeat counts until the silence limit, and a fault may have delayed it or frozen its receiver.
    private bool WasUp(Host host) => host.IsUp || (_upAtMs.TryGetValue(host, out long atMs) &&
        (_world.NowMs < _world.ConfusedUntilMs ? _world.ConfusedSinceMs : _world.NowMs) - atMs <
            s_options.SilenceMs + RestartMs);

    private void JudgeHost(Daemon leader, VolumeRecord volume)
    {
        Host host = leader.Cluster.HostOf(volume.Attachment!.Node);

        // A volume also follows its NVMe host, which NvmeCheck judges.
        if (volume.Attachment.Nvme is not null && host.IsOutOfReach)
        {
            return;
        }

        int awayMs = _awayAtMs[host].Count * LookMs;
        if (awayMs <= RestartMs)
        {
            _world.Fail("taken from a live host", $"{host.Name} has lost {volume.Name} after {awayMs} ms");
        }

        if (_stops.TryGetValue(host, out var stop) && stop.Told.Contains(leader) &&
            _world.NowMs - stop.AtMs < s_options.PausingMs - s_options.SilenceMs)
        {
            _world.Fail("taken during a restart", $"{host.Name} has stopped cleanly, and lost {volume.Name}");
        }
    }

    private void JudgeTarget(Daemon leader, VolumeRecord volume, AttachVolume moved)
    {
        Host to = leader.Cluster.HostOf(moved.Node);

        // An operator has chosen the node that shares the volume.
        string? unfit = leader.Log.State.Node(moved.Node)! switch
        {
            _ when !WasUp(to) => "is dead",
            _ when moved.IsDevice && !to.HasDevices => "has no devices",
            { IsWitness: true } => "is a witness",
            { TakesData: false } when !volume.IsStandbyNode(moved.Node) => "takes nothing new",
            _ => null,
        };
        if (unfit is not null)
        {
            _world.Fail($"given to a node that {unfit}", $"{to.Name} gets {volume.Name}");
        }
    }

    private void JudgeChange(VolumeRecord old, ClusterCommand part, long nowMs)
    {
        // A volume that was detached by force meanwhile is taken from nobody.
        uint? target = (part as AttachVolume)?.Node;
        if (old.Attachment is { } taken && taken.Node != target && taken.Epoch != _meant[part].Epoch)
        {
            _world.Fail("taken from its next host", $"{old.Name} had got epoch {taken.Epoch} meanwhile");
        }

        // The count begins again when the group has healed.
        (int count, long lastMs) = old.Failovers is null ? default : _failovers.GetValueOrDefault(old.Id);
        count = nowMs - lastMs < FailoverRules.QuietMs ? count : 0;
        _failovers[old.Id] = (count + 1, nowMs);
        if (target is null)
        {
            _ = _world.Reached.Add(Released);
        }
        else if (WriterNeeds.ShortageOfAll(old, one => one.Node != _meant[part].Node) is not null)
        {
            _ = _world.Reached.Add(WithoutQuorum);
        }

        // The waiting client of a shared volume goes on whatever the policy is.
        if (old.Sharing is { IsTurnWanted: true } sharing && sharing.Standby.Node == target)
        {
            return;
        }

        if (old.Failover == FailoverPolicy.Manual || (target is null && old.Failover == FailoverPolicy.Auto))
        {
            _world.Fail("failover against the policy", $"that of {old.Name} is {old.Failover}");
        }

        if (count > 0 && nowMs - lastMs < FailoverRules.ShortestPauseMs << Math.Min(count - 1, 5))
        {
            _world.Fail("fails over too often", $"{old.Name} does so again after {nowMs - lastMs} ms");
        }
    }
}
