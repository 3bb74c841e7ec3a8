using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>
/// Adds, removes or replaces a replica while its volume is in use. It reads from the metadata how far it has
/// come, so any node can continue it.
/// </summary>
internal sealed class ReplicaChange(
    ClusterAccess cluster, JobStep step, VolumeWork target, JobWork work, TimeProvider time)
{
    /// <summary>Removes the leaving replica, and says what was done.</summary>
    public async Task<string> RemoveAsync()
    {
        ReplicaRecord leaving = step.Leaving!;
        VolumeRecord volume = await target.ReadAsync();
        if (volume.Configuration.HasVoter(leaving.Id) && !volume.IsChanging)
        {
            await target.NeedQuorumAsync();
        }

        await target.DecideAsync(group => group.Replicas.Contains(leaving.Id) ? Without(group) : group);
        await DropAsync(leaving);
        return $"replica {leaving.Id} was removed" + await RetireAsync(leaving, successor: null);

        GroupRecord Without(GroupRecord group)
        {
            RequireNoDamage();
            if (group.Replicas.Count <= step.Remaining)
            {
                throw new CommandException(ExitCode.Busy,
                    $"replica {leaving.Id} stays, because the replicas of volume {volume.Name} have " +
                    "changed meanwhile",
                    $"see 'qublk volume show {volume.Name}'");
            }

            return GroupOf(group.Replicas.Where(one => one != leaving.Id), step.WriteQuorum);
        }
    }

    /// <summary>
    /// Adds a replica, in place of the leaving one if there is one, and says what was done.
    /// </summary>
    public async Task<string> AddAsync()
    {
        try
        {
            return await AddOrFailAsync();
        }
        catch (CommandException failure)
        {
            VolumeRecord volume = await target.ReadAsync();
            string outcome = "no replica was added";
            if (FreshIn(volume) is { } fresh)
            {
                outcome = volume.IsWanted(fresh.Id) || volume.IsChanging
                    ? $"the new replica {fresh.Id} stays"
                    : $"the change was undone: {await UndoAsync(fresh)}";
            }

            throw new CommandException(failure.Code, $"{failure.Message}; {outcome}");
        }
    }

    private static bool IsAway(ReplicaStage? stage) => stage is ReplicaStage.Closed or ReplicaStage.Behind;

    private static GroupRecord GroupOf(IEnumerable<uint> replicas, int quorum)
    {
        uint[] sorted = [.. replicas.Order()];
        return new GroupRecord(
            sorted, quorum > 0 || sorted.Length == 0 ? quorum
                : QuorumRule.Majority(sorted.Length).WriteQuorum);
    }

    private async Task<string> AddOrFailAsync()
    {
        VolumeRecord volume = await target.ReadAsync();
        if (FreshIn(volume) is null)
        {
            if (step.Leaving is { } gone && !volume.Replicas.Contains(gone))
            {
                return $"replica {gone.Id} has left the volume meanwhile";
            }

            // A successor would add a vote that nobody has asked for.
            if (step.Leaving is { } learner && !volume.IsWanted(learner.Id))
            {
                return $"the unfinished {await UndoAsync(learner)}";
            }

            RequireNoDamage((await cluster.ReadForAsync(volume.Name, work.Ending)).AttachmentOf(volume));
            await target.NeedQuorumAsync();
        }

        ReplicaRecord fresh = null!;
        await work.RetryAsync(async () => fresh = await MakeAsync());
        if (step.Leaving is { } leaving)
        {
            return await ReplaceAsync(volume.Name, leaving, fresh);
        }

        await LearnedAsync(volume.Name, fresh);
        RequireNoDamage();
        await target.DecideAsync(group => group.Replicas.Contains(fresh.Id) ? group
            : GroupOf(group.Replicas.Append(fresh.Id), step.WriteQuorum));
        await AwaitCopiesAsync();
        return $"replica {fresh.Id} now counts toward the quorum";
    }

    // The old replica keeps its vote until the new one is in sync, unless it was lost from the beginning.
    private async Task<string> ReplaceAsync(string name, ReplicaRecord leaving, ReplicaRecord fresh)
    {
        if (!(await target.ReadAsync()).IsWanted(fresh.Id))
        {
            await LearnedAsync(name, fresh, unlessGone: step.IsLeavingLost ? leaving : null);
            RequireNoDamage();
        }

        await target.DecideAsync(group =>
            group.Replicas.Contains(fresh.Id) || !group.Replicas.Contains(leaving.Id) ? group
            : GroupOf(
                group.Replicas.Where(one => one != leaving.Id).Append(fresh.Id),
                step.WriteQuorum > 0 ? step.WriteQuorum : group.WriteQuorum));
        if (!(await target.ReadAsync()).IsWanted(fresh.Id))
        {
            return $"replica {leaving.Id} has left the volume meanwhile, so the new " +
                await UndoAsync(fresh);
        }

        await DropAsync(leaving);
        await LearnedAsync(name, fresh, unlessGone: fresh);
        return $"replica {fresh.Id} has replaced replica {leaving.Id}" + await RetireAsync(leaving, fresh);
    }

    private void RequireNoDamage(AttachmentReport? writer = null)
    {
        if (!step.IsLeavingLost && cluster.Metadata.State.VolumeWithId(step.Volume)?.WithFindingOf(writer)
            .DamageObstacle(step.Leaving) is { } obstacle)
        {
            throw new CommandException(ExitCode.Busy, obstacle);
        }
    }

    private ReplicaRecord? FreshIn(VolumeRecord volume) =>
        volume.Replicas.FirstOrDefault(replica => replica.Incarnation == step.Incarnation);

    private async Task<ReplicaRecord> MakeAsync()
    {
        VolumeRecord volume = await target.ReadAsync();
        if (FreshIn(volume) is null)
        {
            ReplicaSpecification place = await cluster.PlaceAsync(volume, step, work.Ending);
            await new SnapshotSteps(cluster, target, work).AdmitAsync(volume, place, step.Leaving);
            await target.ExecuteAsync(
                new AddReplica(volume.Name, volume.Version, place));
            volume = await target.ReadAsync();
        }

        ReplicaRecord fresh = FreshIn(volume) ?? throw new ConflictException("the new replica was removed");
        if (!volume.IsWanted(fresh.Id))
        {
            work.Say(
                $"creating replica {fresh.Id} on node {cluster.Metadata.State.Node(fresh.Node)?.Name}", 0);
            await FormatAsync(volume, fresh);
        }

        return fresh;
    }

    // If the cluster has chosen a disk that turns out to be bad, it chooses again.
    private async Task FormatAsync(VolumeRecord volume, ReplicaRecord fresh)
    {
        try
        {
            await cluster.AskAsync(
                fresh.Node, NodeRpcs.MakeReplica, PeerRequestOf(volume, fresh, isFirst: false), work.Ending);
        }
        catch (CommandException failure) when (failure.Code == ExitCode.Failure && step.Node is null)
        {
            NodeReport report = await cluster.AskAsync(fresh.Node, NodeRpcs.Report, null, work.Ending);
            DiskView? disk = report.Disks?.FirstOrDefault(one => one.Name == fresh.Disk);
            if ((disk?.Problem ?? report.DiskProblem) is null)
            {
                throw;
            }

            _ = await UndoAsync(fresh);
            throw new ConflictException(failure.Message);
        }
    }

    // Waits until the replica is in sync, or the other given one stays unavailable.
    private async Task LearnedAsync(string name, ReplicaRecord replica, ReplicaRecord? unlessGone = null)
    {
        long lastThere = time.GetTimestamp();
        while (true)
        {
            ObservedCluster observed = await target.LookAsync(replica);
            VolumeRecord volume = VolumeIn(observed.State, name);
            if (FreshIn(volume) is null)
            {
                throw new CommandException(
                    ExitCode.NotFound, $"the new replica {replica.Id} was removed before it was in sync");
            }

            PlaceReport? place = observed.PlaceOf(volume, replica);

            // The writer of an idle volume does not notice that a disk has gone.
            ReplicaStage? stage = observed.StatusOf(volume, replica) is { IsOpen: false }
                ? ReplicaStage.Closed : place?.Stage;

            // An excluded replica holds nothing up, so its successor need not vote before it is in sync.
            bool isGone = unlessGone == replica ? IsAway(stage)
                : unlessGone is not null && stage == ReplicaStage.Resyncing &&
                    !volume.IsExcluded(unlessGone.Id) && IsAway(observed.PlaceOf(volume, unlessGone)?.Stage);
            lastThere = isGone ? lastThere : time.GetTimestamp();
            if (stage == ReplicaStage.InSync || time.GetElapsedTime(lastThere) > JobWork.GoneAfter)
            {
                return;
            }

            long size = volume.Configuration.SizeBytes;
            long left = Math.Min(
                size, observed.StatusOf(volume, replica)?.MissingRegions * StoreFormat.RegionBytes ?? size);
            work.Say(
                place?.Problem ?? $"replica {replica.Id} is resyncing: {Sizes.Format(left)} of " +
                $"{Sizes.Format(size)} left", 1 - (double)left / size);
            await work.PauseAsync(JobWork.LookPause);
        }
    }

    private async Task<string> UndoAsync(ReplicaRecord fresh)
    {
        await DropAsync(fresh);
        return $"replica {fresh.Id} was removed" + await RemoveFilesAsync(fresh, RemovalCause.Leftover);
    }

    // The controller may have dropped the record already.
    private Task DropAsync(ReplicaRecord replica) => work.RetryAsync(async () =>
    {
        await target.DecideAsync(group => group);
        VolumeRecord volume = await target.ReadAsync();
        if (volume.Replicas.Contains(replica))
        {
            if (volume.IsChanging)
            {
                throw new ConflictException($"volume {volume.Name} is changing");
            }

            await target.ExecuteAsync(new DropReplica(volume.Name, volume.Version, replica.Id));
        }
    });

    private async Task AwaitCopiesAsync()
    {
        if (!step.DropsSnapshots)
        {
            await new SnapshotSteps(cluster, target, work).AwaitCopiesAsync();
        }
    }

    // Its files stay while the volume or a snapshot may need them. Whoever drains a node must not hear of
    // success then.
    private async Task<string> RetireAsync(ReplicaRecord leaving, ReplicaRecord? successor)
    {
        await AwaitCopiesAsync();
        ObservedCluster observed = await cluster.ReadAsync(work.Ending);
        VolumeRecord volume = NewestOf(await target.ReadAsync(), observed.State);
        bool IsWhole(ReplicaRecord one) =>
            observed.StatusOf(volume, one) is { IsOpen: true, MissingRegions: 0 };
        bool isNeeded = successor is not null ? !IsWhole(successor)
            : volume.Replicas.Count(IsWhole) < volume.Configuration.Group.WriteQuorum;
        string result =
            await RemoveFilesAsync(leaving, isNeeded ? RemovalCause.Leftover : RemovalCause.Retired);
        if (result.Length == 0)
        {
            return result;
        }

        if (isNeeded && successor is not null)
        {
            throw new CommandException(ExitCode.Busy,
                $"replica {successor.Id} has replaced replica {leaving.Id}, but is unavailable now{result}");
        }

        if (!step.DropsSnapshots && observed.ReportOf(leaving.Node) is not null &&
            SnapshotCopies.ProblemOfLeaving(
                await cluster.Metadata.ReadAsync(work.Ending), leaving.Node, step.IsLeavingLost,
                (owner, place) => owner.Id == step.Volume && place.Replica == leaving.Id) is { } problem)
        {
            throw new CommandException(ExitCode.Busy, $"replica {leaving.Id} has left, but {problem}");
        }

        return result;
    }

    // Returns what to add to the step's result: nothing if the files are gone.
    private async Task<string> RemoveFilesAsync(ReplicaRecord replica, RemovalCause cause)
    {
        work.Say($"removing the files of replica {replica.Id}");
        var request = new PeerRemovalRequest(step.Volume, replica.Id, cause)
        {
            Incarnation = replica.Incarnation, DropsSnapshots = step.DropsSnapshots,
        };
        string? reason;
        try
        {
            reason = await cluster.RemoveFilesAsync(replica.Node, request, work.Ending);
        }
        catch (CommandException failure)
        {
            reason = failure.Message;
        }

        return reason is null ? "" : $"; the files of replica {replica.Id} stay on node " +
            $"{cluster.Metadata.State.Node(replica.Node)?.Name} as an orphan, because {reason}";
    }
}
