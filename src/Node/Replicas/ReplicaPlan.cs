using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots;
using Ublk.Node.Upkeep;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Replicas;

/// <summary>
/// Adds, removes or replaces a replica. The metadata tells how far that has come, so any leader can continue
/// it. No I/O.
/// </summary>
internal sealed class ReplicaPlan(Goal goal, DueStep due)
{
    private const int MostTargets = 3;
    private const long StartLimitMs = 60_000;

    private readonly JobStep _step = due.Step;
    private readonly VolumeRecord _volume = goal.Volume;
    private readonly ReplicaRecord? _fresh = due.Step.FreshIn(goal.Volume);

    private bool IsCommanded => due.Job.Kind is JobKind.ReplicaChange or JobKind.ReplicaReplacement;

    private GroupRecord Group => _volume.WholeGroup;

    public Decision Next()
    {
        if (CopyGate.NeedSettled(goal) is { } changing)
        {
            return TakingSlot(changing);
        }

        if (_fresh is not null && _volume.IsWanted(_fresh.Id))
        {
            return _step.Leaving is null
                ? NeedSnapshots() ?? new End($"replica {_fresh.Id} now counts toward the quorum")
                : Retire(successor: _fresh);
        }

        if (_step.Leaving is { } leaving && !_volume.IsWanted(leaving.Id))
        {
            return Retire(successor: null);
        }

        // Until its successor's job drops it, a replaced replica looks like one that does not vote yet.
        if (_fresh is not null && goal.Steps.FirstOrDefault(other => other.Step.Leaving?.Id == _fresh.Id &&
            _volume.IsWanted(other.Step.FreshIn(_volume)?.Id ?? 0)) is { } later)
        {
            return new End($"replica {_fresh.Id} was added, and job {later.Job.Id} has replaced it since");
        }

        if (goal.HasDone(ActionKind.ReturnToOldGroup))
        {
            return new End($"a replica that was to stay has failed; {goal.SeeExplain}", ExitCode.Busy);
        }

        if (due.Job.WithdrawalIn(goal.State, _step) is { } why)
        {
            return new End(why, ExitCode.Failure);
        }

        if (!IsStillWanted())
        {
            return new End("the volume does not need this any more");
        }

        if (_step.Kind == JobStepKind.RemoveReplica)
        {
            return Remove();
        }

        return _fresh is null ? Place() : Copy(_fresh);
    }

    private bool IsStillWanted() => due.Job.Kind switch
    {
        JobKind.Rebuild => _fresh is not null || !ViewOf(_step.Leaving!).IsWell(),
        JobKind.Policy => ReplicaUpkeep.IsStillWanted(goal.State, _volume, _step) &&
            (_fresh is null || !DiskChoice.HasWrongClass(goal.State, _volume, _fresh)),
        _ => true,
    };

    private Decision Remove()
    {
        if (Group.Replicas.Count <= (_step.Remaining ?? 1))
        {
            return new End(
                $"replica {_step.Leaving!.Id} stays, because the replicas of volume {_volume.Name} have " +
                $"changed meanwhile; see 'qublk volume show {_volume.Name}'", ExitCode.Busy);
        }

        return goal.NeedQuorum() ?? Vote();
    }

    private Decision Place()
    {
        if (goal.Memory.Learner is { } removed)
        {
            return new End($"the new replica {removed} was removed before it was in sync", ExitCode.NotFound);
        }

        if (goal.Memory.Avoided is { Count: >= MostTargets } failed)
        {
            return failed[^1].Failure;
        }

        if (CopyGate.DamageObstacle(goal, _step) is { } damage)
        {
            return new End(damage, ExitCode.Busy);
        }

        if (_step.Leaving is not null && !(_step.Node is not null && IsCommanded) &&
            goal.Steps.FirstOrDefault(other => other.Step.Leaving == _step.Leaving &&
                other.Step.FreshIn(_volume) is not null) is { } rival)
        {
            return new Wait($"job {rival.Job.Id} is replacing replica {_step.Leaving.Id}", LimitMs: null);
        }

        // A node is admitted before it starts, and only its report tells which of its disks work.
        if (due.Job.Kind == JobKind.NodeReplacement && goal.Observed.ReportOf(_step.Node ?? 0) is null)
        {
            return new Wait($"node {due.Job.Subject} does not answer yet", StartLimitMs);
        }

        CopyTarget target = default;
        Decision? stop =
            goal.NeedQuorum() ?? CopyPlacement.Reserve(goal, _step, due.Job.IsUnasked, out target);
        if (stop is not null)
        {
            // The earlier steps of the job may free the space.
            return stop is End && due.Index > due.Job.Ended ? CopyPlacement.NoSlot : stop;
        }

        var command = new AddReplica(
            _volume.Name, _volume.Version, new(target.Node, _step.Incarnation!) { Disk = target.Disk });
        long bytes = _volume.Replicas.Max(one => goal.Observed.StatusOf(_volume, one)?.AllocatedBytes ?? 0);

        // Only a replica that replaces a lost one may cost a snapshot.
        bool needsAdmission =
            (_step.Leaving is null || goal.IsOpen(_step.Leaving)) &&
                goal.Observed.ReportOf(target.Node) is not null;
        var add = new ActionKey(ActionKind.AddReplica, target);
        return OrElsewhere(
            target, goal.Act(add, "placing the new replica", async (operations, ended) =>
        {
            if (needsAdmission)
            {
                await operations.Cluster.AdmitReplicaAsync(_volume, target, bytes, ended);
            }

            _ = await operations.Cluster.TryExecuteAsync(command, _volume, ended);
        }));
    }

    private Decision Copy(ReplicaRecord fresh)
    {
        var target = new CopyTarget(fresh.Node, fresh.Disk);
        if (goal.Memory.Avoided.Exists(one => fresh.IsOn(one.Node, one.Disk)))
        {
            goal.Memory.Learner = null;
            return CopyGate.DropLearner(goal, fresh);
        }

        goal.Memory.Learner = fresh.Id;
        var make = new ActionKey(ActionKind.CreateFiles, fresh.Id);
        if (!goal.HasDone(make))
        {
            PeerReplicaRequest request = ClusterAccess.PeerRequestOf(_volume, fresh, isFirst: false);
            return OrElsewhere(target, TakingSlot(goal.Act(
                make, $"creating replica {fresh.Id} on node {ViewOf(fresh).Node}",
                (operations, ended) =>
                    operations.Cluster.AskAsync(fresh.Node, NodeRpcs.MakeReplica, request, ended))));
        }

        // The old replica keeps its vote until the new one is in sync, unless it was lost from the beginning.
        // An excluded replica holds nothing up, so its successor need not hurry.
        bool mayVoteEarly = goal.HasHeld(
            GoalTimer.LeavingReplicaGone,
            _step is { IsLeavingLost: true, Leaving: { } lost } && !_volume.IsExcluded(lost.Id) &&
                IsAway(lost) &&
                goal.IsOpen(fresh) && ViewOf(fresh).Stage == ReplicaStage.Resyncing,
            Goal.GoneMs);
        if (goal.NeedWriter() is { } unserved)
        {
            return TakingSlot(unserved);
        }

        return mayVoteEarly || IsWhole(fresh) ? TakingSlot(Vote()) : OrElsewhere(target, Resync(fresh));
    }

    private Decision Vote()
    {
        // An exclusion during this change would forget the excluded replicas, so their number is stored.
        if (_volume is { Wanted: { } whole, Policies.Goal: null } && _fresh is not null &&
            _volume.Configuration.HasVoter(_step.Leaving?.Id ?? 0))
        {
            VolumePolicies kept =
                _volume.Policies with { Goal = new(whole.Replicas.Count, whole.WriteQuorum) };
            return goal.Execute(
                ActionKind.StoreReplicaCount, "storing its number",
                new SetPolicies(_volume.Name, _volume.Version, kept));
        }

        uint[] voters = [.. _volume.Replicas
            .Where(one => one == _fresh || (Group.Replicas.Contains(one.Id) && one.Id != _step.Leaving?.Id))
            .Select(one => one.Id).Order()];
        int usual = voters.Length == Group.Replicas.Count
            ? Group.WriteQuorum : ReplicaGoal.Of(voters.Length, 0).WriteQuorum;
        return CopyGate.ChangeGroup(
            goal, new GroupRecord(voters, _step.WriteQuorum > 0 ? _step.WriteQuorum : usual), _step);
    }

    private Decision Resync(ReplicaRecord fresh)
    {
        (ReplicaView view, long stalledMs) = (ViewOf(fresh), goal.StalledMs(fresh));
        if (!goal.IsOpen(fresh) && goal.State.Node(fresh.Node) is { Maintenance: not null })
        {
            goal.Memory.Advance();
            return new Wait($"node {view.Node} is in maintenance", LimitMs: null);
        }

        string stall = $"the new replica {fresh.Id} on node {view.Node} makes no progress" +
            (view.Problem is null ? "" : $" ({view.Problem})");
        if (stalledMs >= goal.Round.Options.PatienceMs)
        {
            return new End(stall, ExitCode.TimedOut);
        }

        if (!goal.IsOpen(fresh) || stalledMs >= Goal.ShortLimitMs)
        {
            string limit = Durations.Format(goal.Round.Options.PatienceMs / 1000);
            return new Wait($"{stall}, and is given up after {limit}", LimitMs: null);
        }

        long holes = goal.Observed.PlaceOf(_volume, fresh)?.SkippedRegions * StoreFormat.RegionBytes ?? 0;
        long size = Math.Max(1, _volume.Configuration.SizeBytes - holes);
        long left = Math.Min(size, view.MissingRegions * StoreFormat.RegionBytes ?? size);
        return TakingSlot(new Progress(
            $"replica {fresh.Id} is resyncing: {Sizes.Format(left)} of {Sizes.Format(size)} left")
        {
            Part = 1 - ((double)left / size),
        });
    }

    // Whoever drains a node must not hear of success while the volume or a snapshot needs its files.
    private Decision Retire(ReplicaRecord? successor)
    {
        ReplicaRecord leaving = _step.Leaving!;
        if (_volume.Replicas.Any(one => one.Id == leaving.Id))
        {
            return TakingSlot(goal.Execute(
                ActionKind.DropReplica, $"removing replica {leaving.Id}",
                new DropReplica(_volume.Name, _volume.Version, leaving.Id)));
        }

        bool isLacking = successor is not null && !IsWhole(successor);
        if (isLacking && !goal.HasDone(ActionKind.RemoveFiles) &&
            !goal.HasHeld(GoalTimer.SuccessorAway, IsAway(successor!), Goal.GoneMs) &&
            (goal.NeedWriter() ?? Resync(successor!)) is not End and var copying)
        {
            return copying;
        }

        string remark = "";
        if ((NeedSnapshots() ?? CopyGate.NeedFilesRemoved(goal, _step, successor, out remark)) is { } busy)
        {
            return busy with { Part = isLacking ? null : 1 };
        }

        if (remark.Length > 0 && !isLacking && !_step.DropsSnapshots &&
            goal.Observed.ReportOf(leaving.Node) is not null && SnapshotCopies.ProblemOfLeaving(
                goal.State, leaving.Node, _step.IsLeavingLost,
                (owner, place) => owner.Id == _volume.Id && place.Replica == leaving.Id,
                goal.Observed.ReachesDiskOf) is { } problem)
        {
            return new End($"replica {leaving.Id} has left, but {problem}", ExitCode.Busy);
        }

        if (successor is not null)
        {
            bool wasWhole = remark.Length == 0;
            string done = $"replica {successor.Id} has replaced replica {leaving.Id}";
            return isLacking && !wasWhole ? new End($"{done}, but is unavailable now{remark}", ExitCode.Busy)
                : new End(done + remark);
        }

        // A drain only wants the replica gone, but 'replace-replica' wants its successor too.
        return _step.Kind == JobStepKind.RemoveReplica ? new End($"replica {leaving.Id} was removed{remark}")
            : new End(
                $"replica {leaving.Id} has left the volume meanwhile{remark}",
                IsCommanded ? ExitCode.Busy : ExitCode.Success);
    }

    private Decision? NeedSnapshots() => _step.DropsSnapshots ? null : SnapshotPlans.NeedCopies(goal);

    // A failure at one place ends the step only if there is no other.
    private Decision OrElsewhere(CopyTarget target, Decision decision)
    {
        if (decision is not End failure)
        {
            return decision;
        }

        string undone = _fresh is null ? "" : "; the change was undone";
        goal.Memory.Avoided.Add((target.Node, target.Disk, failure with { Text = failure.Text + undone }));
        return new Progress($"looking for another disk: {failure.Text}");
    }

    private Decision TakingSlot(Decision decision)
    {
        if (decision is Act or Progress && _fresh is not null && !IsWhole(_fresh))
        {
            goal.TakeSlots([_fresh], goal.Host().Id);
        }

        return decision;
    }

    private ReplicaView ViewOf(ReplicaRecord replica) => goal.Observed.ViewOf(_volume, replica);

    private bool IsWhole(ReplicaRecord replica) => ViewOf(replica).IsWhole();

    private bool IsAway(ReplicaRecord replica) => ViewOf(replica).Stage switch
    {
        ReplicaStage.Closed => true,
        ReplicaStage.Behind => _volume.Attachment is not null,
        _ => goal.Observed.StatusOf(_volume, replica) is { IsOpen: false },
    };
}
