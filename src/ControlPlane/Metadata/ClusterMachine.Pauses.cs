namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for volumes that may have newer data than the metadata knows.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, PauseVolumes pause) => ApplyAll(
        state, pause.Volumes, (now, id) => FindById(now, id, out VolumeRecord volume) ?? Pause(now, volume));

    private static Change Pause(ClusterState state, VolumeRecord volume)
    {
        if (!volume.MayBeOverwritten())
        {
            return Change.Nothing;
        }

        // The volumes may no longer hold the point. The new version also ends a round that is running.
        if (state.StandbyOf(volume.Id) is { } standby)
        {
            state = WithStandby(state, standby, standby with { IsReceiving = true, IsSwitching = false });
        }

        return To(state, volume with { IsPaused = true, Attachment = null });
    }

    private static Change Apply(ClusterState state, ResolveVolumes resolve) => ApplyAll(
        state, resolve.Volumes, (now, one) => FindById(now, one.Id, out VolumeRecord volume) ??
            Resolve(now, volume, resolve, one.Epoch));

    private static Change Resolve(
        ClusterState state, VolumeRecord volume, ResolveVolumes resolve, ulong epoch)
    {
        if (!volume.IsPaused)
        {
            return Change.Nothing;
        }

        // That job would take the end of the restore for its success.
        if (state.Jobs.FirstOrDefault(job => job.Steps.Any(
            step => step.Kind == JobStepKind.Restore && step.Volume == volume.Id)) is { } ending)
        {
            return Change.Not(CommandStatus.Refused,
                $"job {ending.Id} of volume {volume.Name} has not ended yet; wait for it, and repeat the " +
                "command");
        }

        if (!resolve.Keeps)
        {
            return To(state, volume with { IsPaused = false, Epoch = Math.Max(volume.Epoch, epoch) });
        }

        // The epoch stays behind, so that the planner does not fence a forgotten writer that still runs.
        VolumeRecord Kept(VolumeRecord one) => one with
        {
            IsPaused = false,
            Role = SiteRole.Primary,
            Restore = null,
            Filling = null,
            Abandoned = resolve.Level < Level19 ? one.Abandoned : AbandonedOf(one, epoch),

            // Nobody knows whether all of the source has arrived.
            Origin = one is { Restore: null, Filling: null } ? one.Origin : null,
        };
        return state.StandbyOf(volume.Id) is { } standby
            ? WithMembers(state, standby, next: null, (_, _) => null, (member, _) => Kept(member))
            : To(state, Kept(volume));
    }

    // Nobody knows where its writes have ended, so the span covers all epochs until now.
    private static IReadOnlyList<RestoreSpan>? AbandonedOf(VolumeRecord volume, ulong epoch)
    {
        if (volume is { Restore: null, Filling: null })
        {
            return volume.Abandoned;
        }

        var span = new RestoreSpan(
            Math.Max(volume.Epoch, epoch), Sequence: long.MaxValue, volume.Restore, volume.Filling);
        return [.. (volume.Abandoned ?? []).Append(span).TakeLast(RestoreSpan.MostKept)];
    }

    private static Change? RefusalIfPaused(VolumeRecord volume) =>
        volume.IsPaused ? Change.Not(CommandStatus.Refused, PauseRules.Paused(volume.Name)) : null;
}
