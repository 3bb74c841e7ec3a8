using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Snapshots;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>The steps that several services share.</summary>
internal static class ClusterRequests
{
    /// <summary>Asks only that node, by default so long that a busy one is not called silent.</summary>
    public static async Task<NodeView> NodeAsync(
        this ClusterAccess cluster, string node, CancellationToken cancellationToken,
        QueryTimeout timeout = QueryTimeout.Long)
    {
        ClusterState state = cluster.Metadata.State;
        NodeRecord record = NodeIn(state, node);
        ObservedCluster observed = await cluster.ObserveAsync(
            state, cluster.Metadata.Leader, one => one.Id == record.Id, timeout, cancellationToken);
        return observed.ViewOf(record);
    }

    public static async Task<Explanation> ExplainAsync(
        this ClusterAccess cluster, string volume, CancellationToken cancellationToken)
    {
        // Correct advice needs the latest metadata, and a wait long enough to tell slow nodes from dead ones.
        (ClusterState state, string? leader) = await cluster.NewestAsync(cancellationToken);
        ObservedCluster observed = await cluster.ObserveAsync(
            state, leader, _ => true, QueryTimeout.Long, cancellationToken);
        VolumeRecord record = VolumeIn(observed.State, volume);
        VolumeView view = observed.ViewOf(record);
        return new Explanation(view, VolumeExplainer.Explain(observed.FactsOf(record, view)));
    }

    /// <summary>Observes the nodes and only one volume's replicas, which is quick among many.</summary>
    /// <param name="volume">Its name; it need not exist.</param>
    public static async Task<ObservedCluster> ReadForAsync(
        this ClusterAccess cluster, string volume, CancellationToken cancellationToken,
        QueryTimeout timeout = QueryTimeout.Long)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        return await cluster.ObserveAsync(
            state, cluster.Metadata.Leader, _ => true, timeout, cancellationToken,
            new ReportScope(state.Volume(volume)?.Id ?? ""));
    }

    /// <summary>Reads the latest metadata, so it shows a change even if another node made it.</summary>
    public static async Task<VolumeView> ChangedVolumeAsync(
        this ClusterAccess cluster, string volume, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadForAsync(volume, cancellationToken, QueryTimeout.Short);
        return observed.ViewOf(VolumeIn(observed.State, volume));
    }

    /// <summary>
    /// Chooses what a step leaves open of the place of its new replica. A replacement stays on its node if
    /// another disk there will do.
    /// </summary>
    public static async Task<ReplicaSpecification> PlaceAsync(
        this ClusterAccess cluster, VolumeRecord volume, JobStep step, CancellationToken cancellationToken)
    {
        ClusterState state = cluster.Metadata.State;
        if (volume.Replicas.Any(one => one.Node == step.Node && one != step.Leaving))
        {
            throw new CommandException(
                ExitCode.Busy,
                $"node {state.Node(step.Node!.Value)?.Name} has a replica of this volume already");
        }

        if (step.Node is { } named &&
            (step.Disk is not null || DiskChoice.IsPlain(state, named, volume.Policies.Class)))
        {
            return new ReplicaSpecification(named, step.Incarnation!) { Disk = step.Disk };
        }

        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        var disks = DiskChoice.For(observed.State, observed.Rooms, volume);
        uint node = step.Node ?? (step.Leaving is { } leaving && disks.HasRoomBeside(volume, leaving)
            ? leaving.Node
            : ChooseOtherNode(observed.State, disks, volume, step.Leaving));
        return new ReplicaSpecification(node, step.Incarnation!) { Disk = disks.On(node, step.Leaving) };
    }

    private static uint ChooseOtherNode(
        ClusterState state, DiskChoice disks, VolumeRecord volume, ReplicaRecord? leaving)
    {
        try
        {
            return Placement.Require(
                state, disks.Best, [.. volume.Replicas.Select(replica => replica.Node)], 1, least: 1,
                volume.Configuration.SizeBytes, DomainSpread.Prefer)[0];
        }
        catch (CommandException refusal) when (leaving is not null &&
            state.Node(leaving.Node) is { Standing: NodeStanding.Active } own &&
            disks.Best.Any(disk => disk.Node == own.Id))
        {
            throw new CommandException(
                refusal.Code, refusal.Message, $"or add a disk to node {own.Name}, and repeat the command")
            {
                Reason = refusal.Reason,
            };
        }
    }

    public static Task StandAsync(
        this ClusterAccess cluster, string node, NodeStanding standing,
        CancellationToken cancellationToken) =>
        cluster.UpdateNodeAsync(
            node,
            now => now.Standing == standing && now.Maintenance is not { EndsCordon: true } ? null
                : new ChangeNode(now.Id, now.Version) { Standing = standing },
            cancellationToken);

    /// <summary>
    /// Changes a volume's policies. If they are as wanted already, that needs no command level.
    /// </summary>
    public static Task ChangePoliciesAsync(
        this ClusterAccess cluster, VolumeRecord volume, Func<VolumeRecord, VolumePolicies> change,
        CancellationToken cancellationToken) => cluster.UpdateVolumeAsync(
        volume,
        now => change(now) is var after && after == now.Policies ? null
            : new SetPolicies(now.Name, now.Version, after.ToStore()),
        cancellationToken);

    /// <summary>The steps that the answering nodes of a volume's replicas can do for its snapshots.</summary>
    public static async Task<int> PendingCopiesAsync(
        this ClusterAccess cluster, VolumeRecord volume, CancellationToken cancellationToken) =>
        (await Task.WhenAll(volume.Replicas.Select(replica => cluster.Metadata.State.Node(replica.Node))
            .Where(node => node is { IsMember: true }).Distinct().Select(async node =>
            {
                try
                {
                    return await cluster.Node.Rpcs.AskAsync(
                        node!, SnapshotRpcs.Pending, volume.Id, cancellationToken);
                }
                catch (CommandException)
                {
                    return 0;
                }
            }))).Sum();

    /// <summary>Opens a temporary cut of one replica.</summary>
    public static async Task<RemoteReading> CutAsync(
        this ClusterAccess cluster, VolumeRecord volume, ReplicaRecord replica, StreamPoint after,
        CancellationToken cancellationToken)
    {
        NodeRecord node = cluster.Metadata.State.Node(replica.Node)!;
        var request = new PeerCutRequest(HexIds.NextText(), volume.Name, new(volume.Id, replica.Id), after);
        HoldFacts hold = await cluster.Node.Rpcs.AskAsync(node, SnapshotRpcs.Cut, request, cancellationToken);
        return new RemoteReading(cluster.Node.Rpcs, node, hold);
    }

    /// <summary>Detaches a volume if it is being filled, even from a node that is gone.</summary>
    public static async Task ReleaseFillingAsync(
        this ClusterAccess cluster, VolumeRecord volume, CancellationToken cancellationToken)
    {
        if (volume is { IsComplete: false, Attachment: { } attachment })
        {
            await cluster.DetachAsync(volume.Name, attachment, isForced: true, cancellationToken);
        }
    }

    /// <summary>Returns a volume whose contents can be used.</summary>
    /// <exception cref="CommandException">They cannot.</exception>
    public static VolumeRecord Filled(this VolumeRecord volume) => volume.Unavailability is { } why
        ? throw new CommandException(ExitCode.Busy, why) : volume;
}
