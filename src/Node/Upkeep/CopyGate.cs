using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Upkeep;

/// <summary>
/// The only way by which a job takes a replica's vote or files. It judges the state of this round, and the
/// node that has the files judges once more before it deletes them.
/// </summary>
internal static class CopyGate
{
    /// <summary>Begins to change the voters of a volume whose configuration is settled.</summary>
    public static Decision ChangeGroup(Goal goal, GroupRecord wanted, JobStep step)
    {
        if (goal.NeedWriter() is { } unserved)
        {
            return unserved;
        }

        Configure? command = null;
        string? why = DamageObstacle(goal, step) ?? GroupChange.Next(goal.Volume, _ => wanted, out command);
        if (why is not null)
        {
            return new End(why, ExitCode.Busy);
        }

        if (goal.Observed.ProblemOfQuorum(goal.Volume, command!.Next) is { } shortage)
        {
            return new Wait(shortage, Goal.ShortLimitMs);
        }

        return KeepsCopies(goal, wanted) ??
            goal.Execute(ActionKind.ChangeGroup, "adding the new quorum group", command);
    }

    /// <summary>The volume's newest configuration is in force, and is not joint.</summary>
    public static Decision? NeedSettled(Goal goal)
    {
        (VolumeRecord volume, ConfigurationRecord now) = (goal.Volume, goal.Volume.Configuration);
        if (!volume.IsChanging)
        {
            return null;
        }

        if (goal.NeedWriter() is { } unserved)
        {
            return unserved;
        }

        if (now.Next is not { } next || !goal.Observed.IsSettled(volume))
        {
            return goal.UnchangedMs(GoalTimer.Configuration, now.Number) < Goal.GoneMs || goal.IsResyncing()
                ? new Progress("bringing the new configuration into force")
                : new Wait(
                    "the change of its replicas does not come into force, and cancelling will not undo it; " +
                    goal.SeeExplain,
                    goal.Round.Options.PatienceMs);
        }

        // Both groups have every write now, so the old one stays if the new one has lost a replica since.
        Decision? objection = volume.Wanted is null ? KeepsCopies(goal, next) : null;
        bool goesBack = goal.HasHeld(GoalTimer.Objection, objection is Wait, 2 * Goal.GoneMs);
        var command = new Configure(
            volume.Name, volume.Version,
            now with { Number = now.Number + 1, Group = goesBack ? now.Group : next, Next = null });
        return goesBack
            ? goal.Execute(ActionKind.ReturnToOldGroup, "returning to the old quorum group", command)
            : objection ?? goal.Execute(ActionKind.ChangeGroup, "removing the old quorum group", command);
    }

    public static string? DamageObstacle(Goal goal, JobStep step) =>
        step.IsLeavingLost ? null : goal.Volume.WithFindingOf(goal.Writer).DamageObstacle(step.Leaving);

    /// <summary>Removes a replica that does not vote. Its result says whether the files stay.</summary>
    public static Decision DropLearner(Goal goal, ReplicaRecord learner)
    {
        var drop = new DropReplica(goal.Volume.Name, goal.Volume.Version, learner.Id);
        return goal.Attempt(
            new Act(ActionKind.DropReplica, $"removing replica {learner.Id}", async (operations, end) =>
            await operations.Cluster.TryExecuteAsync(drop, goal.Volume, end)
                ? await RemoveFilesAsync(operations.Cluster, goal, learner, RemovalCause.Leftover, false)
                : ""));
    }

    /// <summary>The node of a replica that has left was asked to delete its files.</summary>
    /// <param name="remark">What to add to the step's result; empty if the files are gone.</param>
    public static Decision? NeedFilesRemoved(
        Goal goal, JobStep step, ReplicaRecord? successor, out string remark)
    {
        GroupRecord group = goal.Volume.Configuration.Group;
        bool isReplaced = step.Kind == JobStepKind.RemoveReplica
            ? goal.Observed.SoundIn(goal.Volume, group) >= group.WriteQuorum
            : successor is not null && goal.Observed.ViewOf(goal.Volume, successor).IsSound();
        RemovalCause cause = isReplaced ? RemovalCause.Retired : RemovalCause.Leftover;
        return goal.Ask(
            ActionKind.RemoveFiles, $"removing the files of replica {step.Leaving!.Id}",
            (cluster, _) => RemoveFilesAsync(cluster, goal, step.Leaving, cause, step.DropsSnapshots),
            out remark);
    }

    private static Decision? KeepsCopies(Goal goal, GroupRecord after)
    {
        // Damage may be found, and a lost replica may return, between the two steps of a change.
        ReplicaRecord? leaving = goal.Volume.Replicas.FirstOrDefault(
            one => goal.Volume.IsWanted(one.Id) && !after.Replicas.Contains(one.Id));
        bool isRebuild = goal.Steps.Any(one => one.Step.IsLeavingLost && one.Step.Leaving?.Id == leaving?.Id);

        // A successor inherits the blocks that fail their checksums, and the old files stay while it has any.
        bool isInherited = goal.Volume.HasChecksums && leaving is not null &&
            goal.Observed.ViewOf(goal.Volume, leaving).Damage is not null;
        bool isNew = !isInherited && goal.Steps.Any(one => one.Memory.First?.ImageDamage().Any() == false);
        if (leaving is not null && (!isRebuild || goal.IsOpen(leaving)) &&
            goal.Volume.WithFindingOf(goal.Writer).DamageObstacle(leaving, isNew) is { } damage)
        {
            return new Wait(damage, Goal.ShortLimitMs, ExitCode.Busy);
        }

        // The replica that leaves may only be restarting, so its absence excuses nothing.
        bool mayReturn = !isRebuild && leaving is not null &&
            goal.Observed.StatusOf(goal.Volume, leaving) is not { MissingRegions: > 0 } &&
            goal.Observed.ViewOf(goal.Volume, leaving) is { Damage: null } view && !view.IsSound();
        int now = goal.Observed.SoundIn(goal.Volume, goal.Volume.WholeGroup) + (mayReturn ? 1 : 0);
        int then = goal.Observed.SoundIn(goal.Volume, after);
        bool lacksSuccessor = !isRebuild && leaving is not null &&
            after.Replicas.Except(goal.Volume.WholeGroup.Replicas)
                .Any(fresh => !goal.Observed.ReplicasOf(goal.Volume).First(one => one.Id == fresh).IsWhole());
        if (then >= Math.Min(now, after.Replicas.Count) && !lacksSuccessor)
        {
            return null;
        }

        return goal.IsResyncing() ? new Progress("the replicas that are to stay are resyncing") : new Wait(
            $"volume {goal.Volume.Name} would be left with {Phrase.Count(then, "sound replica")}; " +
            "bring the others back or remove them first", Goal.ShortLimitMs, ExitCode.Busy);
    }

    private static async Task<string> RemoveFilesAsync(
        ClusterAccess cluster, Goal goal, ReplicaRecord replica, RemovalCause cause, bool dropsSnapshots)
    {
        var request = new PeerRemovalRequest(goal.Volume.Id, replica.Id, cause)
        {
            Incarnation = replica.Incarnation, DropsSnapshots = dropsSnapshots,
        };
        string? reason;
        try
        {
            reason = goal.Observed.ReportOf(replica.Node) is null ? "that node does not answer"
                : await cluster.RemoveFilesAsync(replica.Node, request, CancellationToken.None);
        }
        catch (CommandException failure)
        {
            reason = failure.Message;
        }

        return reason is null ? "" : $"; the files of replica {replica.Id} stay on node " +
            $"{goal.State.Node(replica.Node)?.Name} as an orphan, because {reason}";
    }
}
