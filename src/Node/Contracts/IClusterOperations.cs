using Ublk.Node.Common;
using Ublk.Node.Metadata;

namespace Ublk.Node.Contracts;

/// <summary>
/// What an operator can do, on any node of the cluster. Any thread. Whatever cannot be is a
/// <see cref="CommandException"/> that says what is wrong and what mends it, and changes nothing; where
/// the metadata do not answer, a <see cref="MetadataException"/>.
/// </summary>
internal interface IClusterOperations
{
    /// <summary>The cluster at a glance; also on a node that belongs to none.</summary>
    Task<ClusterView> StatusAsync(CancellationToken cancellationToken);

    /// <summary>Something else holds for all nodes.</summary>
    Task<ClusterView> ChangeClusterAsync(ClusterChange change, CancellationToken cancellationToken);

    /// <summary>Makes a cluster of this node, or has it join one.</summary>
    Task<NodeView> BeginNodeAsync(NodeRequest request, CancellationToken cancellationToken);

    Task<IReadOnlyList<NodeView>> NodesAsync(CancellationToken cancellationToken);

    Task<NodeView> NodeAsync(string node, CancellationToken cancellationToken);

    /// <summary>Something else is known of a node.</summary>
    Task<NodeView> ChangeNodeAsync(string node, NodeChange change, CancellationToken cancellationToken);

    /// <summary>New replicas and attachments go elsewhere, or may come again.</summary>
    Task<NodeView> CordonAsync(string node, bool isCordoned, CancellationToken cancellationToken);

    /// <summary>Moves away what a node has, its volumes and its replicas.</summary>
    Task<JobView> DrainAsync(string node, CancellationToken cancellationToken);

    /// <summary>What <see cref="BalanceAsync"/> would do.</summary>
    Task<IReadOnlyList<ReplicaMoveView>> PlanBalanceAsync(CancellationToken cancellationToken);

    /// <summary>Has replicas move to nodes with more room, one after the other.</summary>
    Task<JobView> BalanceAsync(CancellationToken cancellationToken);

    /// <summary>A node that has nothing left is a stranger from now on.</summary>
    Task<NodeView> RemoveNodeAsync(string node, CancellationToken cancellationToken);

    /// <summary>A node gets a new key and certificate, and the old ones are refused.</summary>
    Task<NodeView> RotateAsync(string node, CancellationToken cancellationToken);

    Task<TokenView> CreateTokenAsync(TokenRequest request, CancellationToken cancellationToken);

    Task<IReadOnlyList<TokenView>> TokensAsync(CancellationToken cancellationToken);

    Task RevokeTokenAsync(string token, CancellationToken cancellationToken);

    Task<IReadOnlyList<VolumeView>> VolumesAsync(CancellationToken cancellationToken);

    Task<VolumeView> VolumeAsync(string volume, CancellationToken cancellationToken);

    Task<Explanation> ExplainAsync(string volume, CancellationToken cancellationToken);

    Task<VolumeView> CreateVolumeAsync(VolumeRequest request, CancellationToken cancellationToken);

    Task DeleteVolumeAsync(string volume, CancellationToken cancellationToken);

    /// <summary>Answers when the volume is served.</summary>
    Task<VolumeView> AttachAsync(string volume, AttachRequest request, CancellationToken cancellationToken);

    Task<VolumeView> DetachAsync(string volume, DetachRequest request, CancellationToken cancellationToken);

    /// <summary>Planned: given back there, attached here, with the same frontends.</summary>
    Task<VolumeView> MoveAsync(string volume, MoveRequest request, CancellationToken cancellationToken);

    Task<VolumeView> ResizeAsync(string volume, ResizeRequest request, CancellationToken cancellationToken);

    Task<VolumeView> SetAsync(string volume, VolumeSettings settings, CancellationToken cancellationToken);

    Task<JobView> ScrubAsync(string volume, CancellationToken cancellationToken);

    Task<JobView> AddReplicaAsync(
        string volume, ReplicaRequest request, CancellationToken cancellationToken);

    Task<JobView> RemoveReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken);

    Task<JobView> ReplaceReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken);

    /// <summary>Work of this daemon, as soon as it is newer than a version, or after some seconds.</summary>
    /// <param name="job">Its number.</param>
    /// <param name="version">The version that the caller knows; 0 for none.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    Task<JobView> JobAsync(ulong job, ulong version, CancellationToken cancellationToken);

    /// <summary>
    /// What happens, from now on or from an event on, as it happens; without an end.
    /// </summary>
    /// <param name="after">The last event that the caller knows; null for what comes.</param>
    /// <param name="cancellationToken">Ends it.</param>
    IAsyncEnumerable<EventView> EventsAsync(ulong? after, CancellationToken cancellationToken);
}
