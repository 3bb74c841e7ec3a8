using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>Does the steps of jobs. A step may have been begun by another node.</summary>
internal sealed class JobSteps(ClusterAccess cluster, JobRegistry jobs, TimeProvider time)
{
    // The writer needs two commits and a flush.
    private static readonly TimeSpan s_asideLimit = TimeSpan.FromSeconds(60);

    /// <summary>Does a step, and says what was done.</summary>
    /// <exception cref="CommandException">It failed; the message says what was undone.</exception>
    public async Task<string> RunAsync(JobStep step, JobWork work)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(work.Ending);
        work.ThrowIfEnded();
        if (step.Kind == JobStepKind.RemoveNode)
        {
            return await RemoveNodeAsync(state, step.Node!.Value, work);
        }

        if (state.Volumes.FirstOrDefault(one => one.Id == step.Volume) is not
            { Standing: VolumeStanding.Ready, Name: var name } volume)
        {
            return "the volume was deleted meanwhile";
        }

        if (step.Kind == JobStepKind.StepAside)
        {
            return await StepAsideAsync(name, step.Leaving!, work);
        }

        var target = new VolumeWork(cluster, volume, work, time);
        var change = new ReplicaChange(cluster, step, target, work, time);
        try
        {
            return await (step.Kind switch
            {
                JobStepKind.AddReplica => change.AddAsync(),
                JobStepKind.RemoveReplica => change.RemoveAsync(),
                JobStepKind.Scrub => ScrubAsync(volume, target, work),
                JobStepKind.Restore => RestoreAsync(volume, target, work),
                JobStepKind.MoveVolume => MoveAsync(step, target, work),
                _ => FinishAsync(target, work),
            });
        }
        finally
        {
            // The next leader, or another job, may still need the writer.
            if (work.IsDue &&
                jobs.All.Count(job => job.Steps is [var now, ..] && now.Volume == step.Volume) < 2)
            {
                await target.ReleaseAsync();
            }
        }
    }

    private async Task<string> RemoveNodeAsync(ClusterState state, uint id, JobWork work)
    {
        if (state.Node(id) is { Standing: not NodeStanding.Removed } node)
        {
            _ = await cluster.ExecuteAsync(
                new ChangeNode(id, node.Version) { Standing = NodeStanding.Removed }, work.Ending);
            foreach ((string volume, string snapshot) in
                from volume in state.Volumes
                from snapshot in volume.Snapshots
                where snapshot.Copies.Any(place => place.Node == id) &&
                    snapshot.CopiesIn(state).All(place => place.Node == id)
                select (volume.Name, snapshot.Name))
            {
                cluster.Tell(volume, "snapshot-lost",
                    $"snapshot {volume}@{snapshot} is lost: its last copy was on a host that was replaced");
            }
        }

        return "the node was removed";
    }

    // Only a scrub shows that the damage has gone from every replica.
    private async Task<string> RestoreAsync(VolumeRecord before, VolumeWork target, JobWork work)
    {
        string result = await new SnapshotSteps(cluster, target, work).RestoreAsync();
        VolumeRecord volume = await target.ReadAsync();
        if (before.Restore is { IsFull: true } || volume.ImageDamage().Any())
        {
            try
            {
                _ = await CheckAsync(volume, target, work);
            }
            catch (CommandException failure)
            {
                throw new CommandException(
                    failure.Code, $"the volume may still be damaged: {failure.Message}. Otherwise {result}");
            }
        }

        return result;
    }

    private async Task<string> FinishAsync(VolumeWork target, JobWork work)
    {
        await target.DecideAsync(group => group);
        return await new CatchUp(cluster, target, work, time).RunAsync() ??
            "nothing is left to do";
    }

    // The writer does this when it sees the maintenance. A detached volume does not change.
    private async Task<string> StepAsideAsync(string name, ReplicaRecord replica, JobWork work)
    {
        long start = time.GetTimestamp();
        while (cluster.Metadata.State is var state &&
            state.Node(replica.Node)?.Maintenance is not null &&
            state.Volume(name) is { MayExclude: true, Attachment: not null } volume &&
            (volume.IsChanging || volume.Configuration.HasVoter(replica.Id)))
        {
            if (time.GetElapsedTime(start) > s_asideLimit)
            {
                throw new CommandException(ExitCode.TimedOut,
                    $"replica {replica.Id} still votes", $"see 'qublk volume explain {name}'");
            }

            work.Say($"waiting until it goes on without replica {replica.Id}");
            await work.PauseAsync(JobWork.LookPause / 5);
        }

        return $"replica {replica.Id} need not be waited for";
    }

    private async Task<string> MoveAsync(JobStep step, VolumeWork target, JobWork work)
    {
        AttachmentRecord from = step.Attachment!;
        work.Say("moving it to another node");
        bool mayBeHalfDone = !work.IsFirstRun;
        string result = "the volume has moved";
        await work.RetryAsync(async () =>
        {
            // The previous leader may have left the volume detached, and another job may have attached it.
            if (!from.IsTemporary)
            {
                await target.ReleaseAsync();
            }

            VolumeRecord volume = await target.ReadAsync();
            if ((volume.Attachment ?? from).Node != from.Node)
            {
                return;
            }

            if (volume.Attachment is null && !mayBeHalfDone)
            {
                result = "the volume was detached meanwhile";
                return;
            }

            ClusterState state = cluster.Metadata.State;
            NodeRecord to = state.Node(step.Node ?? 0) ?? await cluster.NextHolderAsync(volume, from);
            mayBeHalfDone = true;
            if (volume.Attachment is { } now && state.Node(now.Node) is { IsMember: true })
            {
                await cluster.MoveAsync(volume.Name, now, to, work.Ending);
            }
            else
            {
                bool takesOver = volume.Attachment is not null;
                _ = await cluster.AskAsync(
                    to.Id, NodeRpcs.Attach,
                    cluster.PeerRequestFor(volume.Name, from, to) with { TakesOver = takesOver },
                    work.Ending);
            }
        });
        return result;
    }

    // A scrub that has found damage has run all the same: another one at once would find no more.
    private Task RecordScrubAsync(VolumeRecord volume, AttachmentReport writer, JobWork work)
    {
        if (volume.Policies.Scrub is null || writer.Scrub!.IsBrokenOff || writer.Places.Count < 2 ||
            writer.Places.Any(place => place.Stage != ReplicaStage.InSync))
        {
            return Task.CompletedTask;
        }

        return cluster.ChangePoliciesAsync(
            volume,
            now => now.Policies.Scrub is not { } schedule ? now.Policies : now.Policies with
            {
                Scrub = schedule with { LastMs = time.GetUtcNow().ToUnixTimeMilliseconds() },
            },
            work.Ending);
    }

    private async Task<string> ScrubAsync(VolumeRecord volume, VolumeWork target, JobWork work)
    {
        var copies = new SnapshotSteps(cluster, target, work);
        string result;
        try
        {
            result = volume.Damage is null ? await CompareAsync(volume.Name, target, work)
                : await CheckAsync(volume, target, work);
        }
        catch (CommandException damage) when (damage.Code == ExitCode.BadImage)
        {
            // Snapshots may share the damaged blocks. Each copy stores what is found in it.
            await ((Task)copies.ScrubAsync()).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        string snapshots = await copies.ScrubAsync();
        await LastSuccessStore.TellScrubAsync(cluster.Node, volume, time.GetUtcNow());
        return snapshots.Length == 0 ? result : result.TrimEnd('.') + snapshots;
    }

    // Fails unless it clears the findings that the given record has.
    private async Task<string> CheckAsync(VolumeRecord volume, VolumeWork target, JobWork work)
    {
        string result = "read all data of the only replica";
        if (volume.WholeGroup.Replicas.Count > 1)
        {
            result = await CompareAsync(volume.Name, target, work);
        }
        else
        {
            await new SnapshotSteps(cluster, target, work).ReadAllAsync();
            VolumeRecord now = await target.ReadAsync();
            await cluster.ReportDamageAsync(now, [], now.ImageDamage());
        }

        if ((await target.ReadAsync()).ImageDamage().Intersect(volume.ImageDamage()).Any())
        {
            throw new CommandException(ExitCode.BadImage,
                result,
                "the known damage is cleared only when all replicas are compared, see 'qublk volume " +
                $"explain {volume.Name}'");
        }

        return result;
    }

    // The writer scrubs. One that has restarted or taken over knows of no scrub, and begins again.
    private async Task<string> CompareAsync(string name, VolumeWork target, JobWork work)
    {
        long unreadyAt = time.GetTimestamp();
        while (true)
        {
            ObservedCluster observed = await target.LookAsync();
            VolumeRecord volume = VolumeIn(observed.State, name);
            AttachmentReport? writer = observed.AttachmentOf(volume);
            if (writer is { Stage: PrimaryStage.Serving, Scrub: { IsRunning: false } scrub })
            {
                await RecordScrubAsync(volume, writer, work);
                if (!scrub.IsClean)
                {
                    throw new CommandException(
                        ExitCode.BadImage, $"{scrub.Result}", $"see 'qublk volume explain {name}'");
                }

                return scrub.Result!;
            }

            // Its replicas get some time to return, so that all are compared.
            bool isReady = writer is { Stage: PrimaryStage.Serving, Scrub: null } &&
                writer.Places.All(place => place.Stage != ReplicaStage.Resyncing);
            unreadyAt = isReady ? unreadyAt : time.GetTimestamp();
            if (isReady && (time.GetElapsedTime(unreadyAt) > 2 * JobWork.GoneAfter ||
                writer!.Places.All(place => place.Stage == ReplicaStage.InSync)))
            {
                await ((Task)cluster.AskAsync(
                    volume.Attachment!.Node, NodeRpcs.Scrub, new PeerScrubRequest(name), work.Ending))
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            work.Say(writer?.Scrub is null ? "waiting for the attached node" : "comparing the replicas");
            await work.PauseAsync(JobWork.LookPause);
        }
    }
}
