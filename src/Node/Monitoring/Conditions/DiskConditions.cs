using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Monitoring.Conditions;

/// <summary>The troubles of a node's own disk and replicas, attached or not.</summary>
internal static class DiskConditions
{
    private const long FullBytes = 1 << 20;

    /// <summary>A trouble ends at a higher mark than it begins, so a disk at the mark tells once.</summary>
    public static IEnumerable<ConditionObservation> OfSpace(
        DiskView disk, IEnumerable<ReplicaStatus> replicas)
    {
        (string node, long freeBytes, long totalBytes) = (SubjectOf(disk), disk.FreeBytes, disk.TotalBytes);
        if (totalBytes == 0)
        {
            yield break;
        }

        string left = $"{Sizes.Format(freeBytes)} of {Sizes.Format(totalBytes)} are free";
        bool isFull = freeBytes < FullBytes || replicas.Any(one => one.Fault == ReplicaFault.NoSpace);
        yield return new ConditionObservation(
            new Condition(EventKinds.DiskFull, node),
            IsPresent(isFull, hasEnded: freeBytes >= totalBytes / 100),
            isFull ? $"{disk.Title()} is full, and its replicas fail writes: {left}; free some space"
                : $"{disk.Title()} is no longer full: {left}");
        bool isLow = freeBytes < totalBytes / 10;
        yield return new ConditionObservation(
            new Condition(EventKinds.DiskNearlyFull, node),
            isFull ? null : IsPresent(isLow, hasEnded: freeBytes >= totalBytes / 8),
            isLow ? $"{disk.Title()} is nearly full: {left}; free some space"
                : $"{disk.Title()} has enough space again: {left}");
    }

    public static ConditionObservation OfNewFiles(DiskView disk) => new(
        new Condition(EventKinds.DiskUnwritable, SubjectOf(disk)), disk.Problem is not null,
        disk.Problem is null ? $"{disk.Title()} takes new replicas again"
            : $"{disk.Title()} gets no new replicas ({disk.Problem})");

    public static IEnumerable<ConditionObservation> OfReplica(
        string node, VolumeRecord volume, ReplicaStatus replica)
    {
        uint id = replica.Name.Replica;
        string label = $"replica {id} of volume {volume.Name} on node {node}";
        yield return new ConditionObservation(
            new Condition(EventKinds.ReplicaDamaged, volume.Name, id), replica.Damage is not null,
            $"{label} has corrupt data ({replica.Damage}); see 'qublk volume explain {volume.Name}'");

        // A failed replica is opened again and again; only one that has caught up has recovered.
        bool hasFailed = replica.Fault is not (ReplicaFault.None or ReplicaFault.NoSpace);
        yield return new ConditionObservation(
            new Condition(EventKinds.ReplicaFailed, volume.Name, id),
            IsPresent(hasFailed, hasEnded: replica is { IsOpen: true, MissingRegions: 0 }),
            hasFailed
                ? $"{label} cannot be used ({replica.Problem ?? ValueWords.Of(replica.Fault)}); " +
                    VolumeConditions.Advice(volume)
                : $"{label} can be used again");
    }

    // Between the two thresholds the answer is null, so that the condition keeps its state.
    private static bool? IsPresent(bool hasBegun, bool hasEnded)
    {
        if (hasBegun)
        {
            return true;
        }

        return hasEnded ? false : null;
    }

    private static string SubjectOf(DiskView disk) =>
        disk.Name == DiskRecord.FirstName ? disk.Node : $"{disk.Node}/{disk.Name}";
}
