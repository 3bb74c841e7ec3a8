using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Services;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Upkeep;

/// <summary>The steps that free a node of its attachments and votes, and remove it.</summary>
internal static class NodePlans
{
    // The writer needs two commits and a flush.
    private const long AsideLimitMs = 60_000;

    public static Decision MoveVolume(Goal goal, DueStep due)
    {
        (VolumeRecord volume, AttachmentRecord from) = (goal.Volume, due.Step.Attachment!);
        if (volume.Attachment is { IsTemporary: false } other && other.Node != from.Node)
        {
            return new End("the volume has moved");
        }

        // An attempt, also of an earlier leader, may have ended between the detach and the attach.
        bool mayBeHalfDone = from is { IsTemporary: false, Nvme: null, Service: null } &&
            !goal.HasDone(ActionKind.MoveVolume) &&
            (!goal.Memory.IsFirstRun || goal.Memory.Results.ContainsKey(ActionKind.MoveVolume));
        if (volume.Attachment?.Node != from.Node && !mayBeHalfDone)
        {
            return new End("the volume was detached meanwhile");
        }

        if (volume.Attachment?.Node == from.Node && due.Job.WithdrawalIn(goal.State, due.Step) is { } why)
        {
            return new End(why, ExitCode.Failure);
        }

        if (volume.Attachment?.Service is { } service)
        {
            return goal.Act(ActionKind.MoveVolume, $"moving service {service} to another node",
                (operations, ended) =>
                    new ServiceMoves(operations.Cluster).MoveAsync(service, new(), from.Node, ended));
        }

        // The work that needs a temporary attachment makes another one elsewhere.
        if (volume.Attachment is { IsTemporary: true } temporary && !mayBeHalfDone)
        {
            return goal.Act(ActionKind.Detach, "ending its temporary attachment", (operations, ended) =>
                operations.Cluster.DetachAsync(volume.Name, temporary, isForced: true, ended));
        }

        // An NVMe host may have no path to the node that has replaced its own.
        AttachmentRecord leaving = volume.Attachment is { Nvme: not null } exported ? exported : from;
        NodeRecord? named = leaving.Nvme is null ? goal.State.Node(due.Step.Node ?? 0) : null;
        NodeRecord to = named ?? goal.Observed.NextHost(
            volume, leaving, node => goal.State.Volumes.Count(one => one.Attachment?.Node == node),
            goal.Memory.FailedHosts);
        return NeedDisk(goal, to) ?? goal.ActOn(
            to, ActionKind.MoveVolume, "moving it to another node",
            (operations, _) => MoveAsync(operations.Cluster, goal, from, to));
    }

    /// <summary>
    /// The writer does this when it sees the maintenance. A detached volume does not change.
    /// </summary>
    public static Decision StepAside(Goal goal, DueStep due)
    {
        uint replica = due.Step.Leaving!.Id;
        if (due.Job.WithdrawalIn(goal.State, due.Step) is { } why)
        {
            return new End(why, ExitCode.Failure);
        }

        return goal.Volume is { MayExclude: true, Attachment: not null } volume &&
            (volume.IsChanging || volume.Configuration.HasVoter(replica))
            ? new Wait($"replica {replica} still votes; {goal.SeeExplain}", AsideLimitMs)
            : new End($"replica {replica} need not be waited for");
    }

    /// <summary>Fails a job's last step if an attach that was under way has ended on its node.</summary>
    public static End? LateArrival(ClusterState state, JobRecord job) =>
        job is { Kind: JobKind.Maintenance or JobKind.NodeDrain, Steps.Count: 1 } &&
        state.Volumes.FirstOrDefault(one => one.Attachment is { IsTemporary: false } host &&
            state.Node(host.Node)?.Name == job.Subject) is { } late
            ? new($"node {job.Subject} has got volume {late.Name} since; repeat the command", ExitCode.Busy)
            : null;

    /// <summary>
    /// Repeats the check of 'node maintain' after the job's last step: the moves have changed who needs whom,
    /// and replicas may have failed meanwhile. Null if nothing would stop without the node.
    /// </summary>
    public static Decision? ConfirmStop(PlanRound round, DueStep due)
    {
        if (due.Job is not { ChecksStop: true, Steps.Count: 1, ExitCode: 0 } job ||
            round.Observed.State.Nodes.FirstOrDefault(one => one.IsMember && one.Name == job.Subject)
                is not { } node ||
            round.Observed.StopsWithout(node) is not [_, ..] stops)
        {
            return null;
        }

        // A volume that has just moved needs a moment until its replicas are in sync.
        string why = $"without node {node.Name}, {string.Join("; ", stops.Select(one => one.Obstacle.Text))}";
        return due.Memory.UnchangedMs(GoalTimer.UnsafeStop, true, round.NowMs) < Goal.ShortLimitMs
            ? new Progress($"waiting, because {why}")
            : new End(
                $"do not stop the node: {why}. Repeat the command when that is mended, or end the " +
                $"maintenance: qublk node maintain {node.Name} --end", ExitCode.Busy);
    }

    public static Decision Remove(ClusterState state, DueStep due)
    {
        if (state.Node(due.Step.Node!.Value) is not { } node)
        {
            return new End("the node was removed");
        }

        var command = new ChangeNode(node.Id, node.Version) { Standing = NodeStanding.Removed };
        if (ClusterMachine.Apply(state, command).Answer.Problem is { } problem)
        {
            return new End(problem, ExitCode.Busy);
        }

        return new Act(ActionKind.RemoveNode, $"removing node {node.Name}", async (operations, ended) =>
        {
            _ = await operations.Cluster.ExecuteAsync(command, ended);
            foreach ((string volume, string snapshot) in
                from volume in state.Volumes
                from snapshot in volume.Snapshots
                where snapshot.Copies.Any(place => place.Node == node.Id) &&
                    snapshot.CopiesIn(state).All(place => place.Node == node.Id)
                select (volume.Name, snapshot.Name))
            {
                operations.Cluster.Tell(volume, EventKinds.SnapshotLost,
                    $"snapshot {volume}@{snapshot} is lost: its last copy was on a host that was replaced");
            }

            return null;
        });
    }

    private static async Task<CommandException?> MoveAsync(
        ClusterAccess cluster, Goal goal, AttachmentRecord from, NodeRecord to)
    {
        VolumeRecord volume = goal.Volume;
        AttachmentRecord? now = volume.Attachment is { IsTemporary: false } used ? used : null;
        if (now is not null && goal.State.Node(now.Node) is { IsMember: true })
        {
            return await cluster.TryMoveAsync(volume.Name, now, to, CancellationToken.None);
        }

        try
        {
            PeerAttachRequest request = cluster.PeerRequestFor(volume.Name, from, to);
            await cluster.AttachAsync(
                to, request with { TakesOver = now is not null }, CancellationToken.None);
            return null;
        }
        catch (CommandException failure)
        {
            return failure;
        }
    }

    private static Wait? NeedDisk(Goal goal, NodeRecord host)
    {
        DiskRecord? awaited = host.Disks.FirstOrDefault(
            disk => disk.AwaitsAdoption && goal.Volume.Replicas.Any(one => one.IsOn(host.Id, disk.Name)));
        return awaited is null || WriterNeeds.ShortageOf(goal.Volume, goal.IsOpen) is null ? null : new(
            $"it needs disk {awaited.Name}, which node {host.Name} has not added yet; {goal.SeeExplain}",
            goal.Round.Options.PatienceMs);
    }
}
