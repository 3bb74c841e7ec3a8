using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Replicas;

/// <summary>Checks the requests about replicas, which become jobs, and plans their steps.</summary>
internal sealed class ReplicaService(ClusterAccess cluster, JobRegistry jobs)
{
    public void Map(AdminRoutes routes)
    {
        routes.Map(VolumeApi.ScrubVolume, call => ScrubAsync(call.Volume, call.Ended));
        routes.Map(
            VolumeApi.AddReplica, (call, request) => AddReplicaAsync(call.Volume, request, call.Ended));
        routes.Map(VolumeApi.RemoveReplica,
            (call, request) => RemoveReplicaAsync(call.Volume, call.Replica, request, call.Ended));
        routes.Map(VolumeApi.ReplaceReplica,
            (call, request) => ReplaceReplicaAsync(call.Volume, call.Replica, request, call.Ended));
        routes.Map(NodeApi.BalancePlan, call => PlanBalanceAsync(call.Ended));
        routes.Map(NodeApi.BalanceNodes, call => BalanceAsync(call.Ended));
        routes.Map(NodeApi.DrainNode, (call, request) => DrainAsync(call.Node, request, call.Ended));
    }

    public async Task<JobView> ScrubAsync(string volume, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ChangeableAsync(volume, cancellationToken);
        bool hasBegun = false;
        if (record.Attachment is { } attachment)
        {
            try
            {
                await cluster.AskAsync(attachment.Node, NodeRpcs.Scrub, new(volume), cancellationToken);
                hasBegun = true;
            }
            catch (CommandException refusal) when (
                attachment.IsTemporary && refusal.Code is ExitCode.Busy or ExitCode.NotFound)
            {
                // That writer may be leaving. The job then attaches another.
            }
        }

        bool isDamaged = record.ImageDamage().Any() || record.Snapshots.Any(record.IsDamaged);
        if (!hasBegun && !isDamaged && record.Incompleteness is { } why)
        {
            throw new CommandException(ExitCode.Busy, why);
        }

        return await BeginAsync(
            JobKind.Scrub, record, "scrub", new JobStep(JobStepKind.Scrub, record.Id), cancellationToken);
    }

    public async Task<JobView> AddReplicaAsync(
        string volume, ReplicaRequest request, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ChangeableAsync(volume, cancellationToken);
        RefuseQuorum(record.WholeGroup.Replicas.Count + 1, request);
        JobStep step = NewReplica(record, null, request);
        JobView job = await BeginAsync(JobKind.ReplicaChange, record, "new replica", step, cancellationToken);
        return await EndGoalAsync(record, job);
    }

    public async Task<JobView> RemoveReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ChangeableAsync(volume, cancellationToken);
        int left = record.WholeGroup.Replicas.Count(one => one != replica);
        var step = new JobStep(JobStepKind.RemoveReplica, record.Id)
        {
            Leaving = ReplicaIn(record, replica), WriteQuorum = request.WriteQuorum,
            DropsSnapshots = request.DropSnapshots, Remaining = left,
        };
        RefuseQuorum(left > 0 ? left : throw new CommandException(ExitCode.Usage,
            $"replica {replica} is the only replica of volume {volume}",
            $"to move it to another node: qublk volume replace-replica {volume} {replica}"), request);
        await GuardSnapshotsAsync(record, replica, request, cancellationToken);
        JobView job = await BeginAsync(
            JobKind.ReplicaChange, record, $"removal of replica {replica}", step, cancellationToken,
            request.AcceptDamage);
        return record.IsWanted(replica) ? await EndGoalAsync(record, job) : job;
    }

    public async Task<JobView> ReplaceReplicaAsync(
        string volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken)
    {
        VolumeRecord record = await ChangeableAsync(volume, cancellationToken);
        JobStep step = NewReplica(record, ReplicaIn(record, replica), request);
        await GuardSnapshotsAsync(record, replica, request, cancellationToken);
        return await BeginAsync(
            JobKind.ReplicaReplacement, record, $"replacement of replica {replica}", step, cancellationToken,
            request.AcceptDamage);
    }

    public async Task<IReadOnlyList<ReplicaMoveView>> PlanBalanceAsync(CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        SnapshotInventory inventory = await SnapshotInventory.AskAsync(
            cluster, observed.State, null, node =>
                observed.ReportOf(node.Id) is not null, cancellationToken);

        // An even fill is not worth a snapshot.
        return [.. Balance.Plan(observed.State, observed.Rooms)
            .Where(move => !inventory.Unrecorded.Any(
                one => one.Snapshot.Volume.Name == move.Volume && one.Replica.Replica == move.Replica))
            .Select(move => new ReplicaMoveView(
                move.Volume, move.Replica, NameOf(move.From), NameOf(move.To), move.SizeBytes)
            {
                FromDisk = DiskRecord.ToStore(move.FromDisk), ToDisk = DiskRecord.ToStore(move.ToDisk),
                LeavesHost = move.LeavesHost ? true : null,
            })];

        string NameOf(uint node) => observed.State.Node(node)!.Name;
    }

    public async Task<JobView> BalanceAsync(CancellationToken cancellationToken)
    {
        IReadOnlyList<ReplicaMoveView> moves = await PlanBalanceAsync(cancellationToken);
        if (jobs.All.FirstOrDefault(job => job is { IsRunning: true, Kind: JobKind.Balance }) is { } running)
        {
            return jobs.ViewOf(running, []);
        }

        JobStep[] steps =
        [
            .. from move in moves
               let volume = VolumeIn(cluster.Metadata.State, move.Volume)
               select NewReplica(volume, ReplicaIn(volume, move.Replica), new ReplicaRequest(move.To)) with
               {
                   Disk = move.ToDisk ?? DiskRecord.FirstName,
               },
        ];
        string result = moves.Count == 0 ? "no move would fill the nodes more evenly"
            : $"moved {Phrase.Count(moves.Count, "replica")}";
        return await jobs.BeginAsync(
            JobRecord.Of(JobKind.Balance, "nodes", "balance of the nodes", steps) with { Result = result },
            cancellationToken);
    }

    public async Task<JobView> DrainAsync(
        string node, DrainRequest request, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        uint id = NodeIn(observed.State, node).Id;
        if (!observed.State.Volumes.Any(volume => volume.Replicas.Any(one => one.Node == id)))
        {
            SnapshotInventory.GuardLeftFiles(observed, id);
        }

        if (!request.DropSnapshots)
        {
            SnapshotInventory.GuardLeftCopies(observed, id, isLost: observed.ReportOf(id) is null);
            await SnapshotInventory.GuardAsync(cluster, id, _ => true, cancellationToken);
        }

        await cluster.StandAsync(node, NodeStanding.Draining, cancellationToken);
        ClusterState state = cluster.Metadata.State;

        // Attachments go first: on the new node they may be able to read from a local replica.
        JobStep[] steps = [.. JobStep.MovesFrom(state, id), .. Replacements(one => one.Node == id, request)];
        JobRecord job = JobRecord.Of(JobKind.NodeDrain, node, JobRecord.NodeDrainTitle + node, steps) with
        {
            Result = $"node {node} is drained; remove it: qublk node remove {node}",
        };
        return await jobs.BeginAsync(job, cancellationToken);
    }

    /// <summary>The steps that move some replicas away.</summary>
    public IEnumerable<JobStep> Replacements(Func<ReplicaRecord, bool> leaves, DrainRequest request) =>
        cluster.Metadata.State.Volumes.SelectMany(volume => volume.Replicas.Where(leaves).Select(
            replica => NewReplica(volume, replica, new() { DropSnapshots = request.DropSnapshots })));

    // The cluster must not undo an operator's change of the number. It does nothing while the job runs.
    private async Task<JobView> EndGoalAsync(VolumeRecord volume, JobView job)
    {
        if (volume.Policies.Goal is not null)
        {
            await cluster.ChangePoliciesAsync(
                volume, now => now.Policies with { Goal = null }, CancellationToken.None);
        }

        return job;
    }

    private Task GuardSnapshotsAsync(
        VolumeRecord volume, uint replica, ReplicaRequest request, CancellationToken cancellationToken)
    {
        if (request.DropSnapshots)
        {
            return Task.CompletedTask;
        }

        return SnapshotInventory.GuardAsync(
            cluster, ReplicaIn(volume, replica).Node, new ReplicaName(volume.Id, replica).Equals,
            cancellationToken);
    }

    // A new replica that no node can take is refused before anything is recorded.
    private async Task<JobView> BeginAsync(
        JobKind kind, VolumeRecord volume, string what, JobStep step, CancellationToken cancellationToken,
        bool acceptsDamage = false)
    {
        ObservedCluster observed = await cluster.ReadForAsync(volume.Name, cancellationToken);
        if (step.Leaving is { } leaving)
        {
            step = step with { IsLeavingLost = observed.StatusOf(volume, leaving) is not { IsOpen: true } };
            volume = volume.WithFindingOf(observed.AttachmentOf(volume));
        }

        var job = JobRecord.Of(kind, volume, what, step);
        if (step.Kind == JobStepKind.Scrub || jobs.All.Any(running => running.Covers(job)))
        {
            return await jobs.BeginAsync(job, cancellationToken);
        }

        if (ReplicaChangeRules.ObstacleOf(volume, step, jobs.All, acceptsDamage) is { } obstacle)
        {
            throw CommandException.Unchanged(obstacle);
        }

        if (step.Incarnation is { } fresh && volume.Replicas.All(one => one.Incarnation != fresh))
        {
            (uint node, string disk) =
                new ReplicaPlacement(observed.State, volume, step, isAutomatic: false, observed.Rooms)
                    .Choose();
            var place = new ReplicaSpecification(node, fresh) { Disk = disk };
            (_, CommandAnswer trial) = ClusterMachine.Apply(
                cluster.Metadata.State, new AddReplica(volume.Name, volume.Version, place));
            if (trial.Status is not (CommandStatus.Done or CommandStatus.Conflict))
            {
                throw AttachmentRules.Refusal(trial);
            }
        }

        return await jobs.BeginAsync(job, cancellationToken);
    }

    // Reuses a learner that no job looks after, with all that it has received.
    private JobStep NewReplica(VolumeRecord volume, ReplicaRecord? leaving, ReplicaRequest request)
    {
        uint? node = request.Node is { } name ? DataNodeIn(cluster.Metadata.State, name).Id : null;
        ReplicaRecord? begun = volume.Replicas.FirstOrDefault(one =>
            one != leaving && !volume.IsWanted(one.Id) && one.Node == (node ?? one.Node) &&
            !jobs.All.SelectMany(job => job.Steps).Any(step => step.Names(one)));
        JobStep step = JobStep.NewReplica(volume, leaving);
        return step with
        {
            Node = node, WriteQuorum = request.WriteQuorum, DropsSnapshots = request.DropSnapshots,
            Incarnation = begun?.Incarnation ?? step.Incarnation,
        };
    }

    private static void RefuseQuorum(int count, ReplicaRequest request)
    {
        if (ClusterRules.ProblemOfQuorum(count, Math.Max(1, request.WriteQuorum)) is { } problem)
        {
            throw new CommandException(ExitCode.Usage, problem);
        }
    }

    private async Task<VolumeRecord> ChangeableAsync(string volume, CancellationToken cancellationToken)
    {
        VolumeRecord record = await cluster.ReadVolumeAsync(volume, cancellationToken);
        return record.Standing == VolumeStanding.Ready ? record
            : throw new CommandException(ExitCode.Busy, ClusterRules.NotReady(record));
    }
}
