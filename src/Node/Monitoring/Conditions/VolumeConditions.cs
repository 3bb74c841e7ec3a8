using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using QuorumRule = Ublk.Replication.State.QuorumRule;

namespace Ublk.Node.Monitoring.Conditions;

/// <summary>The troubles of a volume that its writer sees. Only one node has it, so one tells.</summary>
internal static class VolumeConditions
{
    /// <param name="volume">A volume that is attached to this node.</param>
    /// <param name="writer">Its writer's report; null while there is none.</param>
    public static IEnumerable<ConditionObservation> Of(
        ClusterState state, VolumeRecord volume, AttachmentReport? writer)
    {
        bool isServing = writer?.Stage == PrimaryStage.Serving;
        ReplicaRecord[] needed = [.. volume.Replicas.Where(one => IsNeeded(volume, one.Id))];
        PlaceReport? PlaceOf(uint replica) => writer?.Places.FirstOrDefault(
            place => needed.Any(one => one.Id == replica && one.Place == place.Place));
        string Label(ReplicaRecord replica) =>
            $"replica {replica.Id} of volume {volume.Name} on node " +
            (state.Node(replica.Node)?.Name ?? $"{replica.Node}");

        foreach (ReplicaRecord replica in needed)
        {
            var condition = new Condition(EventKinds.ReplicaOutOfSync, volume.Name, replica.Id);
            if (volume.IsExcluded(replica.Id))
            {
                yield return new ConditionObservation(
                    condition, true, $"{Label(replica)} is out of sync (excluded); {Advice(volume)}");
            }
            else if (!isServing || PlaceOf(replica.Id) is not { } place)
            {
                yield return new ConditionObservation(condition, null);
            }
            else if (place.Stage == ReplicaStage.InSync)
            {
                yield return new ConditionObservation(condition, false, $"{Label(replica)} is in sync again");
            }
            else
            {
                yield return new ConditionObservation(condition, true,
                    $"{Label(replica)} is out of sync ({place.Problem ?? ValueWords.Of(place.Stage)}); " +
                    Advice(volume));
            }
        }

        yield return Quorum(volume, writer, PlaceOf);
    }

    /// <summary>A replica's number is never reused, so one that is gone ends its trouble.</summary>
    public static IEnumerable<ConditionObservation> OfReplaced(
        ClusterState state, IEnumerable<Condition> open) => open
        .Where(condition => condition.Replica > 0 && state.Volume(condition.Subject) is { } volume &&
            !IsNeeded(volume, condition.Replica))
        .Select(condition => new ConditionObservation(condition, false,
            $"replica {condition.Replica} of volume {condition.Subject} is no longer needed: it was " +
            "replaced or removed"));

    /// <summary>Whether a replica votes, or is expected back.</summary>
    public static bool IsNeeded(VolumeRecord volume, uint replica) =>
        volume.Configuration.HasVoter(replica) || volume.IsExcluded(replica);

    public static string Advice(VolumeRecord volume) => $"see 'qublk volume explain {volume.Name}'";

    private static ConditionObservation Quorum(
        VolumeRecord volume, AttachmentReport? writer, Func<uint, PlaceReport?> placeOf)
    {
        var condition = new Condition(EventKinds.QuorumLost, volume.Name);
        // Each turn of a shared volume connects anew, so two looks may both find a writer that just began.
        if (writer is not { Places.Count: > 0, Stage: PrimaryStage.Serving or PrimaryStage.Claiming } ||
            (volume.Sharing is not null && writer.Stage == PrimaryStage.Claiming &&
                writer.Places.All(place => place.Problem is null)))
        {
            return new ConditionObservation(condition, null);
        }

        // A writer that has not begun needs answers from enough replicas to find every acknowledged write.
        bool isServing = writer.Stage == PrimaryStage.Serving;
        foreach (GroupRecord group in
            new[] { volume.Configuration.Group, volume.Configuration.Next }.OfType<GroupRecord>())
        {
            int count = group.Replicas.Count;
            int needed = isServing ? group.WriteQuorum : QuorumRule.PromiseOf(count, group.WriteQuorum);
            int usable = group.Replicas.Select(placeOf).Count(place => isServing
                ? place is { Stage: ReplicaStage.InSync } or
                    { Stage: ReplicaStage.Resyncing, CountsWhereWhole: true }
                : place is { Stage: not ReplicaStage.Closed });
            if (usable < needed)
            {
                QuorumLossPolicy policy = writer.OnQuorumLoss ?? volume.OnQuorumLoss;
                string writes = isServing && policy == QuorumLossPolicy.Error ? "fail" : "wait";
                return new ConditionObservation(condition, true,
                    $"volume {volume.Name} has lost its quorum: it needs {needed} of its {count} replicas " +
                    $"and has {usable}, so writes {writes}; {Advice(volume)}");
            }
        }

        return new ConditionObservation(
            condition, isServing ? false : null, $"volume {volume.Name} has its quorum again");
    }
}
