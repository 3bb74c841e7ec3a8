using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for a volume's policies and name.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, SetPolicies set)
    {
        if (Find(state, set.Volume, set.Version, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        if (PolicyRules.ProblemOf(set.Policies) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        if (volume.Standing == VolumeStanding.Deleting)
        {
            return Change.Not(CommandStatus.Refused, ClusterRules.NotReady(volume));
        }

        return To(state, volume with { StoredPolicies = set.Policies?.ToStore() });
    }

    // Devices, sockets, hooks and running jobs know a volume by its name.
    private static Change Apply(ClusterState state, RenameVolume rename)
    {
        if (Find(state, rename.Volume, rename.Version, out VolumeRecord volume) is { } refusal)
        {
            return refusal;
        }

        if (ClusterRules.ProblemOfName(rename.Name) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        VolumeRecord renamed = volume with
        {
            Name = rename.Name, HasHashedSerial = rename.HasHashedSerial, Version = state.Revision + 1,
        };
        JobRecord? busy =
            state.Jobs.FirstOrDefault(job => job.Steps is [var step, ..] && step.Volume == volume.Id);
        if (state.Volume(rename.Name) is not null)
        {
            return Change.Not(CommandStatus.Exists, $"volume {rename.Name} already exists");
        }

        if (volume.Standing != VolumeStanding.Ready)
        {
            return Change.Not(CommandStatus.Refused, ClusterRules.NotReady(volume));
        }

        if ((volume.Unavailability ?? ServiceRules.ObstacleToLosing(state, volume.Name)) is { } why)
        {
            return Change.Not(CommandStatus.Refused, why);
        }

        if (busy is not null)
        {
            return Change.Not(CommandStatus.Refused,
                $"job {busy.Id} ({busy.Title}) works on volume {volume.Name}; wait for its end: " +
                $"qublk job {busy.Id}");
        }

        if (volume.Attachment is not null)
        {
            return StillAttached(volume);
        }

        ClusterState without = state with { Volumes = [.. state.Volumes.Where(other => other != volume)] };
        if (rename.Level < Level19)
        {
            return Change.To(WithVolume(without, renamed));
        }

        var succession = new NameSuccession(without, renamed with { FormerName = volume.Name });
        return succession.Obstacle is { } obstacle ? Change.Not(CommandStatus.Refused, obstacle)
            : Change.To(WithVolume(succession.State, succession.Volume));
    }

    private static ClusterState WithVolume(ClusterState state, VolumeRecord added) => state with
    {
        Volumes = [.. state.Volumes.Append(added).OrderBy(volume => volume.Name, StringComparer.Ordinal)],
    };

    private static Change StillAttached(VolumeRecord volume) => RefusalIfInService(volume) ?? Change.Not(
        CommandStatus.Refused,
        $"volume {volume.Name} is attached; detach it first: qublk volume detach {volume.Name}",
        Reasons.Attached);
}
