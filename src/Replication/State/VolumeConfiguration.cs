namespace Ublk.Replication.State;

/// <summary>One set of replicas and their quorum rule.</summary>
/// <param name="Rule">N and W; N is the number of members.</param>
public readonly record struct ReplicaGroup(ReplicaMask Members, QuorumRule Rule)
{
    /// <summary>Whether W of the group are in a set.</summary>
    /// <param name="replicas">The set; replicas outside the group do not count.</param>
    public bool HasWriteQuorum(ReplicaMask replicas) => (replicas & Members).Count >= Rule.WriteQuorum;

    /// <summary>Whether R of the group are in a set.</summary>
    public bool HasRecoveryQuorum(ReplicaMask replicas) => (replicas & Members).Count >= Rule.RecoveryQuorum;

    /// <summary>Whether max(R, W) of the group are in a set.</summary>
    public bool HasPromiseQuorum(ReplicaMask replicas) => (replicas & Members).Count >= Rule.PromiseQuorum;
}

/// <summary>
/// The voting replicas of a volume: one group, or two during a change of membership, which must both agree to
/// everything (docs/internals/replication.md, rule 18). Its number orders configurations; replicas store it.
/// </summary>
public sealed class VolumeConfiguration
{
    /// <summary>Creates a configuration of one group.</summary>
    /// <param name="number">Its number, above that of the one before.</param>
    public VolumeConfiguration(ulong number, ReplicaGroup group)
        : this(number, group, next: null)
    {
    }

    /// <summary>Creates a joint configuration.</summary>
    /// <param name="number">Its number, above that of the one before.</param>
    /// <param name="next">The new group; null for a configuration of one group.</param>
    public VolumeConfiguration(ulong number, ReplicaGroup group, ReplicaGroup? next)
    {
        ThrowUnlessComplete(group);
        if (next is { } other)
        {
            ThrowUnlessComplete(other);
        }

        Number = number;
        Group = group;
        Next = next;
    }

    /// <summary>Its number.</summary>
    public ulong Number { get; }

    /// <summary>The group, in a joint configuration the old one.</summary>
    public ReplicaGroup Group { get; }

    /// <summary>The new group of a joint configuration.</summary>
    public ReplicaGroup? Next { get; }

    /// <summary>All voting replicas.</summary>
    public ReplicaMask Members => Next is { } next ? Group.Members | next.Members : Group.Members;

    /// <summary>Whether a set is enough to acknowledge, to grant a lease, to be durable on.</summary>
    public bool HasWriteQuorum(ReplicaMask replicas) =>
        Group.HasWriteQuorum(replicas) && (Next is not { } next || next.HasWriteQuorum(replicas));

    /// <summary>Whether a set overlaps every possible write quorum.</summary>
    public bool HasRecoveryQuorum(ReplicaMask replicas) =>
        Group.HasRecoveryQuorum(replicas) && (Next is not { } next || next.HasRecoveryQuorum(replicas));

    /// <summary>Whether a set is enough for a candidate to start changing data.</summary>
    public bool HasPromiseQuorum(ReplicaMask replicas) =>
        Group.HasPromiseQuorum(replicas) && (Next is not { } next || next.HasPromiseQuorum(replicas));

    /// <summary>
    /// The highest value that a write quorum has reached: every one of them holds it or a higher one.
    /// </summary>
    /// <param name="values">One for each place.</param>
    /// <returns>The value; the minimum value if the eligible replicas are not a write quorum.</returns>
    public long HighestHeld(ReadOnlySpan<long> values, ReplicaMask eligible)
    {
        // Go from the highest value down, until its holders are a quorum. With at most fourteen values,
        // searching for the next lower one is cheaper than sorting.
        ReplicaMask holders = default;
        ReplicaMask left = eligible & Members;
        while (!left.IsEmpty)
        {
            int best = -1;
            for (int place = 0; place < values.Length; place++)
            {
                if (left.Has(place) && (best < 0 || values[place] > values[best]))
                {
                    best = place;
                }
            }

            holders = holders.With(best);
            left = left.Without(best);
            if (HasWriteQuorum(holders))
            {
                return values[best];
            }
        }

        return long.MinValue;
    }

    private static void ThrowUnlessComplete(ReplicaGroup group)
    {
        if (group.Members.Count != group.Rule.Replicas)
        {
            throw new ArgumentException(
                $"a group of {group.Members.Count} has a rule for {group.Rule.Replicas}", nameof(group));
        }
    }
}
