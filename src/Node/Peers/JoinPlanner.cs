using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Peers;

/// <summary>Builds the metadata command for a node that joins, as a new one or in place of another.</summary>
internal sealed class JoinPlanner(IClusterMetadata metadata, AddressBook book, IRpcClient nodes)
{
    /// <summary>The address that the node will have.</summary>
    /// <exception cref="CommandException">There is no node to replace.</exception>
    public string AddressOf(PeerJoinRequest request) =>
        request is { Replaces: true, Address: "" } ? book.Of(ReplacedBy(request)).Address : request.Address;

    /// <summary>Whether the node will be a witness. One that replaces another keeps its role.</summary>
    /// <exception cref="CommandException">There is no node to replace.</exception>
    public bool IsWitness(PeerJoinRequest request) =>
        request.IsWitness || (request.Replaces && ReplacedBy(request).IsWitness);

    /// <summary>The command that admits the node.</summary>
    /// <exception cref="CommandException">The node cannot be replaced; nothing was changed.</exception>
    public async Task<ClusterCommand> PlanAsync(
        PeerJoinRequest request, AdmitNode admit, CancellationToken cancellationToken)
    {
        ClusterState state = await metadata.ReadAsync(cancellationToken);
        admit = admit with { ForgetsRemoved = state.Nodes.Count >= ClusterRules.MaxNodes };
        NodeRecord? old = request.Replaces ? ReplacedBy(request) : null;
        ClusterCommand plain = old is null ? admit : new ReplaceNode(admit, []);
        bool isReused = state.Nodes.Any(node => node.Address == admit.Node.Address);
        bool isRefusedOrRepeated = ReferenceEquals(ClusterMachine.Apply(state, plain).State, state);
        if (isRefusedOrRepeated || (old is null && !isReused))
        {
            return plain;
        }

        // The log would take a new node with an old first address for the old one, with all its promises.
        string first = isReused ? $"node-{admit.Node.Key[..16]}.invalid:{NodePorts.Default}"
            : admit.Node.Address;
        admit = admit with { Node = admit.Node with { Address = first } };
        if (old is null)
        {
            return admit;
        }

        bool inherits = old.StoredDisks is not null && request.WithoutDisks != true;
        JobStep[] steps = await StepsAsync(state, old, inherits, cancellationToken);
        return new ReplaceNode(admit, steps) { InheritsDisks = inherits };
    }

    /// <summary>
    /// The volumes with a replica on a lost node, those with the fewest whole copies first. Those that need
    /// all their replicas come last: they cannot be rebuilt until an operator accepts the loss.
    /// </summary>
    /// <param name="whole">The replicas that are reachable and miss nothing.</param>
    internal static IEnumerable<VolumeRecord> ByDanger(
        ClusterState state, uint lost, IReadOnlySet<ReplicaName> whole) => state.Volumes
        .Where(volume => volume.Standing == VolumeStanding.Ready &&
            volume.Replicas.Any(one => one.Node == lost))
        .OrderBy(
            volume => volume.Configuration.Group is var group && group.WriteQuorum == group.Replicas.Count &&
                !WriterNeeds.CanExcludeOthers(volume, one => one.Node != lost))
        .ThenBy(volume => volume.Replicas.Count(one => whole.Contains(new ReplicaName(volume.Id, one.Id))))
        .ThenBy(volume => volume.Attachment is null).ThenBy(volume => volume.Configuration.SizeBytes);

    private NodeRecord ReplacedBy(PeerJoinRequest request) =>
        metadata.State.Nodes.FirstOrDefault(node => node.IsMember && node.Name == request.Name) ??
        throw new CommandException(
            ExitCode.NotFound,
            $"there is no node {request.Name} to replace", "see 'qublk node list' on a member");

    private async Task<JobStep[]> StepsAsync(
        ClusterState state, NodeRecord old, bool inherits, CancellationToken cancellationToken)
    {
        NodeReport?[] reports = await Task.WhenAll(state.Nodes.Where(node => node.IsMember)
            .Select(node => TryReportAsync(node, cancellationToken)));
        if (reports.Any(report => report?.Node == old.Id))
        {
            throw new CommandException(ExitCode.Busy,
                $"node {old.Name} still answers, so it is not replaced",
                $"stop its daemon, or retire it: qublk node drain {old.Name}");
        }

        HashSet<ReplicaName> whole = [.. reports.SelectMany(report => report?.Replicas ?? [])
            .Where(replica => replica is { IsOpen: true, MissingRegions: 0 })
                .Select(replica => replica.Name)];
        bool IsInherited(ReplicaRecord replica) => inherits && DiskInheritance.Includes(replica, old.Id);
        bool NeedsDisk(JobStep move) =>
            WriterNeeds.ShortageOf(state.VolumeWithId(move.Volume)!, one => !IsInherited(one)) is not null;

        // A volume that waits for a disk must not hold up the others.
        JobStep[] moves = [.. JobStep.MovesFrom(state, old.Id)];
        return
        [
            .. moves.Where(move => !NeedsDisk(move)),
            .. from volume in ByDanger(state, old.Id, whole)
               from lost in volume.Replicas.Where(one => one.Node == old.Id && !IsInherited(one)).Take(1)
               select JobStep.NewReplica(volume, lost) with { IsLeavingLost = true },
            .. moves.Where(NeedsDisk),
        ];
    }

    private async Task<NodeReport?> TryReportAsync(NodeRecord node, CancellationToken cancellationToken)
    {
        try
        {
            return await nodes.AskAsync(node, NodeRpcs.Report, null, cancellationToken);
        }
        catch (CommandException)
        {
            return null;
        }
    }
}
