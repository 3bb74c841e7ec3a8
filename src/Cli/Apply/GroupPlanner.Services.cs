using Ublk.Cli.Service;
using Ublk.ControlPlane.Contracts;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <content>Services. A file neither moves one, nor starts one that an operator has stopped.</content>
internal sealed partial class GroupPlanner
{
    // The deletion of a service comes first, and detaches its volumes.
    public static ClusterView AfterDeletions(ClusterView cluster, VolumeSpec[] file) => cluster with
    {
        Volumes =
        [
            .. cluster.Volumes.Select(volume => Array.Exists(
                file, one => one is { Service: not null, IsAbsent: true } && one.Name == volume.Service)
                ? volume with { Service = null, Attachment = null } : volume),
        ],
    };

    public void PlanService(ServiceRequest wanted, PlannedCapacity room)
    {
        ServiceView? found = cluster.Services?.FirstOrDefault(one => one.Name == wanted.Name);
        if (entry.IsAbsent)
        {
            if (found is not null)
            {
                plan.Add(StepKind.DeleteService, "stop and delete it; its volumes keep their data");
            }

            return;
        }

        foreach (string name in wanted.Volumes.Select(one => one.Volume))
        {
            VolumeView? volume = cluster.Volumes.FirstOrDefault(one => one.Name == name);
            Require(name);
            plan.Refuse(Key.Volumes, volume?.Service is { } other && other != wanted.Name
                ? $"volume {name} belongs to service {other}" : null);
        }

        if (found is null)
        {
            plan.Refuse(Key.Node, wanted.Node is null ? null : room.ProblemOf(wanted.Node));
            plan.Add(StepKind.CreateService, $"create and start it with {string.Join(", ", wanted.Volumes)}");
        }
        else if (string.Join(", ", ServiceOptions.DifferencesOf(found, wanted)
            .Select(one => one.Change)) is { Length: > 0 } changes)
        {
            bool restarts = found.Node is not null && !found.RunsAs(wanted);
            plan.Add(StepKind.SetService, $"change {changes}{(restarts ? ", and restart it" : "")}");
        }
    }
}
