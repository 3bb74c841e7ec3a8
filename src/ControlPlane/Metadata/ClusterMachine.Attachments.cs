using Ublk.Common;
using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.ControlPlane.Metadata;

/// <content>Commands that attach and detach volumes.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, AttachVolume attach)
    {
        if (Find(state, attach.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        if (RefusalOf(state, attach.Node, out _) is { } unfit)
        {
            return unfit;
        }

        if (attach.Nonce == 0 || attach.Nonce > long.MaxValue ||
            attach.Above >= long.MaxValue - ClusterRules.EpochsAtOnce ||
            ClusterRules.ProblemOfNbd(attach.SecureNbd?.Address ?? attach.Nbd) is not null ||
            (attach.VhostUser is { Length: > 0 } socket && !ClusterRules.IsPath(socket)))
        {
            return Change.Not(CommandStatus.Invalid, "a value of the attachment is out of range");
        }

        if (volume.Standing != VolumeStanding.Ready)
        {
            return Change.Not(CommandStatus.Refused, ClusterRules.NotReady(volume));
        }

        // Every round, restore and import needs a writer, and every writer gets its epochs here.
        if (RefusalIfPaused(volume) is { } paused)
        {
            return paused;
        }

        if (NvmeRules.ProblemOf(volume, attach) is { } problem)
        {
            return Change.Not(CommandStatus.Refused, problem);
        }

        bool hasFrontend =
            attach is not { IsDevice: false, Nbd: null, SecureNbd: null, VhostUser: null, Nvme: null };
        bool isRenewal = hasFrontend && attach is { Reason: null, Nvme: null } &&
            (attach.Node, attach.IsDevice) == (volume.Attachment?.Node, volume.Attachment?.IsDevice);
        if (!isRenewal && RefusalIfInService(volume) is { } inService)
        {
            return inService;
        }

        if (hasFrontend && volume.Unavailability is { } why)
        {
            return Change.Not(CommandStatus.Refused, why);
        }

        if (hasFrontend && !attach.IsReadOnly && volume.Role == SiteRole.Demoted)
        {
            return Change.Not(CommandStatus.Refused, StandbyRules.Demoted(volume.Name));
        }

        return Attach(state, volume, attach);
    }

    // Gives out epochs, unless the proposer's knowledge of the volume is outdated.
    private static Change Attach(ClusterState state, VolumeRecord volume, AttachVolume attach)
    {
        AttachmentRecord? now = volume.Attachment;
        bool isAnother = now is null || now.Node != attach.Node || now.Nonce != attach.Nonce;
        if (isAnother && volume.Epoch != attach.After)
        {
            return Change.Not(CommandStatus.Conflict,
                $"volume {volume.Name} was attached by another writer meanwhile, in epoch {volume.Epoch}");
        }

        if (attach.Configuration is { } expected && expected != volume.Configuration.Number)
        {
            return Change.Not(CommandStatus.Conflict, $"the replicas of volume {volume.Name} have changed");
        }

        if (isAnother && now is not null && !attach.TakesOver)
        {
            return Change.Not(CommandStatus.Refused,
                $"volume {volume.Name} is attached to node {state.Node(now.Node)?.Name}", Reasons.Attached);
        }

        if (attach.Reason is not null &&
            FailoverRules.ProblemOf(volume, attach.Node, attach.NowMs) is { } held)
        {
            return Change.Not(CommandStatus.Refused, held);
        }

        // Another node ends a sharing. If that is the standby, its clients go on.
        bool isSameNode = now?.Node == attach.Node;
        ulong epoch = Math.Max(volume.Epoch, attach.Above) + 1;
        ulong lastEpoch = epoch + ClusterRules.EpochsAtOnce - 1;
        ulong? sharedUpTo = null;
        if (isSameNode)
        {
            sharedUpTo = now!.SharedUpTo;
        }
        else if (volume.IsStandbyNode(attach.Node))
        {
            sharedUpTo = volume.Epoch;
        }

        return To(state, volume with
        {
            Epoch = lastEpoch,
            Failovers = attach.Reason is null ? volume.Failovers
                : FailoverRules.After(volume.Failovers, attach.NowMs) with
                {
                    Revision = state.Level < Level19 ? null : state.Revision + 1,
                },
            Attachment = new AttachmentRecord
            {
                Node = attach.Node, Nonce = attach.Nonce, Epoch = epoch, IsDevice = attach.IsDevice,
                Nbd = attach.Nbd, SecureNbd = attach.SecureNbd, IsReadOnly = attach.IsReadOnly,
                VhostUser = attach.VhostUser, Nvme = attach.Nvme?.Host,
                Reason = attach.Reason ?? (isSameNode ? now!.Reason : null),
                SharedUpTo = sharedUpTo, Service = now?.Service,
            },
            Nvme = NvmeRules.After(volume, attach, lastEpoch),
            Sharing = isSameNode && attach.Nvme is null ? volume.Sharing : null,
            Released = volume.Released?.Node == attach.Node && attach.IsDevice ? null : volume.Released,
        }) with { Epoch = epoch };
    }

    private static Change Apply(ClusterState state, RecordNvmeMachine record)
    {
        if (Find(state, record.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        if (record.Sighting?.Address is null)
        {
            return Change.Not(CommandStatus.Invalid, "the NVMe machine has no address");
        }

        return NvmeRules.AfterSighting(volume, record.Sighting) is { } export
            ? To(state, volume with { Nvme = export }) : Change.Nothing;
    }

    private static Change Apply(ClusterState state, FailOverVolumes many)
    {
        if (many.Parts is not { Count: <= FailOverVolumes.MaxParts } parts ||
            !parts.All(part => part is AttachVolume or ReleaseVolume))
        {
            return Change.Not(CommandStatus.Invalid, "invalid list of failovers");
        }

        ClusterState after = state;
        var answers = new CommandAnswer[parts.Count];
        for (int at = 0; at < parts.Count; at++)
        {
            (after, answers[at]) = Apply(after, parts[at]);
        }

        return (ReferenceEquals(after, state) ? Change.Nothing : Change.To(after)) with { Parts = answers };
    }

    private static Change Apply(ClusterState state, DetachVolume detach)
    {
        if (Find(state, detach.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        // A writer that was replaced meanwhile must not detach its successor.
        if (volume.Attachment?.Epoch == detach.Epoch)
        {
            return RefusalIfInService(volume) ?? To(state, volume with { Attachment = null, Sharing = null });
        }

        if (volume.Attachment is null)
        {
            return Change.Nothing;
        }

        return Change.Not(CommandStatus.Conflict,
            $"volume {volume.Name} is attached in epoch {volume.Attachment.Epoch}, not {detach.Epoch}");
    }

    private static Change? RefusalIfInService(VolumeRecord volume) =>
        ServiceRules.ObstacleOf(volume) is { } obstacle ? Change.Not(CommandStatus.Refused, obstacle) : null;
}
