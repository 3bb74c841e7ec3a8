using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Backup;

/// <summary>
/// Tells of backup schedules whose node is away or leaving. The cluster moves one only to a node
/// that has its repository.
/// </summary>
internal static class ScheduleNotice
{
    /// <summary>The notice about a volume's schedule; null if its node is there, and stays.</summary>
    public static string? Of(VolumeView volume, IReadOnlyList<NodeView> nodes)
    {
        if (volume.BackupSchedule is not { Node: { } name } schedule)
        {
            return null;
        }

        string? problem = schedule.IsStranded is true ? $"{ScheduleRules.Stranded(volume.Name, name)}. Set"
            : nodes.FirstOrDefault(node => node.Name == name) switch
            {
                { IsReachable: false } => $"volume {volume.Name} gets no backups while node {name}, which " +
                    "runs its schedule, does not answer. Start that node, or set",
                { Standing: NodeStanding.Draining } => $"the backups of volume {volume.Name} end when " +
                    $"node {name}, which runs its schedule, is removed. Set",
                _ => null,
            };
        return problem is null ? null
            : $"warning: {problem} the schedule again, on a node that stays and has the repository:\n" +
                $"  {BackupScheduleOptions.LineOf(volume.Name, schedule)}";
    }

    /// <summary>Prints the notices about a node's schedules on standard error; never with --json.</summary>
    public static async Task TellAsync(AdminSession session, string node)
    {
        if (session.Output.IsJson || await Idempotency.FindAsync(
            () => session.Cluster.CallAsync(ClusterApi.Status, session.Ended)) is not { } cluster)
        {
            return;
        }

        foreach (string notice in cluster.Volumes
            .Where(volume => volume.BackupSchedule is { IsStranded: true } ||
                volume.BackupSchedule?.Node == node)
            .Select(volume => Of(volume, cluster.Nodes)).OfType<string>())
        {
            session.Output.Remark(notice);
        }
    }
}
