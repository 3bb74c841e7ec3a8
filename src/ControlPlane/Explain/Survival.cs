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

    /// <summary>Foresees it. <see cref="Absence"/> gives the arguments.</summary>
    /// <param name="stays">Whether a replica is not lost as well.</param>
    /// <param name="keepsMajority">Whether the metadata would; asked only if all else holds.</param>
    public static Survival Of(
        VolumeQuorum volume, Func<ReplicaStanding, bool> stays, Func<bool> keepsMajority)
    {
        ReplicaStanding[] left = [.. volume.Groups[0].Members.Where(one => one.CanAnswer && stays(one))];
        return new Survival(BlockerOf(volume, left, keepsMajority), left);
    }

    /// <summary>Whether a replica has all that it has acknowledged, and misses no region.</summary>
    public static bool IsWhole(VolumeQuorum volume, ReplicaStanding replica) =>
        volume.IsServed ? replica.IsInSync
        : replica is { IsVoided: false, Fault: ReplicaFault.None, View.MissingRegions: null or 0 };

    private static Blocker BlockerOf(VolumeQuorum volume, ReplicaStanding[] left, Func<bool> keepsMajority)
    {
        int needed = volume.Groups[0].RecoveryQuorum;
        if (left.Length < needed)
        {
            return Blocker.TooFew;
        }

        if (left.Count(one => IsWhole(volume, one)) < needed)
        {
            return Blocker.NotWhole;
        }

        if (volume.Degrade == DegradePolicy.Never)
        {
            return Blocker.Never;
        }

        if (volume.IsLatched)
        {
            return Blocker.Latched;
        }

        return volume.HasLeader && keepsMajority() ? Blocker.None : Blocker.NoMajority;
    }
}
