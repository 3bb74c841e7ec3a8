using Ublk.ControlPlane.Contracts;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <summary>Decides the steps for an entry that names volumes: a service or a schedule.</summary>
/// <param name="plan">Collects the entry's steps and problems.</param>
/// <param name="file">All entries.</param>
internal sealed partial class GroupPlanner(
    ApplyPlanner plan, VolumeSpec entry, VolumeSpec[] file, ClusterView cluster)
{
    // The volume must exist once the file is applied.
    private void Require(string volume)
    {
        if (Array.Find(file, one => one.IsVolume && one.Name == volume)?.IsAbsent ??
            cluster.Volumes.All(one => one.Name != volume))
        {
            plan.Refuse(Key.Volumes, $"there is no volume {volume}; describe it under '{Key.Volumes}'");
        }
    }
}
