using System.Text.Json.Nodes;
using Ublk.Cli.Snapshot;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Apply;

/// <content>Schedules. An entry replaces the whole schedule, as 'schedule set' does.</content>
internal sealed partial class GroupPlanner
{
    /// <param name="named">The cluster's named schedules.</param>
    public void PlanSchedule(NamedSchedule wanted, IReadOnlyList<NamedSchedule> named)
    {
        NamedSchedule? found = (wanted.Name is not null ? named
            : cluster.Volumes.FirstOrDefault(one => one.Name == entry.Name)?.AllSchedules() ?? [])
            .FirstOrDefault(wanted.IsSameAs);
        if (entry.IsAbsent)
        {
            if (found is not null)
            {
                plan.Add(StepKind.DeleteSchedule, "end it; what it has made stays");
            }

            return;
        }

        foreach (string name in wanted.Volumes!)
        {
            Require(name);
        }

        if (found is null || found.Backups?.IsStranded == true ||
            !JsonNode.DeepEquals(ScheduleFields.Of(found), ScheduleFields.Of(wanted)))
        {
            string where = wanted.Backups is null ? "" : $"on node {cluster.Node} ";
            plan.Add(StepKind.SetSchedule,
                $"set it {where}for {ScheduleWords.ScopeOf(wanted with { Name = null })}: " +
                SnapshotTables.Describe(wanted));
        }
    }
}
