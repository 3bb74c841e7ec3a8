namespace Ublk.Replication.State;

/// <summary>
/// How many of a volume's replicas must agree. Any set of <see cref="WriteQuorum"/> replicas and any set
/// of <see cref="RecoveryQuorum"/> replicas share at least one, which is why no acknowledged write can be
/// missed by a recovery.
/// </summary>
public readonly record struct QuorumRule
{
    /// <summary>Most replicas of one volume.</summary>
    public const int MaxReplicas = 7;

    /// <summary>Creates a rule.</summary>
    /// <param name="replicas">N, 1 to 7.</param>
    /// <param name="writeQuorum">W, 1 to N.</param>
    /// <exception cref="ArgumentOutOfRangeException">Outside these ranges.</exception>
    public QuorumRule(int replicas, int writeQuorum)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(replicas, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(replicas, MaxReplicas);
        ArgumentOutOfRangeException.ThrowIfLessThan(writeQuorum, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(writeQuorum, replicas);
        Replicas = replicas;
        WriteQuorum = writeQuorum;
    }

    /// <summary>N: replicas of the volume.</summary>
    public int Replicas { get; }

    /// <summary>W: replicas that must have applied a write before it is acknowledged.</summary>
    public int WriteQuorum { get; }

    /// <summary>R = N − W + 1: replicas whose claims a recovery needs.</summary>
    public int RecoveryQuorum => RecoveryOf(Replicas, WriteQuorum);

    /// <summary>
    /// Promises that a new primary needs before it changes any data: max(R, W), so that two candidates cannot
    /// both get them if W is a majority.
    /// </summary>
    public int PromiseQuorum => PromiseOf(Replicas, WriteQuorum);

    /// <summary>The rule for the replicas that go on while the others are excluded.</summary>
    /// <param name="present">How many they are, at least 1.</param>
    public QuorumRule Among(int present) => new(present, Math.Min(WriteQuorum, present));

    /// <summary>The usual rule: a majority, N/2 + 1.</summary>
    /// <param name="replicas">N, 1 to 7.</param>
    public static QuorumRule Majority(int replicas) => new(replicas, MajorityOf(replicas));

    /// <summary>More than half of any number of members, such as the voters of the metadata.</summary>
    public static int MajorityOf(int members) => members / 2 + 1;

    /// <summary>The <see cref="RecoveryQuorum"/> for counts from a report, which may make no rule.</summary>
    public static int RecoveryOf(int replicas, int writeQuorum) => replicas - writeQuorum + 1;

    /// <summary>The <see cref="PromiseQuorum"/> for such counts.</summary>
    public static int PromiseOf(int replicas, int writeQuorum) =>
        Math.Max(RecoveryOf(replicas, writeQuorum), writeQuorum);
}
