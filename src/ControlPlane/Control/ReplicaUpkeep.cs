using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>One change of a volume's replicas: one leaves, one is added, or both.</summary>
/// <param name="What">Names it in the title of its job.</param>
/// <param name="Obstacle">Why it may not begin now; null if it may.</param>
internal sealed record UpkeepStep(string What, JobStep Step, string? Obstacle = null);

/// <summary>
/// Lists the changes that bring a volume closer to the replicas that it should have. No I/O.
/// </summary>
internal sealed class ReplicaUpkeep(ClusterState state, VolumeRecord volume, IReadOnlyList<ReplicaView> views)
{
    private const string TooFew = "too few other replicas are in sync";

    /// <summary>
    /// Whether a replica's node or disk has been away for longer than the setting 'rebuild'.
    /// </summary>
    public required Func<ReplicaRecord, bool> IsLost { get; init; }

    /// <summary>Whether a replica has snapshots that no other replica would copy.</summary>
    public required Func<ReplicaRecord, bool> HasUnrecordedSnapshots { get; init; }

    /// <summary>
    /// Whether the volume has been attached to its node for long enough that a replica follows.
    /// </summary>
    public bool IsSettled { get; init; }

    private IEnumerable<ReplicaRecord> Members =>
        volume.Replicas.Where(replica => volume.IsWanted(replica.Id));

    public static bool DiffersFromPolicies(ClusterState state, VolumeRecord volume, bool isSettled) =>
        (volume.Policies.Goal is { } goal && goal.Replicas != volume.WholeGroup.Replicas.Count) ||
        volume.Replicas.Any(replica => DiskChoice.HasWrongClass(state, volume, replica)) ||
        (isSettled && WantsLocal(volume));

    /// <summary>Whether a volume's policy asks for a replica on its attached node, which has none.</summary>
    public static bool WantsLocal(VolumeRecord volume) =>
        volume is { Policies.Local: LocalPolicy.Follow, Attachment.IsTemporary: false, Sharing: null } &&
        !volume.Replicas.Any(volume.IsFollowedBy);

    /// <summary>Whether the policies still ask for a step that has not changed the voters yet.</summary>
    public static bool IsStillWanted(ClusterState state, VolumeRecord volume, JobStep step)
    {
        (ReplicaGoal? goal, int count) = (volume.Policies.Goal, volume.WholeGroup.Replicas.Count);
        return step switch
        {
            { Kind: JobStepKind.RemoveReplica } =>
                goal?.Replicas < count && goal.QuorumAt(count - 1) == step.WriteQuorum,
            { Leaving: null } => goal?.Replicas > count && goal.QuorumAt(count + 1) == step.WriteQuorum,
            _ => DiskChoice.HasWrongClass(state, volume, step.Leaving) ||
                (volume is { Policies.Local: LocalPolicy.Follow, Attachment: { } host } &&
                    host.Node == step.Node),
        };
    }

    /// <summary>The most urgent first.</summary>
    public IEnumerable<UpkeepStep> Steps() => Candidates().Select(
        next => next with { Obstacle = ObstacleOf(next.Step) ?? next.Obstacle });

    private string? ObstacleOf(JobStep step)
    {
        if (WriterNeeds.ShortageOf(volume, replica => ViewOf(replica).IsWell()) is not null)
        {
            return TooFew;
        }

        if (step.IsLeavingLost)
        {
            return volume.IsInDoubt() ? "that replica may have the only correct data" : null;
        }

        return volume.DamageObstacle(step.Leaving);
    }

    private IEnumerable<UpkeepStep> Candidates()
    {
        (ReplicaGoal? goal, int count) = (volume.Policies.Goal, volume.WholeGroup.Replicas.Count);
        if (goal?.Replicas < count && LeastUseful().FirstOrDefault() is { } surplus)
        {
            JobStep step = new(JobStepKind.RemoveReplica, volume.Id)
            {
                Leaving = surplus, WriteQuorum = goal.QuorumAt(count - 1), Remaining = count - 1,
            };
            yield return new($"removal of replica {surplus.Id}", step, Needs(goal.Replicas, surplus));
        }

        JobStep add = new(JobStepKind.AddReplica, volume.Id);
        foreach (ReplicaRecord gone in Members.Where(one => IsLost(one) && !ViewOf(one).IsWell())
            .OrderBy(one => volume.IsExcluded(one.Id)))
        {
            yield return new(
                $"rebuild of replica {gone.Id}", add with { Leaving = gone, IsLeavingLost = true });
        }

        if (goal?.Replicas > count)
        {
            int quorum = goal.QuorumAt(count + 1);
            yield return new("addition of a replica", add with { WriteQuorum = quorum }, Needs(quorum - 1));
        }

        if (IsSettled && WantsLocal(volume) && volume.Attachment!.Node is var host &&
            LeastUseful().FirstOrDefault(one => Placement.KeepsDomains(state, volume, one, host)) is { } far)
        {
            yield return new(
                $"move of replica {far.Id}", add with { Leaving = far, Node = host }, Needs(count - 1, far));
        }

        foreach (ReplicaRecord misplaced in Members.Where(
            one => DiskChoice.HasWrongClass(state, volume, one) && !HasUnrecordedSnapshots(one)))
        {
            yield return new(
                $"move of replica {misplaced.Id}", add with { Leaving = misplaced }, Needs(count));
        }
    }

    private string? Needs(int sound, ReplicaRecord? except = null) =>
        Members.Count(one => one != except && IsSound(one)) >= sound ? null : TooFew;

    private IEnumerable<ReplicaRecord> LeastUseful() => Members
        .Where(replica =>
            !HasUnrecordedSnapshots(replica) && !(volume.IsFollowedBy(replica) && IsSound(replica)))
        .OrderBy(IsSound)
        .ThenBy(replica => state.Node(replica.Node)?.TakesData == true)
        .ThenBy(replica => replica.Node == volume.Attachment?.Node)
        .ThenByDescending(replica => Members.Count(
            other => Placement.DomainOf(state, other.Node) == Placement.DomainOf(state, replica.Node)))
        .ThenByDescending(replica => replica.Id);

    private ReplicaView ViewOf(ReplicaRecord replica) => views.First(view => view.Id == replica.Id);

    private bool IsSound(ReplicaRecord replica) =>
        ViewOf(replica) is { Decides: true } view && view.IsSound();
}
