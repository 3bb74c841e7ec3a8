using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Monitoring.Conditions;

/// <summary>The troubles that every node could see, and which node tells of them.</summary>
internal static class ClusterConditions
{
    /// <summary>
    /// A volume whose host is silent, and that the cluster may not move. The leader tells, as it does of
    /// the node.
    /// </summary>
    /// <param name="silent">The names of the silent nodes; empty unless this node leads.</param>
    /// <param name="heard">The numbers of the nodes whose heartbeats arrive here.</param>
    public static IEnumerable<ConditionObservation> OfHosts(ClusterState state, string[] silent, uint[] heard)
    {
        foreach (VolumeRecord volume in state.Volumes.Where(volume => !DrillVolume.Is(volume)))
        {
            var condition = new Condition(EventKinds.HostSilent, volume.Name);
            NodeRecord? host = volume.Attachment is { } there ? state.Node(there.Node) : null;
            if (host is null)
            {
                yield return new ConditionObservation(condition, false, $"volume {volume.Name} is detached");
            }
            else if (heard.Contains(host.Id))
            {
                yield return new ConditionObservation(
                    condition, false, $"volume {volume.Name} is on node {host.Name}, which answers");
            }
            else if (FailoverRules.WaitsForOperator(volume, host.Id) &&
                silent.Contains(host.Name, StringComparer.Ordinal))
            {
                yield return new ConditionObservation(condition, true,
                    $"node {host.Name}, which has volume {volume.Name}, is silent, and failover is manual; " +
                    VolumeConditions.Advice(volume));
            }
            else
            {
                yield return new ConditionObservation(condition, null);
            }
        }
    }

    /// <summary>Missing backups. The leader tells, because the node that makes them may be lost.</summary>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public static IEnumerable<ConditionObservation> OfBackups(
        ClusterState state, long nowMs, Condition[] open)
    {
        foreach (VolumeRecord volume in state.Volumes)
        {
            var condition = new Condition(EventKinds.BackupOverdue, volume.Name);
            IReadOnlyList<ScheduledBackup> each = volume.ScheduledBackups(state);
            if (each.FirstOrDefault(one => one.IsOverdue(nowMs))?.Schedule is { } late)
            {
                yield return new ConditionObservation(
                    condition, true, $"volume {volume.Name} has had no good backup for " +
                    $"{Durations.Format(ScheduleRules.OverdueMs(late.Period) / 1000)}; " +
                    VolumeConditions.Advice(volume));
            }
            else if (open.Contains(condition))
            {
                yield return new ConditionObservation(
                    condition, false, $"the backup of volume {volume.Name} is not overdue");
            }

            condition = new Condition(EventKinds.BackupStranded, volume.Name);
            if (each.Select(one => one.Schedule).FirstOrDefault(one => ScheduleRules.IsStranded(one, state))
                is { } schedule)
            {
                yield return new ConditionObservation(condition, true,
                    $"{ScheduleRules.Stranded(volume.Name, ScheduleRules.NodeNameOf(schedule, state))}; " +
                    $"see 'qublk backup schedule show {volume.Name}'");
            }
            else if (open.Contains(condition))
            {
                yield return new ConditionObservation(
                    condition, false,
                    $"the backup schedule of volume {volume.Name} was set again or cleared");
            }
        }
    }

    /// <summary>Accesses that end soon. The leader tells.</summary>
    public static IEnumerable<ConditionObservation> OfAccesses(ClusterState state, DateTimeOffset now) =>
        AccessExpiry.In(state, now).Select(access => new ConditionObservation(
            new Condition(EventKinds.RemoteAccessExpires, access.Name), true, access.Describe()));

    /// <summary>A voter tells of its own log.</summary>
    /// <param name="problem">Why it does not run; null if it does.</param>
    public static ConditionObservation OfLog(string self, string? problem) => new(
        new Condition(EventKinds.MetadataLogFailed, self), problem is not null,
        problem is null ? $"node {self} has no failed log of the metadata any more"
            : $"node {self} does not vote on the metadata: {problem}");

    /// <summary>A voter tells of the disk under its data directory.</summary>
    /// <param name="slowSync">How long a sync takes, if that is too long.</param>
    public static ConditionObservation OfSyncs(string self, string data, TimeSpan? slowSync) => new(
        new Condition(EventKinds.MetadataDiskSlow, self), slowSync is not null,
        slowSync is not { } sync ? $"the disk of node {self} no longer slows down the metadata"
            : $"the disk under {data} on node {self} takes {sync.TotalMilliseconds:F0} ms for a sync, so " +
            "changes of the metadata are slow, and an election may fail; relieve or replace that disk");

    /// <summary>Without a leader, the first of the nodes that reach each other tells.</summary>
    /// <param name="leader">The leader's name; null for none.</param>
    /// <param name="nodes">The nodes as this one sees them; empty if it has not asked.</param>
    public static ConditionObservation OfLeader(string self, string? leader, IReadOnlyList<NodeView> nodes)
    {
        var condition = new Condition(EventKinds.MetadataNoLeader, self);
        string away = string.Join(", ", nodes.Where(node => !node.IsReachable && node.Name != self)
            .Select(node => node.Name).DefaultIfEmpty("none"));
        if (leader is not null)
        {
            return new ConditionObservation(
                condition, false, $"the metadata has a leader again: node {leader}");
        }

        if (nodes.FirstOrDefault(node => node.IsReachable || node.Name == self)?.Name != self)
        {
            return new ConditionObservation(condition, null);
        }

        return new ConditionObservation(condition, true,
            $"node {self} finds no leader of the metadata, so no volume can fail over or be changed; " +
            $"nodes that do not answer: {away}; see 'qublk status'");
    }
}
