using Ublk.ControlPlane.Control;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.ControlSim;

/// <summary>
/// A confirmed snapshot loses copies only by a command or its own schedule, and a scheduled one also on a
/// disk that others have filled. In the end it has all its copies, a deleted one has none, and every restore
/// has ended.
/// </summary>
internal sealed class SnapshotCheck(World world) : Check
{
    /// <summary>Some history must reach this, as it must each verb.</summary>
    public const string Expiry = "a scheduled snapshot expires";

    // How long a node may take to learn of a loss elsewhere.
    private const int NoticeMs = 4000;

    private readonly Dictionary<SnapshotKey, Known> _known = [];
    private readonly Dictionary<ModelDisk, long> _filledByOwnWriteAtMs = [];
    private readonly Dictionary<ModelDisk, long> _thereAtMs = [], _awayAtMs = [];

    /// <summary>The names of the snapshots that an operator has tried to delete.</summary>
    public HashSet<string> Unwanted { get; } = new(StringComparer.Ordinal);

    /// <summary>The IDs of the undo snapshots that an operator has kept.</summary>
    public HashSet<string> Kept { get; } = new(StringComparer.Ordinal);

    /// <summary>The names of those whose command has not succeeded, and so may take them back.</summary>
    public List<string> Taking { get; } = [];

    public long LastFaultMs { get; private set; }

    public static bool IsReadable(ModelImage copy) => copy is { IsSound: true, Disk.IsLost: false } &&
        copy.Disk.Host.Cluster.State.Node(copy.Disk.Host.Id)?.Disk(copy.Disk.Name) is not null;

    /// <summary>Takes note of what a command has told its operator.</summary>
    public void Confirm(Step step, SnapshotView view)
    {
        (SnapshotKey key, Known known) = _known.Where(one => one.Value.Record is var record &&
            (record.Name, record.Mark, record.TakenAt) == (view.Name, view.Mark, view.TakenAt))
            .MaxBy(one => (one.Value.IsConfirmed, one.Value.CopiesMade));
        (known.IsConfirmed, known.IsAcknowledged) = (true, true);
        if (view.State == SnapshotState.Safe && known.CopiesMade < NeededBy(key, step.States))
        {
            world.Fail("called safe", $"{view.Name} is called safe with {known.CopiesMade} copies");
        }
    }

    public override void OnFault(Cluster cluster)
    {
        LastFaultMs = world.NowMs;
        foreach (ModelDisk disk in cluster.Hosts.SelectMany(host => host.Disks).Where(one => !one.IsLost))
        {
            _thereAtMs[disk] = world.NowMs;
            if (!disk.Works || !disk.Host.IsUp)
            {
                _awayAtMs[disk] = world.NowMs;
            }
        }
    }

    public override void OnKept(ModelImage copy)
    {
        SnapshotKey key = copy.Kept!.Key;
        _ = _known.TryAdd(key, new Known { Record = copy.Kept.Record.ToSnapshot(key.Snapshot, []) });
        _known[key].CopiesMade++;
        _known[key].IsTakenLate |= _known[key].IsDeleted && copy.Kept.KeptAt is not null;
    }

    public override void OnWritten(ModelAttachment attachment)
    {
        foreach (ModelDisk disk in
            attachment.Writer!.Stream.Select(one => one.Disk).Where(one => one.Images.Count > 0))
        {
            ModelStore store = disk.Host.Daemon!.Store;

            // A rollback that has begun may use the space that only its own source would need afterwards.
            // Space that was granted is not taken back for the first snapshot on a disk. No estimate
            // foresees the repair of a block that has rotted unnoticed. A rebuild may cost a snapshot.
            if (attachment.HasFrontend || attachment.Writer.HasRepaired || IsRebuiltOn(disk, attachment.Id) ||
                disk.Images.TrueForAll(one =>
                    one.Kept is null || one.KeptAtMs > attachment.Served.WorksSinceMs ||
                    IsSource(disk.Host.Cluster.State, one.Kept.Key)))
            {
                _ = _filledByOwnWriteAtMs.Remove(disk);
            }
            else if (CouldBeAsked(disk, attachment.Served.SinceMs) &&
                !store.Pressed.Contains(disk) && store.QuotaOf(disk).IsDiskFull)
            {
                _filledByOwnWriteAtMs[disk] = world.NowMs;
            }
        }
    }

    public override void OnDropped(ModelImage copy, SpaceUse? rank)
    {
        (Cluster cluster, SnapshotKey key) = (copy.Disk.Host.Cluster, copy.Kept!.Key);
        Known known = _known[key];
        if (known is not { IsConfirmed: true, IsDeleted: false } || Unwanted.Contains(known.Record.Name) ||
            cluster.State.VolumeWithId(key.Volume) is not { Standing: VolumeStanding.Ready })
        {
            return;
        }

        if (rank is null)
        {
            int left = cluster.CopiesOf(key)
                .Count(one => !one.Disk.IsLost || IsNews(_thereAtMs.GetValueOrDefault(one.Disk)));
            if (copy.IsSound &&
                left + known.DropsMs.Count(IsNews) < NeededBy(key, cluster.States.TakeLast(4)))
            {
                world.Fail("snapshot's copy given up", $"{copy} was deleted, which leaves {left}");
            }

            return;
        }

        known.DropsMs.Add(world.NowMs);

        // A standby needs only its last point, so the others may give way to its rounds.
        if (_filledByOwnWriteAtMs.GetValueOrDefault(copy.Disk) > copy.Disk.FilledAtMs &&
            !known.Record.IsPoint())
        {
            world.Fail("snapshot pushed out", $"{copy} was dropped for the daemon's own writes");
        }

        if (!known.Record.IsScheduled)
        {
            world.Fail("manual snapshot dropped", $"{copy} was dropped for lack of space");
        }
    }

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        switch (command)
        {
            case RecordSnapshots record:
                foreach (NewSnapshot one in record.Snapshots)
                {
                    OnRecorded(cluster.State, new(one.Volume, one.Snapshot.Id));
                }

                break;
            case DeleteSnapshot { Snapshot: var key } when before.Snapshot(key) is { } snapshot:
                _known[key].IsDeleted = true;
                if (!MayDelete(cluster, key, snapshot))
                {
                    world.Fail("snapshot deleted", $"{snapshot.Name} was deleted unasked, or while in use");
                }

                break;

            // A standby gives up its points by itself, so their copies may be gone without a word.
            case ReportCopies report when report.Gone
                .SelectMany(id => cluster.CopiesOf(new(report.Owner, id)))
                .FirstOrDefault(one => one.Replica.Name.Replica == report.Place.Replica && one.Disk.IsPulled)
                is { } copy && IsReadable(copy) && !_known[copy.Kept!.Key].Record.IsPoint():
                world.Fail("copy forgotten", $"{copy} is reported as gone");
                break;
        }
    }

    public override IEnumerable<Failure> Unsettled(Cluster cluster)
    {
        foreach ((SnapshotKey key, Known known) in _known)
        {
            if (cluster.State.VolumeWithId(key.Volume) is { Standing: VolumeStanding.Ready } volume &&
                WorkLeft(cluster, volume, key) is { } what)
            {
                yield return new Failure(what, $"{volume.Name}@{known.Record.Name}");
            }
        }

        foreach (VolumeRecord volume in cluster.State.Volumes.Where(
            one => one is { Standing: VolumeStanding.Ready, Restore.Problem: null }))
        {
            yield return new Failure("restore never ends", $"volume {volume.Name}");
        }
    }

    // A restore waits for what is lost until an operator ends it.
    public override Task RemedyAsync(Step step) => Task.WhenAll(
        from volume in step.State.Volumes
        where volume.Restore is { Problem: null } restore &&
            (ProgressCheck.IsBeyondHelp(step.Cluster, volume) ||
            !step.Cluster.CopiesOf(restore.Source).Any(IsReadable))
        from job in step.State.Jobs
        where job.Steps.Any(one => one.Volume == volume.Id)
        select step.CallAsync(ClusterApi.CancelJob.For(job.Id)));

    public override async Task FinishAsync(Step step)
    {
        if (_known.Count == 0)
        {
            return;
        }

        foreach (SnapshotView view in (await step.CallAsync(SnapshotApi.Snapshots)).Snapshots)
        {
            if (view.State == SnapshotState.Safe &&
                step.State.Volume(view.Volume) is { Standing: VolumeStanding.Ready } volume &&
                volume.Snapshot(view.Name) is { } snapshot && snapshot.TakenAt == view.TakenAt &&
                new SnapshotKey(volume.Id, snapshot.Id) is var key && !_known[key].DropsMs.Exists(IsNews) &&
                step.Cluster.CopiesOf(key).Count(one => !one.Disk.IsLost) < NeededBy(key, step.States))
            {
                world.Fail("listed as safe", $"{view.Volume}@{view.Name} has too few copies");
            }
        }
    }

    private static bool IsSource(ClusterState state, SnapshotKey key) => state.Volumes.Any(
        one => one is { Standing: VolumeStanding.Ready, Restore.Problem: null } && one.Restore.Source == key);

    private static bool IsRebuiltOn(ModelDisk disk, string id)
    {
        ClusterState state = disk.Host.Cluster.State;
        return state.VolumeWithId(id) is { } volume && state.Jobs.SelectMany(job => job.Steps).Any(step =>
            step.Volume == id && step.IsLeavingLost &&
            step.FreshIn(volume)?.IsOn(disk.Host.Id, disk.Name) == true);
    }

    // Writes are admitted against the space that a node tells of.
    private bool CouldBeAsked(ModelDisk disk, long sinceMs) =>
        disk.FilledAtMs < sinceMs && _awayAtMs.GetValueOrDefault(disk) < sinceMs &&
        world.ConfusedUntilMs < sinceMs;

    private bool IsNews(long ms) => world.NowMs - ms < NoticeMs || world.NowMs < world.ConfusedUntilMs;

    private int NeededBy(SnapshotKey key, IEnumerable<ClusterState> states) => Math.Min(
        _known[key].Record.WantedCopies ?? int.MaxValue,
        states.Min(state => state.VolumeWithId(key.Volume)?.WholeGroup.WriteQuorum) ?? 0);

    // Nobody asks a replica that has left before it told of its copy, so that is adopted. So is a copy that
    // a hung disk has finished taking after the deletion, because it looks like one that a recovery forgot.
    private void OnRecorded(ClusterState state, SnapshotKey key)
    {
        if (state.Snapshot(key) is not { } record)
        {
            return;
        }

        Known known = _known[key];
        if (known is { IsDeleted: true, IsTakenLate: false } &&
            state.VolumeWithId(key.Volume)!.Replicas.Select(CopyPlace.Of).Any(record.Copies.Contains))
        {
            world.Fail("snapshot returns", $"{record.Name} is recorded again after its deletion");
        }

        (known.Record, known.IsConfirmed, known.IsDeleted) = (record, true, false);
    }

    private bool MayDelete(Cluster cluster, SnapshotKey key, SnapshotRecord snapshot)
    {
        if (IsSource(cluster.State, key))
        {
            return false;
        }

        // A standby deletes its own points, and StandbyCheck judges what it must keep.
        if (Unwanted.Contains(snapshot.Name) || snapshot.IsPoint())
        {
            return true;
        }

        if (Taking.Contains(snapshot.Name, StringComparer.Ordinal) && !_known[key].IsAcknowledged)
        {
            return true;
        }

        if (ScheduledSnapshot.Among([snapshot]).FirstOrDefault() is { } scheduled)
        {
            _ = world.Reached.Add(Expiry);
            return scheduled.Rules.All(rule => HasReleased(cluster, key.Volume, rule, scheduled));
        }

        if (snapshot.ExpiresAt is { } at)
        {
            return !Kept.Contains(snapshot.Id) && at >= snapshot.TakenAt.AddDays(6) &&
                cluster.State.VolumeWithId(key.Volume)!.Restore is null;
        }

        return snapshot.Name.StartsWith("undo-", StringComparison.Ordinal) &&
            !cluster.States.Exists(state => state.VolumeWithId(key.Volume)?.Restore?.Undo == snapshot.Name);
    }

    // A rule keeps the first snapshot of each period, until it has those of enough later periods. A
    // snapshot from a clock that had leapt ahead displaces only others of its kind.
    private bool HasReleased(Cluster cluster, string volume, RetentionRule rule, ScheduledSnapshot snapshot)
    {
        int count = cluster.States
            .SelectMany(state => state.VolumeWithId(volume)?.RetentionRules(state) ?? [])
            .Where(rule.Is).Min(one => one.Count);
        bool IsMisdated(ScheduledSnapshot one) => one.At > world.Time.GetUtcNow().AddYears(1);
        IEnumerable<ScheduledSnapshot> taken = ScheduledSnapshot.Among(
            _known.Where(one => one.Key.Volume == volume).Select(one => one.Value.Record))
            .Where(one => IsMisdated(snapshot) || !IsMisdated(one));
        return !taken.Where(one => one.Rules is [] || one.Rules.Any(rule.Is)).OrderBy(one => one.At)
            .DistinctBy(one => rule.Period.StartOf(one.At)).TakeLast(count)
            .Any(one => one.Name == snapshot.Name);
    }

    private string? WorkLeft(Cluster cluster, VolumeRecord volume, SnapshotKey key)
    {
        ModelReplica[] group = [.. CopyCheck.GroupOf(cluster, volume).Where(one => !one.Disk.IsLost)];
        ModelImage[] copies = [.. cluster.CopiesOf(key).Where(one => group.Contains(one.Replica))];
        if (cluster.State.Snapshot(key) is not { } record)
        {
            return copies is [] ? null : "copy stays without a record";
        }

        bool IsListed(ModelReplica replica) =>
            record.Copies.Any(place => place.Replica == replica.Name.Replica);
        if (group.Any(replica => IsListed(replica) != copies.Any(one => one.Replica == replica)))
        {
            return "copies are listed wrongly";
        }

        // A copy needs room and a readable source, and a limited number may count those on lost disks.
        bool isShort = cluster.SnapshotRoom.Bytes is null && cluster.CopiesOf(key).Any(IsReadable) &&
            (_known[key].Record.WantedCopies is null || group.Length == volume.Replicas.Count) &&
            copies.Length < Math.Min(record.WantedCopies ?? int.MaxValue, group.Length);
        return isShort && group.All(one => one.IsWhole) ? "snapshot is never copied" : null;
    }

    private sealed class Known
    {
        public required SnapshotRecord Record { get; set; }

        /// <summary>Whether the metadata or a command's reply has shown it.</summary>
        public bool IsConfirmed { get; set; }

        /// <summary>Whether its own command has succeeded.</summary>
        public bool IsAcknowledged { get; set; }

        public bool IsDeleted { get; set; }

        public bool IsTakenLate { get; set; }

        public int CopiesMade { get; set; }

        /// <summary>When copies gave way for lack of space.</summary>
        public List<long> DropsMs { get; } = [];
    }
}
