using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Snapshots;

/// <summary>
/// Deletes the snapshots that undo rollbacks after some days. The time is only in the metadata, so one that
/// is adopted from its files stays.
/// </summary>
internal static class UndoExpiry
{
    /// <summary>Gives new snapshots their time. They stay if that is refused, as below the level.</summary>
    public static Task BeginAsync(ClusterAccess cluster, IEnumerable<SnapshotView> undo)
    {
        ClusterState state = cluster.Metadata.State;
        DateTimeOffset at = cluster.Time.GetUtcNow().AddDays(SnapshotRecord.UndoDays);
        return RunAsync(
            cluster,
            from view in undo
            let volume = state.Volume(view.Volume)
            let snapshot = volume?.Snapshot(view.Name)
            where snapshot?.Mark == view.Mark
            select new ChangeExpiry(new(volume.Id, snapshot.Id), null, at));
    }

    /// <summary>Does what is due; for the leader.</summary>
    public static Task LookAsync(ClusterAccess cluster) =>
        RunAsync(cluster, DueIn(cluster.Metadata.State, cluster.Time.GetUtcNow()));

    /// <summary>
    /// The commands that are due. A snapshot stays while a rollback may need it. One that is long overdue
    /// gets more time, because the clock may have leapt ahead.
    /// </summary>
    public static IEnumerable<ClusterCommand> DueIn(ClusterState state, DateTimeOffset now)
    {
        foreach (VolumeRecord volume in state.Volumes.Where(one => one.Standing == VolumeStanding.Ready))
        {
            foreach (SnapshotRecord snapshot in volume.Snapshots.Where(one => one.ExpiresAt <= now))
            {
                var key = new SnapshotKey(volume.Id, snapshot.Id);
                if (now - snapshot.ExpiresAt > WrongClock.Leap)
                {
                    yield return new ChangeExpiry(key, snapshot.ExpiresAt, now + WrongClock.Leap);
                }
                else if (!state.Volumes.Any(
                    one => one.Restore is { } restore &&
                        (restore.Source == key || one.Snapshot(snapshot.Name) is not null)))
                {
                    yield return new DeleteSnapshot(key) { ExpiresAt = snapshot.ExpiresAt };
                }
            }
        }
    }

    // Each command names the time that it expects, so an old state or a refusal does no harm.
    private static async Task RunAsync(ClusterAccess cluster, IEnumerable<ClusterCommand> commands)
    {
        foreach (ClusterCommand command in commands.ToArray())
        {
            _ = await cluster.Metadata.ExecuteAsync(command, CancellationToken.None);
        }
    }
}
