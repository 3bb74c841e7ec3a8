using Ublk.Cli.Snapshot;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Backup;

/// <summary>
/// Tells of backup schedules whose node is away or leaving. The cluster moves one only to a node
/// that has its repository.
/// </summary>
internal static class ScheduleNotice
{
    /// <summary>The notice about a schedule; null if its node is there, and stays.</summary>
    public static string? Of(VolumeView volume, NamedSchedule named, IReadOnlyList<NodeView> nodes) =>
        Of([(volume.Name, named)], nodes).SingleOrDefault();

    /// <summary>One notice for each node, however many volumes its schedules have.</summary>
    public static IEnumerable<string> Of(IEnumerable<VolumeView> volumes, IReadOnlyList<NodeView> nodes) =>
        Of(Each(volumes), nodes);

    /// <summary>Prints the notices about a node's schedules on standard error; never with --json.</summary>
    public static async Task TellAsync(AdminSession session, string node)
    {
        if (session.Output.IsJson || await Idempotency.FindAsync(
            () => session.Cluster.CallAsync(ClusterApi.Status, session.Ended)) is not { } cluster)
        {
            return;
        }

        foreach (string notice in Of(
            Each(cluster.Volumes)
                .Where(one => one.Named.Backups!.IsStranded is true || one.Named.Backups.Node == node),
            cluster.Nodes))
        {
            session.Output.Remark(notice);
        }
    }

    private static IEnumerable<(string Volume, NamedSchedule Named)> Each(IEnumerable<VolumeView> volumes) =>
        volumes.SelectMany(Schedules.BackupSchedules, (volume, named) => (volume.Name, named));

    private static IEnumerable<string> Of(
        IEnumerable<(string Volume, NamedSchedule Named)> schedules, IReadOnlyList<NodeView> nodes)
    {
        foreach (var same in schedules.Where(one => one.Named.Backups?.Node is not null)
            .GroupBy(one => (one.Named.Backups!.Node!, one.Named.Backups.IsStranded is true)))
        {
            (string name, bool isStranded) = same.Key;
            NodeView? node = nodes.FirstOrDefault(one => one.Name == name);
            string[] volumes = [.. same.Select(one => one.Volume).Distinct(StringComparer.Ordinal)];
            string[] lines = [.. same.Select(one => ScheduleWords.LineOf(one.Named))
                .Distinct(StringComparer.Ordinal)];
            if (ProblemOf(volumes, name, isStranded, node) is not { } problem)
            {
                continue;
            }

            // A silent node mostly returns, and then nobody needs a command for each volume.
            if (lines.Length > 1 && !isStranded && node is { IsReachable: false })
            {
                lines = [$"qublk backup schedule show {volumes[0]}"];
            }

            yield return $"warning: {problem} the schedule again, on a node that stays and has the " +
                $"repository:{string.Concat(lines.Select(line => $"\n  {line}"))}";
        }
    }

    private static string? ProblemOf(string[] volumes, string name, bool isStranded, NodeView? node)
    {
        string which = AdminTables.NamesOf(volumes);
        (string get, string its) = volumes.Length == 1 ? ("gets", "its") : ("get", "their");
        if (isStranded)
        {
            return (volumes is [var only] ? ScheduleRules.Stranded(only, name)
                : $"{which} get no backups: node {name}, which ran their schedule, was removed or replaced") +
                ". Set";
        }

        return node switch
        {
            { IsReachable: false } => $"{which} {get} no backups while node {name}, which runs {its} " +
                "schedule, does not answer. Start that node, or set",
            { Standing: NodeStanding.Draining } =>
                $"the backups of {which} end when node {name}, which runs {its} schedule, is removed. Set",
            _ => null,
        };
    }
}
