using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>All that decides whether a volume goes on without some of its replicas.</summary>
/// <param name="Groups">Its quorum group; two during a change.</param>
/// <param name="Host">Name of the node that has it attached; null for none.</param>
internal sealed record VolumeQuorum(
    IReadOnlyList<ReplicaStanding> Replicas, IReadOnlyList<GroupStanding> Groups, string? Host)
{
    public required bool IsServed { get; init; }

    public required DegradePolicy Degrade { get; init; }

    /// <inheritdoc cref="VolumeRecord.IsLatched"/>
    public required bool IsLatched { get; init; }

    /// <summary>Whether the metadata can be changed now.</summary>
    public required bool HasLeader { get; init; }

    /// <summary>For a client of the API, which does not see the two groups of a change apart.</summary>
    public static VolumeQuorum Of(VolumeView volume, ClusterView cluster)
    {
        ReplicaStanding[] replicas =
            [.. volume.Replicas.Select(replica => new ReplicaStanding(replica, cluster.Nodes))];
        var group = new GroupStanding(Array.FindAll(replicas, one => one.Decides), volume.WriteQuorum);
        return new VolumeQuorum(replicas, [group], volume.Attachment?.Node)
        {
            IsServed = Array.Exists(replicas, one => one.IsInSync),
            Degrade = volume.Degrade ?? DegradePolicy.Never,
            IsLatched = volume.IsLatched == true,
            HasLeader = cluster.Leader is not null,
        };
    }
}
