namespace Ublk.ControlSim;

/// <summary>No change leaves a volume with fewer sound copies than it had and is meant to have.</summary>
internal sealed class CopyCheck(World world) : Check
{
    // A decision rests on reports, and waits 2 s for those of silent nodes.
    private const int NoticeMs = 4000;

    // The time from a round's reports to the commit of its command, if all nodes answer.
    private const int ReportAgeMs = 500;

    private readonly Dictionary<ModelReplica, long> _soundAtMs = [];
    private readonly Dictionary<ModelReplica, long> _unsoundAtMs = [];
    private readonly HashSet<ModelReplica> _writtenOff = [];

    public override void OnFault(Cluster cluster)
    {
        foreach (ModelReplica replica in ReplicasIn(cluster))
        {
            (IsSound(replica) ? _soundAtMs : _unsoundAtMs)[replica] = world.NowMs;
        }
    }

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        OnFault(cluster);

        // The replica was out of order when an operator, or the end of the time 'rebuild', gave it up.
        if (command is BeginJob begin)
        {
            _writtenOff.UnionWith(ReplicasIn(cluster).Where(replica => begin.Job.Steps.Any(step =>
                step.Leaving?.Incarnation == replica.Incarnation && step.IsLeavingLost)));
        }

        if (command is not Configure { Volume: var name })
        {
            return;
        }

        (VolumeRecord old, VolumeRecord now) = (before.Volume(name)!, cluster.State.Volume(name)!);
        ModelReplica[] had = GroupOf(cluster, old), has = GroupOf(cluster, now);
        bool IsUndamaged(ModelReplica one) => (one.Damage ?? old.DamageOf(one.Name.Replica)) is null;

        // A move may not count on the absence of its source.
        bool isMove = has.Except(had).Any();
        ModelReplica[] gone = [.. had.Except(has).Where(IsUndamaged).Where(
            one => IsKnownSound(one) || (isMove && !_writtenOff.Contains(one) && !one.Disk.IsLost))];
        int staying = had.Intersect(has).Where(IsUndamaged).Count(IsSound);
        int needed = Math.Min(now.WholeGroup.Replicas.Count, gone.Length + staying);
        if (gone.Length > 0 && has.Count(MaySeemSound) < needed)
        {
            world.Fail("sound copy given up", $"{gone[0]} of {name} has lost its vote to an unsound replica");
        }

        if (had.Except(has).Where(IsUndamaged).Where(IsSound).FirstOrDefault(one => IsLastRightCopy(one, has))
            is { } last)
        {
            world.Fail(
                "right copy given up", $"{last} of {name} has left, and the others have known damage");
        }
    }

    public override void OnDeleting(ModelReplica replica)
    {
        Cluster cluster = replica.Disk.Host.Cluster;
        if (cluster.State.VolumeWithId(replica.Name.Volume) is { Standing: VolumeStanding.Ready } volume &&
            (volume.IsWanted(replica.Name.Replica) ||
                (HasAll(replica) && !GroupOf(cluster, volume).Any(MaySeemSound))))
        {
            world.Fail("needed copy deleted", $"{replica} of {volume.Name} was deleted");
        }
    }

    public static ModelReplica[] GroupOf(Cluster cluster, VolumeRecord volume) =>
    [
        .. volume.Replicas.Where(one => volume.WholeGroup.Replicas.Contains(one.Id))
            .Select(one => cluster.Find(volume, one)).OfType<ModelReplica>(),
    ];

    public static bool IsSound(ModelReplica replica) =>
        replica is { IsOpen: true, Disk.Host.IsUp: true } && HasAll(replica);

    /// <summary>Whether it is sound, or was so recently that a node need not know better.</summary>
    public bool MaySeemSound(ModelReplica replica) => IsSound(replica) ||
        (_soundAtMs.TryGetValue(replica, out long atMs) &&
            (world.NowMs < world.ConfusedUntilMs ? world.ConfusedSinceMs : world.NowMs) - atMs < NoticeMs) ||
        (replica.Disk is { IsLost: false, IsPulled: false, Host.Daemon: not null } && HasAll(replica) &&
            world.NowMs < world.ConfusedUntilMs);

    // The reports that a decision rests on may be older than a replica's return.
    private bool IsKnownSound(ModelReplica replica) => IsSound(replica) &&
        !(_unsoundAtMs.TryGetValue(replica, out long atMs) && world.NowMs - atMs < ReportAgeMs);

    private static IEnumerable<ModelReplica> ReplicasIn(Cluster cluster) =>
        cluster.Hosts.SelectMany(host => host.Disks).SelectMany(disk => disk.Replicas);

    private static bool HasAll(ModelReplica replica) =>
        replica.Disk.Host.Cluster.Truths[replica.Name.Volume].IsIn(replica);

    private static bool IsLastRightCopy(ModelReplica replica, ModelReplica[] others) =>
        Enumerable.Range(0, Block.Most).Any(block => replica.Blocks[block] is { IsRotten: false } &&
            others.All(one => one.Blocks[block] is { IsRotten: true }) &&
            others.Any(one => one.Blocks[block]!.FoundBy == one.Name.Volume));
}
