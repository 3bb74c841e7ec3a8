using Ublk.Replication.State;

namespace Ublk.ControlPlane.Explain;

/// <summary>A quorum group of replicas, with counts of its members by state.</summary>
internal sealed class GroupStanding(ReplicaStanding[] members, int writeQuorum)
{
    public IReadOnlyList<ReplicaStanding> Members => members;

    /// <summary>N: the number of members.</summary>
    public int Replicas => Members.Count;

    /// <summary>W: needed to acknowledge.</summary>
    public int WriteQuorum => writeQuorum;

    /// <summary>R = N + 1 - W: together they have every acknowledged write.</summary>
    public int RecoveryQuorum => QuorumRule.RecoveryOf(Replicas, WriteQuorum);

    /// <summary>max(R, W): needed to attach.</summary>
    public int PromiseQuorum => QuorumRule.PromiseOf(Replicas, WriteQuorum);

    public int InSync => Members.Count(replica => replica.IsInSync);

    /// <summary>Members that can serve I/O.</summary>
    public int Serving => Members.Count(replica => replica.Serves);

    public int Answering => Members.Count(replica => replica.CanAnswer);

    /// <summary>Members that answer and still know what they had acknowledged.</summary>
    public int Sound => Members.Count(replica => replica is { CanAnswer: true, IsVoided: false });

    public int Voided => Members.Count(replica => replica is { CanAnswer: true, IsVoided: true });

    /// <summary>Replicas in sync beyond W; negative if fewer than W are in sync.</summary>
    public int Spare => InSync - WriteQuorum;

    /// <summary>Counts the other members that are in sync and undamaged.</summary>
    public int SoundWithout(ReplicaStanding replica) => Members.Count(
        other => other != replica && other is { IsInSync: true, IsDamaged: false });
}
