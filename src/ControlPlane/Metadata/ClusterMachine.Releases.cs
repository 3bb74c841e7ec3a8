namespace Ublk.ControlPlane.Metadata;

/// <content>The failover that leaves the choice of the next node to a scheduler.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, ReleaseVolume release)
    {
        if (Find(state, release.Volume, out VolumeRecord volume) is { } missing)
        {
            return missing;
        }

        if (release.NowMs < 0 || release.NowMs > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())
        {
            return Change.Not(CommandStatus.Invalid, "invalid time of a release");
        }

        if (volume is not { Failover: FailoverPolicy.Release, Attachment: { } attachment } ||
            attachment.Epoch != release.Epoch)
        {
            return Change.Not(CommandStatus.Conflict, $"volume {volume.Name} has changed meanwhile");
        }

        return FailoverRules.ProblemOf(volume, release.NowMs) is { } held
            ? Change.Not(CommandStatus.Refused, held)
            : To(state, volume with
            {
                Attachment = null, Sharing = null,
                Failovers = FailoverRules.After(volume.Failovers, release.NowMs),
                Released = new ReleaseRecord(attachment.Node, release.NowMs),
            });
    }
}
