namespace Ublk.Replication.State;

/// <summary>A writer's proposal to go on with some replicas, without the consent of the others.</summary>
/// <param name="Configuration">Number of the configuration that they have promised to leave.</param>
/// <param name="Survivors">The replicas that go on.</param>
public sealed record Exclusion(ulong Configuration, ReplicaMask Survivors);

/// <summary>What an exclusion that was sent to the log is based on.</summary>
/// <param name="Epoch">The first epoch of the attachment.</param>
public sealed record ProposedExclusion(ulong Epoch, ulong Configuration)
{
    /// <summary>
    /// E3: whether the log may still accept it. So long the survivors must stay as they were checked, and the
    /// writer begins no attempt. New epochs from the log end that.
    /// </summary>
    /// <param name="epoch">The first epoch of the attachment, as far as the writer knows.</param>
    /// <param name="configuration">The number of the configuration, likewise.</param>
    public bool IsOpen(ulong epoch, ulong configuration) => epoch <= Epoch && configuration <= Configuration;
}

/// <summary>
/// Which replicas may go on without the others (docs/internals/replication.md, section 12). The writer and
/// the metadata log both decide by these functions.
/// </summary>
public static class ExclusionRules
{
    /// <summary>
    /// E1: whether some replicas meet every write quorum. Then they have every acknowledged write, and nobody
    /// can acknowledge one without them. In a joint configuration only the old group is known to have all.
    /// </summary>
    /// <param name="survivors">The replicas; those outside the old group do not count.</param>
    public static bool AreEnough(VolumeConfiguration configuration, ReplicaMask survivors) =>
        configuration.Group.HasRecoveryQuorum(survivors);

    /// <summary>The group that some members of a larger one form while the others are away.</summary>
    public static ReplicaGroup PartOf(ReplicaGroup whole, ReplicaMask present)
    {
        ReplicaMask members = whole.Members & present;
        return new ReplicaGroup(members, whole.Rule.Among(members.Count));
    }

    /// <summary>E4: the log's decision, which lets at most one group of survivors go on.</summary>
    /// <param name="isOfHolder">Whether no epochs were given out after those of the proposer.</param>
    /// <returns>The next configuration; null if the proposal is refused.</returns>
    public static VolumeConfiguration? Decide(
        VolumeConfiguration current, Exclusion exclusion, bool isOfHolder)
    {
        bool isCurrent = isOfHolder && exclusion.Configuration == current.Number;
        return isCurrent && AreEnough(current, exclusion.Survivors)
            ? new VolumeConfiguration(current.Number + 1, PartOf(current.Group, exclusion.Survivors)) : null;
    }
}
