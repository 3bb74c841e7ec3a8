using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>
/// Compares a volume's snapshot schedules with its recorded snapshots and its disks. It needs nothing that
/// the scheduler remembers, so each node and each new leader says the same.
/// </summary>
internal static class ScheduleResults
{
    public static ScheduledSnapshotsView? Of(
        VolumeRecord volume, ObservedCluster observed, DateTimeOffset now)
    {
        if (volume is not { Standing: VolumeStanding.Ready, Unavailability: null } ||
            volume.RetentionRules(observed.State) is not [_, ..] rules || !RecordsSnapshots(observed))
        {
            return null;
        }

        var timetable = new SnapshotTimetable(
            rules, ScheduledSnapshot.Among(volume.Snapshots.Where(one => one.CopiesIn(observed.State).Any())),
            now);
        SnapshotFit? fit = FitOf(volume, observed, (_, status) => status.AllocatedBytes);

        // An image may be full of zeros, which no copy has. So the copies that exist must confirm a warning.
        long? MeanCopyBytes(ReplicaRecord replica, ReplicaStatus status) => status.SnapshotBytes /
            Math.Max(1, volume.Snapshots.Count(one => one.Copies.Contains(CopyPlace.Of(replica))));
        bool isCramped = 2 * fit?.Count < timetable.Wanted &&
            2 * FitOf(volume, observed, MeanCopyBytes)?.Count < timetable.Wanted;
        return new ScheduledSnapshotsView(timetable.All.Count, timetable.Wanted, timetable.IsOverdue)
        {
            NewestAt = timetable.All is [.., var newest] ? newest.At : null,
            Fit = fit,
            Shortfall = rules.Select(rule => LossOf(rule, timetable)).OfType<string>().FirstOrDefault() ??
                (isCramped ? $"fewer than half of the {timetable.Wanted} fit" : null),
        };
    }

    private static bool RecordsSnapshots(ObservedCluster observed) =>
        observed.State.Level >= ClusterRules.SnapshotsLevel ||
        observed.Nodes.All(node => node.Level >= ClusterRules.SnapshotsLevel);

    private static string? LossOf(RetentionRule rule, SnapshotTimetable timetable)
    {
        (int held, int expected) = (timetable.HeldBy(rule).Count(), timetable.ExpectedBy(rule));
        return 2 * held >= expected ? null
            : $"{(rule.Schedule is "" ? "its own schedule" : $"schedule {rule.Schedule}")} has a snapshot " +
                $"of only {held} of the last {Phrase.Count(expected, ValueWords.Of(rule.Period))}; the " +
                "others were dropped for lack of space, or deleted";
    }

    // A snapshot is safe with W copies, so the N - W tightest replicas do not limit it.
    private static SnapshotFit? FitOf(
        VolumeRecord volume, ObservedCluster observed, Func<ReplicaRecord, ReplicaStatus, long?> copyBytesOf)
    {
        SnapshotFit? On(ReplicaRecord replica) =>
            observed.StatusOf(volume, replica) is { CopiesFully: true } status &&
            copyBytesOf(replica, status) is > 0 and long copyBytes &&
            observed.ReportOf(replica.Node)?.ScheduleSpaceBytes is { } disks &&
            disks.TryGetValue(replica.Disk, out long spaceBytes) &&
            observed.State.Node(replica.Node) is { } node
                ? new SnapshotFit(node.Name, copyBytes, spaceBytes, spaceBytes / copyBytes) : null;

        GroupRecord group = volume.Configuration.Group;
        return volume.Replicas.Where(replica => group.Replicas.Contains(replica.Id)).Select(On)
            .OfType<SnapshotFit>().OrderBy(fit => fit.Count)
            .ElementAtOrDefault(group.Replicas.Count - group.WriteQuorum);
    }
}
