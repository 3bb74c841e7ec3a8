using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;
using Ublk.Uring.Native;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>Watches the leases and the disks. A node without snapshots and holds does nothing.</summary>
internal sealed class SnapshotWatch(SnapshotStore store, CopyReconciler reconciler, VolumeServices host)
{
    // Counting a clone's extents may take one part in so many of the time.
    private const int CountingShare = 100;

    // The same on a full disk, where writes may be waiting for the result.
    private const int UrgentCountingShare = 10;

    private static readonly TimeSpan s_countPause = TimeSpan.FromSeconds(5);

    /// <summary>Runs until it is cancelled. No slow step delays the floor of a disk.</summary>
    public Task[] Start(CancellationToken ending) =>
    [
        RepeatAsync(WatchAsync, ending), RepeatAsync(() => Task.Run(CountAll), ending),
        FindDisksAsync(ending), RepeatAsync(() => Task.Run(KeepFloors), ending), reconciler.RunAsync(ending),
    ];

    /// <summary>The quota by which snapshots are dropped. What XFS only reserves is freed first.</summary>
    public static SnapshotQuota QuotaAfterRelease(SnapshotStore store, NodeDisk disk)
    {
        SnapshotQuota quota = store.Quota(disk);
        return quota.IsDiskFull && disk.IsReadable && Xfs.ReleaseReservations(disk.Folder)
            ? store.Quota(disk) : quota;
    }

    private async Task RepeatAsync(Func<Task<TimeSpan>> round, CancellationToken ending)
    {
        while (true)
        {
            Task changed = store.Changed;
            bool isIdle = store.IsIdle;
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            TimeSpan pause = TimeSpan.FromSeconds(1);
            try
            {
                pause = await round();
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                VolumeLog.Warned(host.Log, "-",
                    $"the limit on the space for snapshots could not be enforced: {failure.Message}");
            }

            await (isIdle ? changed.WaitAsync(ending) : Task.Delay(pause, host.Time, ending));
        }
    }

    private async Task FindDisksAsync(CancellationToken ending)
    {
        using var timer = new PeriodicTimer(s_countPause, host.Time);
        while (await timer.WaitForNextTickAsync(ending))
        {
            store.LoadDisks();
        }
    }

    // A disk that takes no writes would not let a snapshot go either.
    private bool IsWatched(NodeDisk disk) =>
        !store.IsIdle && disk.Health.State is DiskState.Ok or DiskState.Full;

    private TimeSpan KeepFloors()
    {
        TimeSpan pause = TimeSpan.FromSeconds(1);
        foreach (NodeDisk disk in host.Replicas.Disks.All)
        {
            SnapshotQuota? quota = IsWatched(disk) ? store.Quota(disk) : null;
            disk.Contention.IsAtFloor = quota?.FreeBytes < quota?.FloorBytes;
            pause = quota?.Pause < pause ? quota.Pause : pause;
        }

        return pause;
    }

    private async Task<TimeSpan> WatchAsync()
    {
        store.EndLost();
        TimeSpan[] pauses = await Task.WhenAll(host.Replicas.Disks.All.Where(IsWatched)
            .Select(disk => WatchAsync(QuotaAfterRelease(store, disk))));
        return pauses.DefaultIfEmpty(TimeSpan.FromSeconds(1)).Min();
    }

    private async Task<TimeSpan> WatchAsync(SnapshotQuota quota)
    {
        if (quota.Victim is null)
        {
            return quota.Pause;
        }

        KeptCopy[] copies = store.Copies;
        quota = Ranked(quota, copies, host.Metadata.State, host.Time.GetUtcNow());
        if (quota.Victim is null)
        {
            return TimeSpan.FromSeconds(1);
        }

        TimeSpan pause = quota.Pause;
        SpaceUser? chosen = (quota.IsDiskFull ? WithoutFutile(quota, copies) : quota).Victim;
        if (chosen is null)
        {
            // The writes that have filled the disk may be newer than the last count.
            var ids = quota.Users.Select(user => user.Id).ToHashSet(StringComparer.Ordinal);
            pause += UrgentCountingShare * Count(copies.Where(copy => ids.Contains(copy.Files.Id)));
            chosen = WithoutFutile(quota, copies).Victim;
        }

        if (chosen is not { } victim)
        {
            return pause;
        }

        string why = quota.IsDiskFull
            ? $"less than {Sizes.Format(quota.ReserveBytes)} of the disk was left for the volumes' writes"
            : $"snapshots took more than their {Sizes.Format(quota.LimitBytes)} ('serve --snapshot-room')";
        if (victim.Use != SpaceUse.Cut)
        {
            Array.ForEach([.. copies.Where(copy => copy.Files.Id == victim.Id)], reconciler.NoteDrop);
            await store.DropAsync(victim.Id, EventKinds.SnapshotDropped, $"was dropped: {why}");
            return TimeSpan.Zero;
        }

        await store.DropCutAsync(victim.Id, why);
        return TimeSpan.Zero;
    }

    // Leaves out each run of scheduled snapshots that takes no space beyond its neighbours, which stay.
    private SnapshotQuota WithoutFutile(SnapshotQuota quota, KeptCopy[] copies)
    {
        var users = quota.Users.ToDictionary(user => user.Id, StringComparer.Ordinal);
        foreach (IGrouping<ReplicaName, KeptCopy> chain in copies
            .Where(copy => users.ContainsKey(copy.Files.Id)).OrderBy(copy => copy.Record.TakenAt)
            .GroupBy(copy => copy.Record.Replica))
        {
            List<KeptCopy> run = [];
            KeptCopy? older = null;
            foreach (KeptCopy? copy in chain.Append(null))
            {
                if (copy is not null && users[copy.Files.Id].Use != SpaceUse.Lasting)
                {
                    run.Add(copy);
                    continue;
                }

                long freed = run.Sum(one => one.OwnImageBytes);
                if (freed >= KeptCopy.LeastFreedBytes && older is { Record.Method: SnapshotMethod.Reflink })
                {
                    freed -= older.CountBytes(copy, host.Replicas.ImageOf(chain.Key), ClonesOf(chain.Key)) -
                        (older.OwnBytes ?? 0);
                }

                if (freed < KeptCopy.LeastFreedBytes)
                {
                    run.ForEach(one => users.Remove(one.Files.Id));
                }

                (older, run) = (copy, []);
            }
        }

        return quota with { Users = [.. users.Values] };
    }

    private TimeSpan CountAll() => s_countPause + (CountingShare * Count(store.Copies));

    // A reflink owns more with each write to the image. Returns how long the count took.
    private TimeSpan Count(IEnumerable<KeptCopy> copies)
    {
        long start = host.Time.GetTimestamp();
        foreach (IGrouping<ReplicaName, KeptCopy> chain in copies.GroupBy(one => one.Record.Replica))
        {
            KeptCopy? next = null;
            string[] clones = ClonesOf(chain.Key);
            foreach (KeptCopy kept in chain.OrderByDescending(one => one.Record.TakenAt)
                .Where(one => one.OwnBytes is null || one.Record.Method == SnapshotMethod.Reflink))
            {
                // Beside a snapshot that is being deleted, it would seem to share nothing.
                long bytes = kept.CountBytes(next, host.Replicas.ImageOf(chain.Key), clones);
                kept.OwnBytes = next is null || store.Copies.Contains(next) ? bytes : kept.OwnBytes;
                next = kept.Record.Method == SnapshotMethod.Reflink ? kept : next;
            }
        }

        return host.Time.GetElapsedTime(start);
    }

    // The images on a replica's disk that were made from any snapshot of its volume.
    private string[] ClonesOf(ReplicaName source)
    {
        ClusterState state = host.Metadata.State;
        string origin = VolumeRecord.OriginOf($"{state.VolumeWithId(source.Volume)?.Name}@");
        return
        [
            .. from volume in state.Volumes
               where volume.Origin?.StartsWith(origin, StringComparison.Ordinal) == true
               from replica in volume.Replicas
               where replica.Node == host.Node.Value
               let name = new ReplicaName(volume.Id, replica.Id)
               where host.Replicas.DiskOf(name) == host.Replicas.DiskOf(source)
               select host.Replicas.ImageOf(name),
        ];
    }

    // Asks the metadata, which takes too long for each look. A clone or a rollback needs its source, and a
    // standby its newest point; what it has kept of its own past cannot be fetched again.
    public static SnapshotQuota Ranked(
        SnapshotQuota quota, KeptCopy[] kept, ClusterState state, DateTimeOffset now)
    {
        var copies = kept.ToDictionary(copy => copy.Files.Id, StringComparer.Ordinal);
        var known = state.Volumes.SelectMany(volume => volume.Snapshots, (volume, one) => (volume, one))
            .ToDictionary(pair => new SnapshotKey(pair.volume.Id, pair.one.Id));
        var sources = state.Volumes.Select(volume => volume.Restore?.Source).ToHashSet();
        var standbys = state.Standbys.SelectMany(
            standby => standby.Members, (standby, member) => (member.Volume, standby))
            .ToDictionary(StringComparer.Ordinal);
        var ofEndedRules = state.Volumes.SelectMany(
            volume => new SnapshotTimetable(
                volume.RetentionRules(state), ScheduledSnapshot.Among(volume.Snapshots), now)
                .HeldByEndedRules(),
            (volume, one) => (volume.Id, one.Name)).ToHashSet();
        return quota with { Users = [.. quota.Users.Select(Rank)] };

        SpaceUser Rank(SpaceUser user)
        {
            if (!copies.TryGetValue(user.Id, out KeptCopy? copy) ||
                known.GetValueOrDefault(copy.Key) is not ({ } volume, { } snapshot))
            {
                return user;
            }

            StandbyRecord? standby = standbys.GetValueOrDefault(volume.Id);

            // The operator was told that the snapshots of an ended rule stay.
            bool isNeeded = ofEndedRules.Contains((volume.Id, snapshot.Name)) || sources.Contains(copy.Key) ||
                standby?.Keeps(snapshot.Name) == true || standby?.Point?.Name == snapshot.Name;
            return user with
            {
                Use = isNeeded ? SpaceUse.Lasting : user.Use, IsOfStandby = standby is not null,
                IsPoint = snapshot.IsPoint(),
            };
        }
    }
}
