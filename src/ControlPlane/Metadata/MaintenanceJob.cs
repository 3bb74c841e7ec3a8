namespace Ublk.ControlPlane.Metadata;

/// <summary>Plans the work that lets a node in maintenance be stopped.</summary>
internal static class MaintenanceJob
{
    /// <summary>The job: its volumes move away, then its replicas leave the groups that may shrink.</summary>
    /// <param name="stopped">The volumes that cannot do without the node, as the operator accepts.</param>
    public static JobRecord Of(ClusterState state, NodeRecord node, IReadOnlyList<string> stopped)
    {
        (VolumeRecord Volume, ReplicaRecord Replica)[] leaving =
        [
            .. from volume in state.Volumes
               where volume is { MayExclude: true, Attachment: not null } &&
                   !stopped.Contains(volume.Name, StringComparer.Ordinal)
               from replica in volume.Replicas
               where replica.Node == node.Id && volume.IsWanted(replica.Id)
               select (volume, replica),
        ];
        string[] lone =
        [
            .. from one in leaving
               where one.Volume.Configuration.Group.Replicas.Count(id => id != one.Replica.Id) == 1
               select one.Volume.Name,
        ];
        string risk = "";
        if (lone.Length > 0)
        {
            risk = $"until the maintenance ends, {(lone.Length == 1 ? "volume" : "volumes")} " +
                $"{string.Join(", ", lone)} {(lone.Length == 1 ? "is" : "are")} on one replica; ";
        }
        else if (node.IsWitness)
        {
            risk = "while it is away, the failure of another voter stops all failovers and exclusions; ";
        }

        JobStep[] steps =
        [
            .. JobStep.MovesFrom(state, node.Id),
            .. leaving.Select(
                one => new JobStep(JobStepKind.StepAside, one.Volume.Id) { Leaving = one.Replica }),
        ];
        return JobRecord.Of(JobKind.Maintenance, node.Name, $"maintenance of node {node.Name}", steps) with
        {
            Result = $"node {node.Name} can be stopped; {risk}afterwards, run: " +
                $"qublk node maintain {node.Name} --end",
        };
    }
}
