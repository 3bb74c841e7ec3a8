using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for a volume's policies and name.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, SetPolicies set) =>
        Find(state, set.Volume, set.Version, out VolumeRecord volume) ??
        (PolicyRules.ProblemOf(set.Policies) is { } problem ? Change.Not(CommandStatus.Invalid, problem)
            : volume.Standing == VolumeStanding.Deleting
                ? Change.Not(CommandStatus.Refused, ClusterRules.NotReady(volume))
            : To(state, volume with { StoredPolicies = set.Policies?.ToStore() }));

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

        VolumeRecord renamed = volume with { Name = rename.Name, Version = state.Revision + 1 };
        JobRecord? busy =
            state.Jobs.FirstOrDefault(job => job.Steps is [var step, ..] && step.Volume == volume.Id);
        return state.Volume(rename.Name) is not null
                ? Change.Not(CommandStatus.Exists, $"volume {rename.Name} already exists")
            : volume.Standing != VolumeStanding.Ready
                ? Change.Not(CommandStatus.Refused, ClusterRules.NotReady(volume))
            : volume.Unavailability is { } why ? Change.Not(CommandStatus.Refused, why)
            : busy is not null
                ? Change.Not(CommandStatus.Refused,
                    $"job {busy.Id} ({busy.Title}) works on volume {volume.Name}; wait for its end: " +
                    $"qublk job {busy.Id}")
            : volume.Attachment is not null ? StillAttached(volume)
            : Change.To(WithVolume(
                state with { Volumes = [.. state.Volumes.Where(other => other != volume)] }, renamed));
    }

    private static ClusterState WithVolume(ClusterState state, VolumeRecord added) => state with
    {
        Volumes = [.. state.Volumes.Append(added).OrderBy(volume => volume.Name, StringComparer.Ordinal)],
    };

    private static Change StillAttached(VolumeRecord volume) => Change.Not(
        CommandStatus.Refused,
        $"volume {volume.Name} is attached; detach it first: qublk volume detach {volume.Name}",
        Reasons.Attached);
}
