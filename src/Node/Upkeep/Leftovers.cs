using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Replication.Primary;

namespace Ublk.Node.Upkeep;

/// <summary>Removes the learners and temporary attachments that ended work has left on a volume.</summary>
/// <param name="leads">False on a former leader, which removes only what its own jobs have left.</param>
internal sealed class Leftovers(Goal goal, bool leads)
{
    /// <summary>Longer than a command needs between two of its steps.</summary>
    public const long AbandonedMs = 10_000;

    private const string Detaching = "ending a temporary attachment";

    private readonly VolumeRecord _volume = goal.Volume;

    /// <param name="isNeeded">Whether a step without an outcome names a replica.</param>
    public Decision? DropLearner(Func<ReplicaRecord, bool> isNeeded, Func<ReplicaRecord, bool> isLost)
    {
        foreach (ReplicaRecord learner in _volume.Replicas.Where(one => !_volume.IsWanted(one.Id)))
        {
            if (isNeeded(learner))
            {
                goal.Memory.Learner = learner.Id;
                continue;
            }

            // Recovered metadata may have forgotten that a learner got a vote. Only its files can tell.
            bool mayGo = goal.Memory.Learner == learner.Id || isLost(learner) ||
                (leads && goal.Observed.ReportOf(learner.Node) is not null);
            if (mayGo && !_volume.IsChanging && !goal.Observed.LagOf(_volume).IsAheadOfMetadata)
            {
                return CopyGate.DropLearner(goal, learner);
            }
        }

        return null;
    }

    public Decision? EndWriter()
    {
        bool isDead = goal.Writer is null or { Stage: PrimaryStage.Ended };
        bool isHeld = goal.Steps.Count > 0 || goal.Observed.HoldersOf(_volume).Any();
        long forMs = goal.UnchangedMs(GoalTimer.TemporaryWriter, (_volume.Attachment?.Epoch, isDead, isHeld));
        if (_volume.Attachment is not { IsTemporary: true } attachment || !(leads || goal.Memory.HadWriter))
        {
            return null;
        }

        // A holder's report may be late, so only what a job has used ends at once.
        bool isUnused = !isHeld && (goal.Memory.HadWriter || forMs >= AbandonedMs);
        if (isDead)
        {
            // An import cannot go on with another writer.
            long limitMs =
                _volume is { Filling: not null, Restore: null } ? goal.Round.Options.PatienceMs : Goal.GoneMs;
            var detach = new DetachVolume(_volume.Name, attachment.Epoch);
            return isUnused || forMs >= limitMs ? goal.Execute(ActionKind.Detach, Detaching, detach) : null;
        }

        // A writer that has restored the volume confirms no cut, so the other holders need a new one.
        bool isSpent = _volume.Unavailability is null && goal.Writer!.FilledBytes > 0 &&
            goal.Steps.All(one => one.Step.Kind != JobStepKind.Restore);
        return !isUnused && !isSpent ? null : goal.Act(ActionKind.Detach, Detaching, (operations, ended) =>
            operations.Cluster.ReleaseAsync(_volume.Name, ended));
    }
}
