namespace Ublk.ControlSim;

/// <summary>
/// Judges one round of drains, and is made before its first request. If a drain passes, the volumes, their
/// snapshots and the metadata must outlive the loss of its host and of all that were drained before.
/// </summary>
internal sealed class DrainCheck(Cluster cluster)
{
    /// <summary>Some history must reach this, as it must each verb.</summary>
    public const string Judged = "a drain is judged";

    // How long a node may take to learn of a fault elsewhere.
    private const int NoticeMs = 4000;

    private readonly ClusterState _state = cluster.State;
    private readonly long _beganMs = cluster.World.NowMs;
    private readonly Host[] _voters = [.. cluster.Voters];
    private readonly ModelReplica[] _wereSound = [.. DisksOf(cluster).SelectMany(disk => disk.Replicas)
        .Where(CopyCheck.IsSound)];
    private readonly ModelImage[] _copies = [.. DisksOf(cluster).SelectMany(disk => disk.Images)];

    /// <param name="gone">All hosts that may be switched off, with this one.</param>
    public void RequireSafe(Host host, Host[] gone)
    {
        // No plan can know what has happened while its answers were on their way.
        World world = cluster.World;
        if (!ReferenceEquals(_state, cluster.State) || !_voters.SequenceEqual(cluster.Voters) ||
            _beganMs < Math.Max(world.ConfusedUntilMs, world.Check<SnapshotCheck>().LastFaultMs + NoticeMs))
        {
            return;
        }

        _ = world.Reached.Add(Judged);
        bool Stays(Host other) => other.IsUp && !gone.Contains(other);
        bool Votes(Host other) => other.Votes && Stays(other);
        if (_voters.Contains(host) && !_voters.Any(
            leader => Votes(leader) && cluster.IsMajority(voter => Votes(voter) && leader.Reaches(voter))))
        {
            world.Fail("drain stops the metadata", $"its majority needs {host.Name}");
        }

        foreach (VolumeRecord volume in _state.Volumes.Where(one => one.Standing == VolumeStanding.Ready))
        {
            if (HarmTo(volume, host, Stays) is { } harm)
            {
                world.Fail($"drain {harm}", $"{volume.Name} needs {host.Name}");
            }
        }
    }

    private static IEnumerable<ModelDisk> DisksOf(Cluster cluster) =>
        cluster.Hosts.SelectMany(host => host.Disks).Where(disk => !disk.IsLost);

    private string? HarmTo(VolumeRecord volume, Host host, Func<Host, bool> stays)
    {
        bool Counts(ReplicaRecord record) => cluster.Find(volume, record) is { } replica &&
            stays(replica.Disk.Host) && (CopyCheck.IsSound(replica) || _wereSound.Contains(replica));
        bool HasLastCopy(SnapshotRecord snapshot)
        {
            Host[] holders = [.. _copies.Union(cluster.CopiesOf(new(volume.Id, snapshot.Id)))
                .Where(copy => copy.Kept?.Key == new SnapshotKey(volume.Id, snapshot.Id) && !copy.Disk.IsLost)
                .Select(copy => copy.Disk.Host)];
            return holders.Contains(host) && snapshot.Copies.Any(place => place.Node == host.Id) &&
                !holders.Any(stays);
        }

        // A host that is off has stopped its volumes already.
        if (host.IsUp && volume.AttachmentOn(host.Id) is { IsTemporary: false })
        {
            return "stops a host";
        }

        if (volume.Replicas.Any(one => one.Node == host.Id && volume.IsWanted(one.Id)) &&
            WriterNeeds.ShortageOf(volume, Counts) is not null)
        {
            return "takes a quorum";
        }

        return volume.Snapshots.Any(HasLastCopy) ? "takes a snapshot's last copy" : null;
    }
}
