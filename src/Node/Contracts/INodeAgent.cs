using Ublk.Node.Common;
using Ublk.Node.Metadata;

namespace Ublk.Node.Contracts;

/// <summary>
/// What one node does for the cluster, whether it is this one or is spoken with over the network. Any thread.
/// What it cannot do is a <see cref="CommandException"/>, and has changed nothing; a node that does not
/// answer is one of code <see cref="ExitCode.TimedOut"/>.
/// </summary>
internal interface INodeAgent
{
    /// <summary>What it says of itself.</summary>
    Task<NodeReport> ReportAsync(CancellationToken cancellationToken);

    /// <summary>Makes a replica and serves it; one that is there as ordered changes nothing.</summary>
    Task MakeReplicaAsync(ReplicaOrder order, CancellationToken cancellationToken);

    /// <summary>
    /// Serves a replica no more, and removes its files; one that is not there changes nothing. Refused for
    /// one that the metadata have, unless its volume is being deleted.
    /// </summary>
    Task RemoveReplicaAsync(ReplicaName name, CancellationToken cancellationToken);

    /// <summary>Makes room for a replica that is to grow.</summary>
    Task MakeRoomAsync(RoomOrder order, CancellationToken cancellationToken);

    /// <summary>Attaches a volume, and answers when it is served.</summary>
    Task<AttachmentReport> AttachAsync(AttachOrder order, CancellationToken cancellationToken);

    /// <summary>Gives a volume back; one that is not attached there changes nothing.</summary>
    Task DetachAsync(DetachOrder order, CancellationToken cancellationToken);

    /// <summary>Begins to compare all replicas of a volume that is attached there.</summary>
    Task ScrubAsync(ScrubOrder order, CancellationToken cancellationToken);

    /// <summary>One of the two steps to another key.</summary>
    Task<RenewAnswer> RenewAsync(RenewOrder order, CancellationToken cancellationToken);
}

/// <summary>The nodes of the cluster, this one included.</summary>
internal interface INodeAgents
{
    /// <summary>A node by its number.</summary>
    /// <param name="node">The number, and where it is.</param>
    INodeAgent Of(NodeRecord node);
}
