using Ublk.Cli.Service;
using Ublk.ControlPlane.Contracts;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <content>Services. A file neither moves one, nor starts one that an operator has stopped.</content>
internal sealed partial class ApplyPlanner
{
    // The deletion of a service comes first, and detaches its volumes.
    private static ClusterView AfterDeletions(ClusterView cluster, VolumeSpec[] file) => cluster with
    {
        Volumes =
        [
            .. cluster.Volumes.Select(volume => Array.Exists(
                file, one => one is { Service: not null, IsAbsent: true } && one.Name == volume.Service)
                ? volume with { Service = null, Attachment = null } : volume),
        ],
    };

    private void PlanService(ServiceRequest wanted, VolumeSpec[] file)
    {
        ServiceView? found = _cluster.Services?.FirstOrDefault(one => one.Name == wanted.Name);
        if (_wanted.IsAbsent)
        {
            if (found is not null)
            {
                Add(StepKind.DeleteService, "stop and delete it; its volumes keep their data");
            }

            return;
        }

        foreach (string name in wanted.Volumes.Select(one => one.Volume))
        {
            VolumeView? volume = _cluster.Volumes.FirstOrDefault(one => one.Name == name);
            VolumeSpec? described = Array.Find(file, one => one.Service is null && one.Name == name);
            Refuse(Key.Volumes, (described?.IsAbsent ?? volume is null)
                ? $"there is no volume {name}; describe it under '{Key.Volumes}'" : null);
            Refuse(Key.Volumes, volume?.Service is { } other && other != wanted.Name
                ? $"volume {name} belongs to service {other}" : null);
        }

        if (found is null)
        {
            Refuse(Key.Node, wanted.Node is null ? null : _room.ProblemOf(wanted.Node));
            Add(StepKind.CreateService, $"create and start it with {string.Join(", ", wanted.Volumes)}");
        }
        else if (string.Join(", ", ServiceOptions.DifferencesOf(found, wanted)
            .Select(one => one.Change)) is { Length: > 0 } changes)
        {
            bool restarts = found.Node is not null && !found.RunsAs(wanted);
            Add(StepKind.SetService, $"change {changes}{(restarts ? ", and restart it" : "")}");
        }
    }
}
