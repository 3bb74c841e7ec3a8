using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>
/// The operations that one node, local or remote, performs for the cluster. Thread-safe. A failed operation
/// changes nothing and throws a <see cref="CommandException"/>; if the node does not answer, its code is
/// <see cref="ExitCode.TimedOut"/>.
/// </summary>
internal interface INodeAgent
{
    /// <summary>Returns the node's status report.</summary>
    /// <param name="only">Limits it to what one volume needs; an older release tells everything.</param>
    Task<NodeReport> ReportAsync(CancellationToken cancellationToken, ReportScope? only = null);

    /// <summary>Creates and serves a replica; does nothing if a matching one exists.</summary>
    Task MakeReplicaAsync(PeerReplicaRequest order, CancellationToken cancellationToken);

    /// <summary>Makes space for a replica to grow.</summary>
    Task MakeRoomAsync(PeerSpaceRequest order, CancellationToken cancellationToken);

    /// <summary>Attaches a volume, and answers when it is served.</summary>
    Task<AttachmentReport> AttachAsync(PeerAttachRequest order, CancellationToken cancellationToken);

    /// <summary>Detaches a volume; does nothing if it is not attached to this node.</summary>
    Task DetachAsync(PeerDetachRequest order, CancellationToken cancellationToken);

    /// <summary>Begins to compare all replicas of a volume that is attached there.</summary>
    Task ScrubAsync(PeerScrubRequest order, CancellationToken cancellationToken);

    /// <summary>Performs one of the two steps of a key rotation.</summary>
    Task<PeerRenewResponse> RenewAsync(PeerRenewRequest order, CancellationToken cancellationToken);
}

/// <summary>The nodes of the cluster, this one included.</summary>
internal interface INodeAgents
{
    /// <summary>The agent of a node.</summary>
    /// <param name="node">The node's record, with its number and address.</param>
    INodeAgent Of(NodeRecord node);
}
