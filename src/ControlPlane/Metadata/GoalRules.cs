using Ublk.Common;
using Ublk.Replication.State;

namespace Ublk.ControlPlane.Metadata;

/// <summary>What a volume's wanted number of replicas may be.</summary>
internal static class GoalRules
{
    /// <summary>The nodes that take replicas now, or will again.</summary>
    public static int NodesOf(ClusterState state) => state.Nodes.Count(node => node.IsMember && Lasts(node));

    /// <summary>Whether a member takes replicas now, or will again.</summary>
    public static bool Lasts(NodeRecord node) =>
        node is { IsWitness: false, HasDisk: true, Standing: NodeStanding.Active or NodeStanding.Cordoned };

    /// <summary>The replicas of a new volume whose owner names no number.</summary>
    public static int UsualAmong(int nodes) => Math.Clamp(nodes, 1, ClusterRules.UsualReplicas);

    /// <exception cref="CommandException">The cluster could never reach it.</exception>
    public static ReplicaGoal Checked(ReplicaGoal goal, ClusterState state)
    {
        if (ClusterRules.ProblemOfQuorum(goal.Replicas, goal.WriteQuorum) is { } problem)
        {
            throw new CommandException(ExitCode.Usage, problem);
        }

        if (goal.Replicas <= NodesOf(state))
        {
            return goal;
        }

        throw new CommandException(ExitCode.Failure,
            $"nothing was changed: {goal.Replicas} replicas need as many nodes, and the cluster has " +
            $"{NodesOf(state)} for them",
            "ask for fewer, or add a node")
        {
            Reason = Reasons.TooFewNodes,
        };
    }

    /// <summary>
    /// The fewest replicas that a new volume may begin with: as few as it would go on with.
    /// </summary>
    public static int LeastOf(ReplicaGoal goal, DegradePolicy degrade) => degrade == DegradePolicy.Auto
        ? Math.Min(goal.WriteQuorum, QuorumRule.RecoveryOf(goal.Replicas, goal.WriteQuorum))
        : goal.WriteQuorum;

    /// <summary>
    /// The replicas that a new volume needs to begin with. With the usual number, it does not wait for nodes
    /// that are cordoned or in maintenance; the cluster adds their replicas later.
    /// </summary>
    /// <param name="activeNodes">The nodes that take replicas now.</param>
    /// <param name="isChosen">Whether its owner has named the number.</param>
    public static int FirstOf(
        ReplicaGoal goal, DegradePolicy degrade, int activeNodes, bool isChosen, bool allowsDegraded)
    {
        if (allowsDegraded)
        {
            return LeastOf(goal, degrade);
        }

        return isChosen ? goal.Replicas
            : Math.Min(goal.Replicas, Math.Max(activeNodes, LeastOf(goal, degrade)));
    }

    /// <summary>
    /// The goal after a change of the number or the quorum; null if the volume has no number.
    /// </summary>
    /// <exception cref="CommandException">The cluster could never reach it.</exception>
    public static ReplicaGoal? After(ClusterState state, VolumeRecord volume, int? replicas, int? writeQuorum)
    {
        if ((replicas ?? volume.Policies.Goal?.Replicas) is not { } count)
        {
            return null;
        }

        ReplicaGoal before =
            volume.Policies.Goal ?? new(volume.WholeGroup.Replicas.Count, volume.WholeGroup.WriteQuorum);
        ReplicaGoal after =
            before with { Replicas = count, WriteQuorum = writeQuorum ?? before.QuorumAt(count) };
        return count > before.Replicas ? Checked(after, state) : after;
    }
}
