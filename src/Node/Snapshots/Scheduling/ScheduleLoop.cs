using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>Wakes the schedulers when the metadata changes, when their work ends, and by the clock.</summary>
internal sealed partial class ScheduleLoop(IClusterMetadata metadata, ILogger log, TimeProvider time)
{
    // Times are compared at each look, never slept for, so a leap of the clock is noticed.
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);

    /// <summary>Takes and expires snapshots while this node leads, until it is cancelled.</summary>
    public static Task RunSnapshotsAsync(
        ClusterAccess cluster, SnapshotService snapshots, CancellationToken ending)
    {
        var context = new SnapshotSchedulerContext(
            snapshots.ScheduledAsync, snapshots.CreateScheduledAsync, snapshots.ExpireAsync,
            note => cluster.Tell(note.Subject, note.Kind, note.Text));
        var loop = new ScheduleLoop(cluster.Metadata, cluster.Log, cluster.Time);
        return Task.WhenAll(
            loop.RunAsync(
                new SnapshotScheduler(context, cluster.Time), () => cluster.Metadata.IsLeader, ending),
            loop.RepeatAsync(
                async () =>
                {
                    if (cluster.Metadata.IsLeader)
                    {
                        await UndoExpiry.LookAsync(cluster);
                    }

                    return [];
                },
                ending));
    }

    /// <summary>Runs the backup schedules that are this node's, until it is cancelled.</summary>
    /// <param name="ending">Stops the work, and ends the child processes.</param>
    public static Task RunBackupsAsync(ClusterAccess cluster, BackupWorkplace place, CancellationToken ending)
    {
        IClusterNode node = cluster.Node;
        var backups = new BackupSchedulerContext(
            node.Identity.Node, place.Scratches, place.RunAsync,
            note => cluster.Tell(note.Subject, note.Kind, note.Text),
            progress => node.Work.Backup = progress);
        var loop = new ScheduleLoop(cluster.Metadata, cluster.Log, cluster.Time);
        var mover = new BackupMover(cluster);
        return Task.WhenAll(
            loop.RepeatAsync(
                async () =>
                {
                    await mover.LookAsync(ending);
                    return [];
                },
                ending),
            loop.RunAsync(backups, ending));
    }

    private async Task RunAsync(SnapshotScheduler scheduler, Func<bool> isLeader, CancellationToken ending)
    {
        static VolumeRecord[] Scheduled(ClusterState state) =>
            [.. state.Volumes.Where(volume => IsUsable(volume) && volume.RetentionRules(state).Count > 0)];
        static ScheduledVolume[][] MomentsOf(ClusterState state) =>
        [
            .. Moments.OfSnapshots(Scheduled(state), state).Select(moment => Array.ConvertAll(
                moment, volume => new ScheduledVolume(volume.Name, volume.Id, volume.RetentionRules(state)))),
        ];
        await RepeatAsync(
            async () =>
            {
                // A new leader's copy may lack the last change, and a deposed one's is old.
                await scheduler.LookAsync(
                    isLeader() && Scheduled(metadata.State).Length > 0
                        ? MomentsOf(await metadata.ReadAsync(ending)) : [],
                    ending);
                return scheduler.Running;
            },
            ending);
        await Task.WhenAll(scheduler.Running).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private Task RunAsync(BackupSchedulerContext context, CancellationToken ending)
    {
        var scheduler = new BackupScheduler(metadata, context, time);
        bool isFirst = true;
        return RepeatAsync(
            async () =>
            {
                if (isFirst)
                {
                    isFirst = false;
                    context.ClearScratch();
                }

                _ = await scheduler.WorkAsync(ending);
                return [];
            },
            ending);
    }

    public static bool IsUsable(VolumeRecord volume) =>
        volume is { Standing: VolumeStanding.Ready, Unavailability: null };

    [LoggerMessage(Level = LogLevel.Warning, Message = "the schedules could not be run, and are tried again")]
    private static partial void Failed(ILogger log, Exception failure);

    // The look returns the tasks whose end calls for the next one.
    private async Task RepeatAsync(Func<Task<IEnumerable<Task>>> look, CancellationToken ending)
    {
        while (!ending.IsCancellationRequested)
        {
            using var period = new CancellationTokenSource(s_period, time);
            using var woken = CancellationTokenSource.CreateLinkedTokenSource(period.Token, ending);
            try
            {
                ulong revision = metadata.State.Revision;
                IEnumerable<Task> running = await look();
                _ = await Task.WhenAny([metadata.ChangedAsync(revision, woken.Token), .. running]);
                await woken.CancelAsync();
            }
            catch (Exception failure)
            {
                // The lack of a leader is reported elsewhere.
                if (failure is not MetadataException && !ending.IsCancellationRequested)
                {
                    Failed(log, failure);
                }

                await Task.Delay(failure is MetadataException ? s_pause : s_period, time, ending)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }
}
