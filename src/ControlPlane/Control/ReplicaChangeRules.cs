using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>Decides whether an operator's change of a volume's replicas may begin. No I/O.</summary>
internal static class ReplicaChangeRules
{
    /// <summary>Why it may not; null if it may.</summary>
    public static string? ObstacleOf(
        VolumeRecord volume, JobStep step, IEnumerable<JobRecord> jobs, bool acceptsDamage = false)
    {
        // The removal of an unfinished replica is the way to end a job that waits for it.
        if (step.Leaving is { } learner && !volume.IsWanted(learner.Id))
        {
            return step.Kind == JobStepKind.RemoveReplica ? null
                : $"replica {learner.Id} does not vote yet; to give it up: " +
                    $"qublk volume remove-replica {volume.Name} {learner.Id}";
        }

        if (jobs.FirstOrDefault(job => Conflicts(job, step, volume)) is { } rival)
        {
            return $"job {rival.Id} ({rival.Title}) is changing the number of replicas; wait for its end: " +
                $"qublk job {rival.Id}";
        }

        if (step is { IsLeavingLost: true, Leaving.Id: var lost } && !acceptsDamage &&
            volume.HidesDamageWithout(lost))
        {
            return $"volume {volume.Name} has damage, and only replica {lost} may have the correct data. " +
                "Bring it back; if it is lost for good, add --accept-damage and check the volume's contents";
        }

        return step.IsLeavingLost ? null : volume.DamageObstacle(step.Leaving);
    }

    // An operator may be doing by hand what the cluster has just begun, and the two would add up.
    private static bool Conflicts(JobRecord job, JobStep step, VolumeRecord volume) =>
        job.IsUnasked && ChangesNumber(step) && job.Steps.Any(own =>
            own.Volume == step.Volume && own.Kind == step.Kind && ChangesNumber(own) &&
            (volume.IsChanging || !HasTakenEffect(own, volume)));

    // A job outlasts its change by a moment, in which 'volume set --wait' has returned already.
    private static bool HasTakenEffect(JobStep step, VolumeRecord volume) => step.Leaving is { } leaving
        ? !volume.IsWanted(leaving.Id)
        : volume.Replicas.Any(one => one.Incarnation == step.Incarnation && volume.IsWanted(one.Id));

    private static bool ChangesNumber(JobStep step) =>
        step is { Kind: JobStepKind.RemoveReplica } or { Kind: JobStepKind.AddReplica, Leaving: null };
}
