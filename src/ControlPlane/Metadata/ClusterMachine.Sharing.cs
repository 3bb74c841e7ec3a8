namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for volumes that two nodes share.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, ShareVolume share)
    {
        if (Find(state, share.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        if (share.Standby is not { Nonce: > 0 and <= long.MaxValue, IsTemporary: false } standby ||
            standby.Nvme is not null || ClusterRules.ProblemOfNbd(standby.NbdAddress) is not null)
        {
            return Change.Not(CommandStatus.Invalid, "a value of the attachment is out of range");
        }

        if (RefusalOf(state, standby.Node, out NodeRecord node) is { } unfit)
        {
            return unfit;
        }

        if (SharingRules.ProblemOfSharing(state, volume, node) is { } problem)
        {
            return Change.Not(CommandStatus.Refused, problem);
        }

        AttachmentRecord writer = volume.Attachment!;
        return writer.Node == node.Id ? Change.Nothing
            : To(state, volume with
            {
                Attachment = writer with { SharedUpTo = writer.SharedUpTo ?? 0 },
                Sharing = volume.Sharing is { } known
                    ? known with { Standby = standby } : new SharingRecord(standby, writer.Node, share.NowMs),
            });
    }

    private static Change Apply(ClusterState state, UnshareVolume unshare)
    {
        if (Find(state, unshare.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        if (SharingRules.ProblemOfUnsharing(state, volume, unshare.Node) is { } problem)
        {
            return Change.Not(CommandStatus.Refused, problem);
        }

        if (volume.AttachmentOn(unshare.Node) is null)
        {
            return Change.Nothing;
        }

        return To(state,
            (volume.IsStandbyNode(unshare.Node) ? volume : Swapped(volume)) with { Sharing = null });
    }

    private static Change Apply(ClusterState state, WantTurn want)
    {
        if (Find(state, want.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        if (want.Nonce is 0 or > long.MaxValue)
        {
            return Change.Not(CommandStatus.Invalid, "a value of the attachment is out of range");
        }

        if (volume.Sharing is not { } sharing || sharing.Standby.Node != want.Node)
        {
            return Change.Not(CommandStatus.Conflict,
                $"node {want.Node} is not the destination node of volume {volume.Name}");
        }

        return To(state, volume with
        {
            Sharing = sharing with
            {
                IsTurnWanted = true, Standby = sharing.Standby with { Nonce = want.Nonce },
            },
        });
    }

    private static Change Apply(ClusterState state, PassTurn pass) =>
        Find(state, pass.Volume, out VolumeRecord volume) ??
        (volume.Sharing is { IsTurnWanted: true } && volume.Attachment!.Epoch == pass.Epoch
            ? To(state, Swapped(volume))
            : Change.Not(CommandStatus.Conflict,
                $"the writer of shared volume {volume.Name} has changed meanwhile"));

    private static VolumeRecord Swapped(VolumeRecord volume) => volume with
    {
        Epoch = volume.Epoch + ClusterRules.EpochsAtOnce,
        Attachment = volume.Sharing!.Standby with
        {
            Epoch = volume.Epoch + 1, SharedUpTo = volume.Epoch, Reason = null,
        },
        Sharing = volume.Sharing with { Standby = volume.Attachment!, IsTurnWanted = false },
    };
}
