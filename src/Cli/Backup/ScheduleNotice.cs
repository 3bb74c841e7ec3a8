using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Backup;

/// <summary>
/// Tells of backup schedules whose node is away or leaving. The cluster moves one only to a node
/// that has its repository.
/// </summary>
internal static class ScheduleNotice
{
    /// <summary>A volume's backup schedules; its own has no name.</summary>
    public static IEnumerable<NamedSchedule> SchedulesOf(VolumeView volume) => (volume.Schedules ?? [])
        .Prepend(new NamedSchedule { Backups = volume.BackupSchedule }).Where(one => one.Backups is not null);

    /// <summary>The notices about a volume's schedules.</summary>
    public static IEnumerable<string> Of(VolumeView volume, IReadOnlyList<NodeView> nodes) =>
        SchedulesOf(volume).Select(one => Of(volume, one, nodes)).OfType<string>();

    /// <summary>The notice about a schedule; null if its node is there, and stays.</summary>
    public static string? Of(VolumeView volume, NamedSchedule named, IReadOnlyList<NodeView> nodes)
    {
        if (named.Backups is not { Node: { } name } schedule)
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
                $"  {BackedUpPolicies.LineOf(named, volume.Name)}";
    }

    /// <summary>Prints the notices about a node's schedules on standard error; never with --json.</summary>
    public static async Task TellAsync(AdminSession session, string node)
    {
        if (session.Output.IsJson || await Idempotency.FindAsync(
            () => session.Cluster.CallAsync(ClusterApi.Status, session.Ended)) is not { } cluster)
        {
            return;
        }

        IEnumerable<string?> notices =
            from volume in cluster.Volumes
            from one in SchedulesOf(volume)
            where one.Backups!.IsStranded is true || one.Backups.Node == node
            select Of(volume, one, cluster.Nodes);
        foreach (string notice in notices.OfType<string>())
        {
            session.Output.Remark(notice);
        }
    }
}
