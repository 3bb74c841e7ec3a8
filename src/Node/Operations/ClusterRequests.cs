using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;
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
            state, cluster.Metadata.Leader, _ => true, timeout, cancellationToken, ScopeOf(state, volume));
    }

    /// <summary>What the view of a volume needs. That of a service's volume depends on the others.</summary>
    public static ReportScope? ScopeOf(ClusterState state, string volume) =>
        state.ServiceOf(volume) is null ? new(state.Volume(volume)?.Id ?? "") : null;

    /// <summary>Reads the latest metadata, so it shows a change even if another node made it.</summary>
    public static async Task<VolumeView> ChangedVolumeAsync(
        this ClusterAccess cluster, string volume, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadForAsync(volume, cancellationToken, QueryTimeout.Short);
        return observed.ViewOf(VolumeIn(observed.State, volume));
    }

    /// <summary>Runs a command that is based on a volume's record; false if that has changed.</summary>
    public static async Task<bool> TryExecuteAsync(
        this ClusterAccess cluster, ClusterCommand command, VolumeRecord volume, CancellationToken ended)
    {
        CommandAnswer answer = await cluster.Metadata.ExecuteAsync(command.For(volume.Id), ended);
        return answer.Status is CommandStatus.Done or CommandStatus.Conflict
            ? answer.Status == CommandStatus.Done : throw AttachmentRules.Refusal(answer);
    }

    /// <summary>
    /// Attaches a volume without a frontend. Returns the refusal if other work is in the way.
    /// </summary>
    /// <exception cref="CommandException">The volume is paused.</exception>
    public static async Task<string?> TryAttachWriterAsync(
        this ClusterAccess cluster, ObservedCluster observed, VolumeRecord volume, NodeRecord host,
        CancellationToken ended)
    {
        if (volume.IsPaused || await cluster.PauseIfAheadAsync(observed, volume, ended))
        {
            throw PauseRules.Refusal(volume.Name);
        }

        try
        {
            _ = await cluster.AskAsync(host.Id, NodeRpcs.Attach, new() { Volume = volume.Name }, ended);
            return null;
        }
        catch (CommandException refusal) when (refusal.Code is ExitCode.Busy or ExitCode.NotFound)
        {
            return refusal.Message;
        }
    }

    /// <summary>
    /// Runs a command that needs a volume detached. A temporary attachment makes way, unless an operator's
    /// job needs it.
    /// </summary>
    public static Task UpdateDetachedAsync(
        this ClusterAccess cluster, VolumeRecord volume, Func<VolumeRecord, ClusterCommand?> decide,
        CancellationToken ended) => cluster.UpdateAsync(
        async state =>
        {
            ClusterCommand? command = decide(NewestOf(volume, state))?.For(volume.Id);
            if (command is not null &&
                ClusterMachine.Apply(state, command).Answer.Reason == Reasons.Attached &&
                !state.Jobs.Any(job => !job.IsUnasked && job.Concerns(volume)))
            {
                // That changes the record, so the command is refused once, and built again.
                await cluster.ReleaseAsync(volume.Name, ended);
            }

            return command;
        },
        ended);

    public static Task StandAsync(
        this ClusterAccess cluster, string node, NodeStanding standing,
        CancellationToken cancellationToken) =>
        cluster.UpdateNodeAsync(
            node,
            now => now.Standing == standing && now.Maintenance is not { EndsCordon: true } ? null
                : new ChangeNode(now.Id, now.Version) { Standing = standing },
            cancellationToken);

    /// <summary>Changes a volume's policies, unless they are as wanted already.</summary>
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

    /// <summary>Refuses a request whose work the stop of this daemon has cancelled.</summary>
    public static void ThrowIfStopping(this ClusterAccess cluster, CancellationToken ending)
    {
        if (ending.IsCancellationRequested)
        {
            throw new CommandException(ExitCode.TimedOut, $"node {cluster.Node.Identity.Name} is stopping");
        }
    }

    /// <summary>Returns a volume whose contents can be used.</summary>
    /// <exception cref="CommandException">They cannot.</exception>
    public static VolumeRecord Filled(this VolumeRecord volume) => volume.Unavailability is { } why
        ? throw new CommandException(ExitCode.Busy, why) : volume;

    // A voter that was restored without 'metadata recover' does not know what it has forgotten. Only the
    // replicas show it, and only until the next writer has got its epochs.
    private static async Task<bool> PauseIfAheadAsync(
        this ClusterAccess cluster, ObservedCluster observed, VolumeRecord volume, CancellationToken ended)
    {
        ulong epoch = observed.LagOf(volume).Epoch;
        if (!volume.MayBeOverwritten() || epoch <= volume.Epoch)
        {
            return false;
        }

        // The reports may just be newer than the record.
        ClusterState state = await cluster.Metadata.ReadAsync(ended);
        if (state.VolumeWithId(volume.Id) is not { } now || !now.MayBeOverwritten() || epoch <= now.Epoch)
        {
            return false;
        }

        _ = await cluster.ExecuteAsync(
            new PauseVolumes([.. PauseRules.GroupOf(state, now).Select(one => one.Id)]), ended);
        return true;
    }
}
