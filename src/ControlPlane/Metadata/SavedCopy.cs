using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// When a node that does not vote must save the metadata. It writes the whole state each time, but needs only
/// its own volumes to start while no voter answers.
/// </summary>
internal static class SavedCopy
{
    // Changes of other nodes' volumes then cost its disk about 80 kB a second, whatever their number.
    private const double VolumesPerSecond = 100;

    /// <param name="address">The node's first address.</param>
    /// <param name="age">The time since it has saved.</param>
    public static bool MayLag(ClusterState saved, ClusterState state, string address, TimeSpan age) =>
        state.Revision > saved.Revision && age.TotalSeconds < state.Volumes.Count / VolumesPerSecond &&
        OwnPartOf(saved, address) == OwnPartOf(state, address);

    private static Guid OwnPartOf(ClusterState state, string address)
    {
        uint node = state.Nodes.LastOrDefault(one => NodePorts.Normalize(one.Address) == address)?.Id ?? 0;
        bool IsOwn(VolumeRecord volume) =>
            volume.AttachmentOn(node) is not null || volume.Replicas.Any(replica => replica.Node == node) ||
            volume.AllSnapshots.Any(snapshot => snapshot.Copies.Any(copy => copy.Node == node));

        ClusterState own = state with { Volumes = [.. state.Volumes.Where(IsOwn)], RecordedJobs = null };
        return StateMark.Of(own).Digest;
    }
}
