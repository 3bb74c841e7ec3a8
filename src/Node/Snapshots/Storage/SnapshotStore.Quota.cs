using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;

namespace Ublk.Node.Snapshots.Storage;

/// <content>Watches the leases and the disk. A node without snapshots and holds does nothing.</content>
internal sealed partial class SnapshotStore
{
    // Counting a clone's extents may take one part in so many of the time.
    private const int CountingShare = 100;

    private static readonly TimeSpan s_countPause = TimeSpan.FromSeconds(5);

    private TaskCompletionSource _woken = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Runs until it is cancelled, and then ends all holds.</summary>
    public async Task RunAsync(CancellationToken ending)
    {
        // Two loops, so that counting never delays the rescue of a full disk.
        await Task.WhenAll(
                RepeatAsync(WatchAsync, ending), RepeatAsync(() => Task.Run(Count), ending),
                FindDisksAsync(ending))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Task leases;
        lock (_lock)
        {
            leases = Task.WhenAll([.. _leases.Values.Select(lease => End(lease, "its daemon is stopping"))]);
        }

        await leases;
    }

    // Under the lock.
    private void Wake() => _woken.TrySetResult();

    private async Task RepeatAsync(Func<Task<TimeSpan>> round, CancellationToken ending)
    {
        while (true)
        {
            Task needed;
            lock (_lock)
            {
                bool isIdle = _kept.Count == 0 && _leases.Count == 0;
                _woken = isIdle && _woken.Task.IsCompleted
                    ? new(TaskCreationOptions.RunContinuationsAsynchronously) : _woken;
                needed = isIdle ? _woken.Task : Task.CompletedTask;
            }

            await needed.WaitAsync(ending).ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            TimeSpan pause = TimeSpan.FromSeconds(1);
            try
            {
                pause = await round();
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                VolumeLog.Warned(host.Log, "-", $"the room of snapshots is not kept: {failure.Message}");
            }

            await Task.Delay(pause, host.Time, ending);
        }
    }

    private async Task FindDisksAsync(CancellationToken ending)
    {
        using var timer = new PeriodicTimer(s_countPause, host.Time);
        while (await timer.WaitForNextTickAsync(ending))
        {
            LoadDisks();
        }
    }

    // A disk that takes no writes would not let a snapshot go either.
    private async Task<TimeSpan> WatchAsync()
    {
        EndLost();
        TimeSpan[] pauses = await Task.WhenAll(host.Replicas.Disks.All
            .Where(disk => disk.Health.State is DiskState.Ok or DiskState.Full)
            .Select(disk => WatchAsync(Quota(disk))));
        return pauses.DefaultIfEmpty(TimeSpan.FromSeconds(1)).Min();
    }

    private async Task<TimeSpan> WatchAsync(SnapshotQuota quota)
    {
        if (quota.Victim is not { } victim)
        {
            return quota.Pause;
        }

        string why = quota.IsDiskFull
            ? $"less than {Sizes.Format(quota.ReserveBytes)} of the disk was left for the volumes' writes"
            : $"snapshots took more than their {Sizes.Format(quota.LimitBytes)} ('serve --snapshot-room')";
        if (victim.Use != SpaceUse.Cut)
        {
            await DropAsync(victim.Id, $"was dropped: {why}", isAsked: false);
            return TimeSpan.Zero;
        }

        SnapshotLease? lease;
        lock (_lock)
        {
            lease = _leases.GetValueOrDefault(victim.Id);
        }

        if (lease is not null)
        {
            await EndAsync(victim.Id, why);
            TellOfCut(lease.Volume, why);
        }

        return TimeSpan.Zero;
    }

    // A clone owns more with each write to the image.
    private TimeSpan Count()
    {
        long start = host.Time.GetTimestamp();
        foreach (IGrouping<ReplicaName, Kept> chain in AllKept().GroupBy(one => one.Record.Replica))
        {
            Kept? next = null;
            foreach (Kept kept in chain.OrderByDescending(one => one.Record.TakenAt)
                .Where(one => one.OwnBytes is null || one.Record.Method == SnapshotMethod.Reflink))
            {
                long bytes = OwnBytesOf(kept.Files, next?.Files.Image ?? host.Replicas.ImageOf(chain.Key));
                lock (_lock)
                {
                    // Beside a snapshot that is being deleted, it would seem to share nothing.
                    bool isSound = next is null || _kept.ContainsKey(next.Files.Id);
                    kept.OwnBytes = isSound ? bytes : kept.OwnBytes;
                }

                next = kept.Record.Method == SnapshotMethod.Reflink ? kept : next;
            }
        }

        return s_countPause + (CountingShare * host.Time.GetElapsedTime(start));
    }

    private SnapshotQuota Quota(NodeDisk disk)
    {
        var drive = new DriveInfo(disk.Folder);
        (long diskBytes, long freeBytes) =
            disk.IsReadable ? (drive.TotalSize, drive.AvailableFreeSpace) : (0, 0);
        lock (_lock)
        {
            return new SnapshotQuota(room, diskBytes, freeBytes,
            [
                .. _kept.Values.Where(kept => IsOn(disk, kept.Files)).Select(kept => new SpaceUser(
                    kept.Files.Id, UseOf(kept), kept.Record.TakenAt, kept.OwnBytes ?? 0)),

                // To drop a temporary cut that has saved nothing would free nothing.
                .. Lasting.Where(lease => lease.Disk == disk).Where(
                    lease => lease is { Cut.SavedBytes: > 0 } or { Cut: not null, Name: not null })
                    .Select(lease => new SpaceUser(
                        lease.Facts.Id, SpaceUse.Cut, lease.Since,
                        lease.Cut!.Problem is null ? lease.Cut.SavedBytes : 0)
                    {
                        SavingBytes = lease.SavingBytes,
                    }),
            ]);
        }
    }

    private SpaceUse UseOf(Kept kept) => ReadersOf(kept.Files.Id).Any()
        ? kept.Record.IsScheduled ? SpaceUse.ScheduledAndRead : SpaceUse.ManualAndRead
        : kept.Record.IsScheduled ? SpaceUse.Scheduled : SpaceUse.Manual;
}
