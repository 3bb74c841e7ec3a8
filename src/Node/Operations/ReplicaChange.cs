using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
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

        await target.DecideAsync(group => !group.Replicas.Contains(leaving.Id) ? group
            : GroupOf(group.Replicas.Where(one => one != leaving.Id), step.WriteQuorum));
        await DropAsync(leaving);
        return $"replica {leaving.Id} was removed" + await RetireAsync(leaving);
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
            string outcome = FreshIn(volume) is not { } fresh ? "no replica was added"
                : volume.IsWanted(fresh.Id) || volume.IsChanging
                    ? $"the new replica {fresh.Id} stays"
                : $"the change was undone: {await UndoAsync(fresh)}";
            throw new CommandException(failure.Code, $"{failure.Message}; {outcome}");
        }
    }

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

            await target.NeedQuorumAsync();
        }

        ReplicaRecord fresh = null!;
        await work.RetryAsync(async () => fresh = await MakeAsync());
        if (step.Leaving is { } leaving)
        {
            return await ReplaceAsync(volume, leaving, fresh);
        }

        await LearnedAsync(volume.Name, fresh);
        await target.DecideAsync(group => group.Replicas.Contains(fresh.Id) ? group
            : GroupOf(group.Replicas.Append(fresh.Id), step.WriteQuorum));
        await AwaitCopiesAsync();
        return $"replica {fresh.Id} now counts toward the quorum";
    }

    // An available old replica stays a member until the new one is in sync; an unavailable one does not.
    private async Task<string> ReplaceAsync(VolumeRecord before, ReplicaRecord leaving, ReplicaRecord fresh)
    {
        await LearnedAsync(before.Name, fresh, unlessGone: leaving);
        bool isLearner = before.Replicas.Contains(leaving) && !before.IsWanted(leaving.Id);
        await target.DecideAsync(group =>
            group.Replicas.Contains(fresh.Id) || !(isLearner || group.Replicas.Contains(leaving.Id)) ? group
            : GroupOf(
                group.Replicas.Where(one => one != leaving.Id).Append(fresh.Id),
                step.WriteQuorum > 0 || isLearner ? step.WriteQuorum : group.WriteQuorum));
        if (!(await target.ReadAsync()).IsWanted(fresh.Id))
        {
            return $"replica {leaving.Id} has left the volume meanwhile, so the new " +
                await UndoAsync(fresh);
        }

        await DropAsync(leaving);
        bool isInSync = await LearnedAsync(before.Name, fresh, unlessGone: fresh);
        return $"replica {fresh.Id} has replaced replica {leaving.Id}" +
            (isInSync ? "" : ", but is unavailable now; it will resync when it is back") +
            await RetireAsync(leaving);
    }

    private ReplicaRecord? FreshIn(VolumeRecord volume) =>
        volume.Replicas.FirstOrDefault(replica => replica.Incarnation == step.Incarnation);

    private async Task<ReplicaRecord> MakeAsync()
    {
        VolumeRecord volume = await target.ReadAsync();
        if (FreshIn(volume) is null)
        {
            ReplicaSpecification place = await cluster.PlaceAsync(volume, step, work.Ending);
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
        INodeAgent agent = cluster.AgentOf(fresh.Node);
        try
        {
            await agent.MakeReplicaAsync(PeerRequestOf(volume, fresh, isFirst: false), work.Ending);
        }
        catch (CommandException failure) when (failure.Code == ExitCode.Failure && step.Node is null)
        {
            NodeReport report = await agent.ReportAsync(work.Ending);
            DiskView? disk = report.Disks?.FirstOrDefault(one => one.Name == fresh.Disk);
            if ((disk?.Problem ?? report.DiskProblem) is null)
            {
                throw;
            }

            _ = await UndoAsync(fresh);
            throw new ConflictException(failure.Message);
        }
    }

    // Waits until the replica is in sync, or returns false if the other given one stays unavailable.
    private async Task<bool> LearnedAsync(
        string name, ReplicaRecord replica, ReplicaRecord? unlessGone = null)
    {
        long lastThere = time.GetTimestamp();
        while (true)
        {
            ObservedCluster observed = await target.LookAsync(replica);
            VolumeRecord volume = VolumeIn(observed.State, name);
            _ = FreshIn(volume) ?? throw new CommandException(
                ExitCode.NotFound, $"the new replica {replica.Id} was removed before it was in sync");
            PlaceReport? place = observed.PlaceOf(volume, replica);

            // An excluded replica holds nothing up, so its successor need not vote before it is in sync.
            bool isGone = unlessGone is not null &&
                (unlessGone == replica || !volume.IsExcluded(unlessGone.Id)) &&
                observed.PlaceOf(volume, unlessGone)?.Stage is ReplicaStage.Closed or ReplicaStage.Behind;
            lastThere = isGone ? lastThere : time.GetTimestamp();
            if (place?.Stage == ReplicaStage.InSync || time.GetElapsedTime(lastThere) > JobWork.GoneAfter)
            {
                return place?.Stage == ReplicaStage.InSync;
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
            await (volume.IsChanging ? throw new ConflictException($"volume {volume.Name} is changing")
                : target.ExecuteAsync(new DropReplica(volume.Name, volume.Version, replica.Id)));
        }
    });

    private Task AwaitCopiesAsync() =>
        step.DropsSnapshots
            ? Task.CompletedTask : new SnapshotSteps(cluster, target, work).AwaitCopiesAsync();

    // Its files are a source of snapshots until the others have their copies. Whoever drains a node must not
    // hear of success while it has the last one.
    private async Task<string> RetireAsync(ReplicaRecord leaving)
    {
        await AwaitCopiesAsync();
        string result = await RemoveFilesAsync(leaving, RemovalCause.Retired);
        if (result.Length == 0)
        {
            return result;
        }

        ObservedCluster observed = await cluster.ReadAsync(work.Ending);
        return observed.ReportOf(leaving.Node) is not null && SnapshotCopies.ProblemOfLeaving(
            observed.State, leaving.Node,
            (volume, place) => volume.Id == step.Volume && place.Replica == leaving.Id)
            is { } problem
            ? throw new CommandException(ExitCode.Busy, $"replica {leaving.Id} has left, but {problem}")
            : result;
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
