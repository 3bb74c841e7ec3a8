namespace Ublk.ControlPlane.Metadata;

/// <content>Commands that remember which copies of a volume cannot be trusted.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, ReportDamage report)
    {
        if (report.Found is null || report.Cleared is null || report.Found.Any(one => one?.Text is null))
        {
            return Change.Not(CommandStatus.Invalid, "invalid report");
        }

        if (FindById(state, report.Owner, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        DamageRecord[] kept =
        [
            .. report.Found.Concat((volume.Damage ?? []).Except(report.Cleared))
                .DistinctBy(found => (found.Replica, found.Snapshot))
                .Where(found => found.Snapshot is null || volume.Snapshots.Any(found.IsAbout)),
        ];
        return To(state, volume with
        {
            Damage = kept.Length > 0 ? kept : null,
            LastReplicaBeforeDamage = kept.Any(found => found.Snapshot is null)
                ? volume.LastReplicaBeforeDamage ?? volume.WholeGroup.Replicas.Max() : null,
        });
    }

    private static Change Apply(ClusterState state, RecordRestore record)
    {
        if (record.Span is null)
        {
            return Change.Not(CommandStatus.Invalid, "invalid restore");
        }

        return FindById(state, record.Owner, out VolumeRecord volume) ?? To(state, volume with
        {
            Restored = [.. (volume.Restored ?? []).Append(record.Span).TakeLast(RestoreSpan.MostKept)],
        });
    }
}
