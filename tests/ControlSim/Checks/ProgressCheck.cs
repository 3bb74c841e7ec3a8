using Ublk.Node.Volumes;

namespace Ublk.ControlSim;

/// <summary>
/// After the faults, the cluster finishes its work by itself. An operator helps only where the manual asks
/// for one, and only with the advice of 'volume explain'.
/// </summary>
internal sealed class ProgressCheck : Check
{
    public override IEnumerable<Failure> Unsettled(Cluster cluster)
    {
        foreach (VolumeRecord volume in cluster.State.Volumes)
        {
            string? need = IsBeyondHelp(cluster, volume) ? null : NeedOfOperator(cluster, volume);
            if ((need ?? WorkLeft(cluster, volume)) is { } what)
            {
                yield return new Failure(what, $"volume {volume.Name}");
            }
        }

        foreach (ModelDisk disk in MisplacedIn(cluster))
        {
            yield return new Failure("disk is never adopted", $"{disk}");
        }

        foreach (JobRecord job in cluster.State.Jobs.Where(job => job.IsRunning))
        {
            yield return new Failure("job never ends", $"job {job.Id}, {job.Title}");
        }
    }

    public override Task RemedyAsync(Step step)
    {
        foreach (VolumeRecord volume in step.State.Volumes)
        {
            var own = new Step(step.Cluster, step.Random.Next()) { Volume = volume };
            if (volume.Policies.Scrub is not null)
            {
                step.World.Watch(own.TryAsync(_ => VolumeVerbs.SetAsync(own, new() { ScrubSeconds = 0 })));
            }

            if (NeedOfOperator(step.Cluster, volume) is not null)
            {
                step.World.Watch(own.TryAsync(Adviser.FollowAsync));
            }
        }

        foreach (ModelDisk disk in MisplacedIn(step.Cluster))
        {
            var own = new Step(step.Cluster, step.Random.Next());
            step.World.Watch(own.TryAsync(_ => NodeVerbs.AddDiskAsync(own, disk)));
        }

        NodeRecord[] there = [.. step.State.Nodes.Where(
            node => node is { IsMember: true, IsWitness: false } && !step.Cluster.HostOf(node.Id).IsLost)];
        if (there is [var first, ..] && !there.Any(node => node.TakesData))
        {
            step.World.Watch(step.TryAsync(_ => step.CallAsync(NodeApi.UncordonNode.For(first.Name))));
        }

        return Task.WhenAll(step.State.Nodes.Where(node => node.Maintenance is not null &&
                step.Cluster.HostOf(node.Id) is { IsUp: true } or { IsLost: true })
            .Select(node => step.CallAsync(NodeApi.EndMaintenance.For(node.Name))));
    }

    /// <summary>Whether the faults have left no whole copy that can be read.</summary>
    public static bool IsBeyondHelp(Cluster cluster, VolumeRecord volume) =>
        volume.Standing == VolumeStanding.Ready && !CopyCheck.GroupOf(cluster, volume).Any(one =>
            !one.Disk.IsLost && one.IsWhole &&
            !(volume.HasChecksums && one.Blocks.Any(block => block is { IsRotten: true })));

    private static IEnumerable<ModelDisk> MisplacedIn(Cluster cluster) => cluster.Hosts
        .Select(host => host.Disks[1]).Where(disk => disk is { IsMisplaced: true, IsLost: false });

    private static string? NeedOfOperator(Cluster cluster, VolumeRecord volume)
    {
        ModelAttachment? device = volume.Attachment is not { IsTemporary: false } user ? null
            : cluster.HostOf(user.Node).Daemon?.Volumes.All.Find(one => one.Id == volume.Id);
        return volume switch
        {
            { Standing: VolumeStanding.Creating } => "stays half created",
            { Standing: VolumeStanding.Deleting } => null,
            { IsPaused: true } => "stays paused",
            { Sharing: not null } => "stays shared",

            // An operator's takeover would hide that the failover does not come.
            _ when FailoverCheck.IsDue(cluster, volume) => null,

            // A writer with a lease needs no quorum of a new one, as long as its replicas stay the same.
            { IsChanging: false } when device is { Writer.HasLease: true } => null,
            _ when !HasQuorum(cluster, volume) => "stays without a quorum",
            { Attachment.IsTemporary: false } when device is not { Writer.HasLease: true } =>
                "stays unserved",
            _ => null,
        };
    }

    // A running writer of a small quorum needs fewer, but the cluster rebuilds only with those of a new one.
    private static bool HasQuorum(Cluster cluster, VolumeRecord volume) =>
        WriterNeeds.ShortageOf(volume, one => !cluster.DiskOf(one).IsLost) is null;

    private static string? WorkLeft(Cluster cluster, VolumeRecord volume)
    {
        if (volume.Standing == VolumeStanding.Deleting)
        {
            // A deletion waits until a lost node is removed, because its disks may still return.
            return volume.Replicas.Any(one => cluster.HostOf(one.Node).IsLost) ? null : "deletion never ends";
        }

        ModelReplica[] group = CopyCheck.GroupOf(cluster, volume);
        volume = volume.WithFindingOf(cluster.Daemons.Select(one => one.Volumes.Find(volume.Name)?.Report())
            .FirstOrDefault(report => report is not null));
        bool canWork = !IsBeyondHelp(cluster, volume) && HasQuorum(cluster, volume) && !IsLeftAlone(volume);
        int surplus = group.Length - (volume.Policies.Goal?.Replicas ?? group.Length);
        return volume switch
        {
            // An import keeps its writer, and each round of a standby gets a new one.
            { Attachment.IsTemporary: true, Filling: null }
                when !StandbyCheck.IsInRounds(cluster.World, volume) =>
                "temporary attachment stays",
            _ when !canWork => null,
            { IsChanging: true } => "change never ends",
            _ when volume.Replicas.Count > group.Length => "learner stays",
            _ when group.Any(one => !one.Disk.IsLost && !CopyCheck.IsSound(one)) => "replica stays behind",
            _ when group.Any(one => one is { Disk.IsLost: false, IsInDoubt: true }) =>
                "replica stays in doubt",
            _ when group.Any(one => one.Disk.IsLost && HasPlace(cluster, volume, one)) => "never rebuilt",

            // Without a place for the lost replica, neither its vote nor the wanted number can return.
            _ when group.Any(one => one.Disk.IsLost) => null,
            { Wanted: not null } => "replica stays excluded",
            _ when surplus > 0 || (surplus < 0 && HasPlace(cluster, volume, null)) => "number never reached",
            _ => null,
        };
    }

    // SnapshotCheck demands the end of a running restore, and only its operator can end an import. Replicas
    // that differ without a majority wait for an operator to say which is right, or a copy could spread rot.
    private static bool IsLeftAlone(VolumeRecord volume) =>
        volume is { Restore.Problem: null } or { Restore: null, Filling: not null } or { IsPaused: true } ||
        volume.ImageDamage().Any();

    private static bool HasPlace(Cluster cluster, VolumeRecord volume, ModelReplica? leaving) =>
        cluster.State.Nodes.Any(node => node.TakesData &&
            volume.Replicas.All(one => one.Node != node.Id || one.Id == leaving?.Name.Replica) &&
            node.Disks.Any(disk => !disk.IsDraining && DiskRecord.Suits(disk.Class, volume.Policies.Class) &&
                cluster.HostOf(node.Id).Disk(disk.Name) is { Works: true, ForeignBytes: 0 } place &&
                (place.IsEncrypted || !EncryptionCheck.IsNeeded(cluster, volume))));
}
