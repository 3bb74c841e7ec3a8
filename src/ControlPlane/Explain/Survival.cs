using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Explain;

/// <summary>What keeps a volume from going on without its absent replicas.</summary>
internal enum Blocker
{
    None,
    /// <summary>Fewer than R replicas answer: they may lack acknowledged writes.</summary>
    TooFew,
    /// <summary>Enough answer, but some miss regions, had a power cut or have failed.</summary>
    NotWhole,
    /// <summary>Its setting forbids it.</summary>
    Never,
    /// <summary>See <see cref="VolumeRecord.IsLatched"/>.</summary>
    Latched,
    /// <summary>The metadata cannot record it.</summary>
    NoMajority,
}

/// <summary>Foresees whether a volume's writer can exclude the replicas that are away.</summary>
/// <param name="Blocker">The first obstacle, by the order of the enumeration.</param>
/// <param name="Left">The replicas of the old group that answer.</param>
internal sealed record Survival(Blocker Blocker, IReadOnlyList<ReplicaStanding> Left)
{
    public bool GoesOn => Blocker == Blocker.None;

    /// <summary>Foresees it.</summary>
    /// <param name="lost">A replica that is lost too, with its node; null for none.</param>
    public static Survival Of(VolumeSituation s, ReplicaStanding? lost = null)
    {
        GroupStanding group = s.Groups[0];
        ReplicaStanding[] left = [.. group.Members.Where(one => one != lost && one.CanAnswer)];
        return new Survival(BlockerOf(s, group, left, lost), left);
    }

    private static Blocker BlockerOf(
        VolumeSituation s, GroupStanding group, ReplicaStanding[] left, ReplicaStanding? lost)
    {
        if (left.Length < group.RecoveryQuorum)
        {
            return Blocker.TooFew;
        }

        if (left.Count(one => IsWhole(s, one)) < group.RecoveryQuorum)
        {
            return Blocker.NotWhole;
        }

        if (s.Facts.Record.Degrade == DegradePolicy.Never)
        {
            return Blocker.Never;
        }

        if (s.Facts.Record.IsLatched)
        {
            return Blocker.Latched;
        }

        if (!s.IsCurrent || (lost is not null && !HasMajorityWithout(s, lost.Node)))
        {
            return Blocker.NoMajority;
        }

        return Blocker.None;
    }

    /// <summary>Whether a replica has all that it has acknowledged, and misses no region.</summary>
    public static bool IsWhole(VolumeSituation s, ReplicaStanding replica) =>
        s.Phase == VolumePhase.Serving ? replica.IsInSync
        : replica is { IsVoided: false, Fault: ReplicaFault.None, View.MissingRegions: null or 0 };

    private static bool HasMajorityWithout(VolumeSituation s, string node) => BrokenLinks.LeaveMajority(
        [.. s.Voters.Where(voter => voter.Votes() && voter.Name != node)], s.Voters.Count);
}
