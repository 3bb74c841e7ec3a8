using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Replication.State;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes;

/// <summary>Rules for attaching volumes, and the messages for refusals.</summary>
internal static class AttachmentRules
{
    /// <summary>Checks that a volume can be attached to a node.</summary>
    /// <param name="nonce">Identifies the current run of its daemon.</param>
    /// <exception cref="CommandException">The volume cannot be attached.</exception>
    public static VolumeRecord Check(ClusterState state, PeerAttachRequest request, NodeId node, ulong nonce)
    {
        VolumeRecord volume = state.Volume(request.Volume) ??
            throw new CommandException(ExitCode.NotFound, $"there is no volume {request.Volume}");
        if (volume.Standing != VolumeStanding.Ready)
        {
            throw new CommandException(ExitCode.Busy, ClusterRules.NotReady(volume));
        }

        RequireNoService(volume);
        RequireHolder(state, volume, request.Holder, node.Value);
        if (request.TakesOver && volume.Attachment is { Nvme: not null } &&
            !NvmeRules.Continues(volume, request.Nvme, request.IsReadOnly))
        {
            throw new CommandException(ExitCode.Busy,
                $"with these options, the NVMe host of volume {volume.Name} would lose its disk",
                $"run {OperatorCommand.TakeOver(volume.Name, state.Node(node.Value)!.Name)}, " +
                "or first detach it with --force");
        }

        bool isHere = volume.Attachment is { } now && now.Node == node.Value && now.Nonce == nonce;
        return volume.Attachment is null || isHere || request.TakesOver ? volume
            : throw Elsewhere(volume, state, node);
    }

    /// <summary>Refuses to attach or detach a volume of a service that has a host.</summary>
    public static void RequireNoService(VolumeRecord? volume)
    {
        if (volume is not null && ServiceRules.ObstacleOf(volume) is { } obstacle)
        {
            throw CommandException.Unchanged(obstacle);
        }
    }

    /// <summary>
    /// Keeps other users from a volume that was reserved or attached for a service, until that has started.
    /// The command that starts it may still format or detach the volume.
    /// </summary>
    /// <param name="isForService">Whether the existing attachment was made for a service.</param>
    public static void RequireNotReserved(ClusterState state, PeerAttachRequest request, bool isForService)
    {
        if (request.IsForService != true &&
            state.ServiceOf(request.Volume) is { ReservedBy: not null, Name: var service })
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {request.Volume} is reserved for a service that has not started yet",
                "wait for the command that starts the service; if that has failed, run: " +
                $"qublk service stop {service}");
        }

        if (isForService && request.IsForService != true &&
            state.Volume(request.Volume)?.Attachment?.Service is null)
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {request.Volume} is attached for a service that has not started yet",
                "wait for the command that starts the service; if that has failed, run: " +
                $"qublk volume detach {request.Volume}");
        }
    }

    /// <summary>Whether a detach is meant for another kind of attachment than it finds.</summary>
    /// <param name="isAs">Whether that attachment has the frontends of a request.</param>
    public static bool Spares(
        PeerDetachRequest request, bool isForService, Predicate<PeerAttachRequest> isAs) =>
        (request.IsOnlyForService && !isForService) ||
        (request.IsOnlyTemporary && !isAs(new PeerAttachRequest { Volume = request.Volume }));

    /// <summary>Whether a request to one node of a sharing only ends that sharing.</summary>
    public static bool KeepsClients(PeerAttachRequest request) => request is { TakesOver: true, Nvme: null };

    /// <summary>
    /// Refuses a request that is meant for another holder. A job's attachment has no users to lose.
    /// </summary>
    /// <param name="holder">The node that the request names; null for any.</param>
    /// <param name="taker">The node that takes the volume over, and may have it already.</param>
    public static void RequireHolder(ClusterState state, VolumeRecord volume, string? holder, uint? taker)
    {
        if (holder is not null && state.Nodes.FirstOrDefault(node =>
            node.Name != holder && node.Id != taker &&
            volume.AttachmentOn(node.Id) is { IsTemporary: false }) is { } other)
        {
            throw new CommandException(ExitCode.Busy,
                $"nothing was changed: the request is for node {holder}, but node {other.Name} has " +
                $"volume {volume.Name}")
            {
                Reason = Reasons.OtherHolder,
            };
        }
    }

    /// <summary>
    /// Whether a volume is attached to this run of the daemon, or to a run that it resumes.
    /// </summary>
    /// <param name="now">The current attachment; null if detached.</param>
    /// <param name="nonce">Identifies the current run of its daemon.</param>
    /// <param name="isRecorded">
    /// Whether the metadata has recorded this run. Until then, records of earlier runs may still arrive, one
    /// by one and late. All those runs have ended, because this one holds the node's directory.
    /// </param>
    public static bool IsOf(AttachmentRecord? now, NodeId node, ulong nonce, bool isRecorded) =>
        now?.Node == node.Value && (now.Nonce == nonce || !isRecorded);

    /// <summary>Whether a node is to serve an attachment without a request for that.</summary>
    public static bool IsGiven(AttachmentRecord? now, NodeId node, ulong nonce) => now?.Node == node.Value &&
        (now is { Reason: not null } or { SharedUpTo: > 0 } or { Service: not null } ||
            (now.Nvme is not null && now.Nonce == nonce));

    /// <summary>
    /// Whether a host that is cut off stops the users of a volume. All other users wait for the network.
    /// </summary>
    public static bool StopsWhenIsolated(ClusterState state, VolumeRecord volume) => volume switch
    {
        { Attachment.Service: { } service } => state.Service(service) is { IsPaused: false },
        { Sharing: null, Attachment: { IsTemporary: false, Nvme: null } } =>
            volume is { Failover: FailoverPolicy.Auto, OnQuorumLoss: QuorumLossPolicy.Error },
        _ => false,
    };

    /// <summary>
    /// The previous daemon run that served a volume on this node. If it is known to be dead, replicas need
    /// not wait for its leases. The epochs up to its last one are used.
    /// </summary>
    /// <param name="served">
    /// The local record; newer than the metadata if a run ended before it was recorded there.
    /// </param>
    /// <param name="isDead">Whether a run of the daemon is known to have ended.</param>
    /// <returns>The run, with nonce 0 if it may still be alive, and the last epoch that it used.</returns>
    public static ServedLife FormerOf(AttachmentRecord recorded, ServedLife? served, Func<ulong, bool> isDead)
    {
        ServedLife last = served?.Epoch > recorded.Epoch && isDead(served.Nonce)
            ? served : new ServedLife(recorded.Nonce, recorded.Epoch);
        return isDead(last.Nonce) ? last : last with { Nonce = 0 };
    }

    /// <summary>
    /// Whether a writer must get new epochs from the log, and so the newest configuration, although it has
    /// some left.
    /// </summary>
    /// <param name="proposed">The last exclusion that this node has proposed since its boot.</param>
    /// <param name="mayBeOutdated">
    /// Whether the record is from before this node's boot, or lacks epochs that the node was given.
    /// </param>
    public static bool NeedsLog(VolumeRecord volume, ProposedExclusion? proposed, bool mayBeOutdated)
    {
        bool isOpen = proposed?.IsOpen(volume.Attachment?.Epoch ?? 0, volume.Configuration.Number) == true;

        // A lone replica asks nobody else. An operator may have given it up while the node was off.
        return isOpen || (mayBeOutdated && volume.MayRegroup);
    }

    /// <summary>The exception for a refused metadata command.</summary>
    public static CommandException Refusal(CommandAnswer answer) => new(
        answer.Status switch
        {
            CommandStatus.NotFound => ExitCode.NotFound,
            CommandStatus.Invalid => ExitCode.Usage,
            _ => ExitCode.Busy,
        },
        answer.Problem ?? $"the metadata change was refused: {answer.Status}")
    {
        Reason = answer.Status == CommandStatus.Exists ? Reasons.Exists : answer.Reason,
    };

    /// <summary>Explains why this node has lost a volume.</summary>
    public static string LossOf(string volume, ClusterState state)
    {
        if (state.Volume(volume) is not { } record)
        {
            return $"volume {volume} does not exist any more";
        }

        if (record.Attachment is not { } now)
        {
            return $"volume {volume} was detached by force";
        }

        string node = state.Node(now.Node)?.Name ?? $"{now.Node}";
        return $"volume {volume} is attached to node {node} now, in epoch {now.Epoch}";
    }

    private static CommandException Elsewhere(VolumeRecord volume, ClusterState state, NodeId node)
    {
        uint other = volume.Attachment!.Node;
        string name = state.Node(other)?.Name ?? $"{other}";
        string here = state.Node(node.Value)?.Name ?? $"{node}";
        return new CommandException(ExitCode.Busy,
            $"volume {volume.Name} is attached to node {name}",
            $"move it: qublk volume move {volume.Name} {here}; or, when {name} is gone, repeat the command " +
            "with --takeover")
        {
            Reason = Reasons.Attached,
        };
    }
}
