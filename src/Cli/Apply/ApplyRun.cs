using Ublk.Cli.Service;
using Ublk.Cli.Snapshot;
using Ublk.Cli.Standby;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Apply;

/// <summary>
/// Carries out the steps of a plan. It keeps no state: it plans a volume again before its steps, so it
/// repeats nothing that an earlier run has done.
/// </summary>
/// <param name="mayMove">Whether --move was given.</param>
internal sealed class ApplyRun(AdminSession session, CommandWait wait, VolumeFile file, bool mayMove)
{
    private const int StepsPerLook = 50;

    // How long a concurrent run gets to finish a request that is in this run's way.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);

    /// <summary>The plan for the whole file.</summary>
    /// <param name="mayWait">Whether to wait for changes under way, unless --no-wait was given.</param>
    /// <exception cref="CommandException">Something in the file is impossible.</exception>
    public async Task<ApplyPlan> PlanAsync(bool mayWait)
    {
        // The status hardly waits for a node, so a busy one may look silent for a moment.
        ApplyPlan plan = await wait.BrieflyAsync(
            () => mayWait ? SettledPlanAsync(file.Volumes) : LookAsync(file.Volumes),
            now => now.IsInDoubt, s_patience);
        return plan.Problems.Count == 0 ? plan
            : throw new CommandException(
                ExitCode.Usage, $"nothing was changed:\n{file.Describe(plan.Problems)}");
    }

    /// <summary>Does those of the steps that the operator has seen that are still due.</summary>
    /// <exception cref="CommandException">One has failed.</exception>
    public async Task DoAsync(IEnumerable<ApplyStep> shown, Action<ApplyStep> onDone)
    {
        // A look costs as much as the cluster has volumes, so quick steps that harm nothing share one.
        foreach (ApplyStep[] steps in shown.GroupBy(step => step.Kind).SelectMany(
            alike => alike.Chunk(alike.Key is StepKind.Create or StepKind.Attach ? StepsPerLook : 1)))
        {
            ApplyPlan now = await wait.BrieflyAsync(
                () => SettledPlanAsync(Array.ConvertAll(steps, step => step.Wanted)),
                plan => plan.Problems.Count > 0, s_patience);
            if (now.Problems.Count > 0)
            {
                throw new CommandException(ExitCode.Busy,
                    $"stopped, because the cluster has changed:\n{file.Describe(now.Problems)}");
            }

            foreach (ApplyStep step in steps)
            {
                if (await DoIfDueAsync(step, now) is { } done)
                {
                    onDone(done);
                }
            }
        }
    }

    /// <summary>
    /// Checks the result of the steps so far, and returns what still differs.
    /// </summary>
    /// <param name="isReached">What must hold, unless --no-wait was given.</param>
    /// <exception cref="CommandException">The volumes are not as described.</exception>
    public async Task<ApplyPlan> CheckAsync(Func<ApplyPlan, bool> isReached)
    {
        ApplyPlan left = await wait.BrieflyAsync(
            () => SettledPlanAsync(file.Volumes), plan => !isReached(plan) && !wait.IsWaived, s_patience);
        return isReached(left) || wait.IsWaived ? left : throw new CommandException(ExitCode.Busy,
            "the cluster has changed meanwhile, and still differs",
            "run the command again:\n" +
            (left.Problems.Count > 0 ? file.Describe(left.Problems) : string.Join('\n', left.Steps)));
    }

    /// <summary>With --wait, waits until the replicas of all described volumes are in sync.</summary>
    public async Task SettleAsync()
    {
        foreach (VolumeSpec volume in file.Volumes.Where(
            volume => wait.IsFull && volume is { IsAbsent: false, IsVolume: true }))
        {
            _ = await session.SettleAsync(
                wait, await session.Cluster.CallAsync(VolumeApi.Volume.For(volume.Name), session.Ended));
        }
    }

    private async Task<ApplyStep?> DoIfDueAsync(ApplyStep shown, ApplyPlan now)
    {
        if (shown.DueIn(now) is not { } step)
        {
            return null;
        }

        try
        {
            await SendAsync(step);
            return step;
        }
        catch (CommandException failure)
        {
            bool IsDue(ApplyPlan? plan) =>
                plan is null || plan.Problems.Count > 0 || step.DueIn(plan) is not null;

            // A concurrent run that does the same step gets in the way with these codes.
            bool isFailure = failure.Code is not (ExitCode.Busy or ExitCode.NotFound) || IsDue(
                await wait.BrieflyAsync(
                    () => Idempotency.FindAsync(() => LookAsync([shown.Wanted])), IsDue, s_patience));
            return !isFailure ? null : throw new CommandException(failure.Code,
                $"stopped at '{step}': {failure.Message}. The steps before it are done",
                "run the command again for the rest");
        }
    }

    private async Task<ApplyPlan> LookAsync(IReadOnlyList<VolumeSpec> volumes)
    {
        if (volumes is [var first, ..])
        {
            _ = await session.NewestAsync(first.Name);
        }

        ClusterView cluster = await session.Cluster.CallAsync(ClusterApi.Status, session.Ended);
        if (cluster.Cluster is null)
        {
            throw new CommandException(
                ExitCode.NotFound, "this node belongs to no cluster yet", "see 'qublk node init --help'");
        }

        if (cluster.Leader is null)
        {
            throw new CommandException(ExitCode.TimedOut,
                "the metadata has no leader, so the volumes cannot be compared",
                "see 'qublk status'");
        }

        IReadOnlyList<NamedSchedule> schedules = volumes.All(one => one.Schedule?.Name is null) ? []
            : await session.Cluster.CallAsync(SnapshotApi.Schedules, session.Ended);
        return ApplyPlanner.Plan(volumes, cluster, mayMove, schedules);
    }

    private async Task<ApplyPlan> SettledPlanAsync(IReadOnlyList<VolumeSpec> volumes)
    {
        ApplyPlan now = await LookAsync(volumes);
        return wait.IsWaived ? now : await wait.UntilAsync(
            now,
            async _ =>
            {
                // This wait has a limit of its own: a volume may stay half created for ever.
                if (now.Awaited?.Found is { Standing: not VolumeStanding.Ready } half)
                {
                    await session.WholeAsync(wait, half.Name);
                }

                return now = await LookAsync(volumes);
            },
            plan => plan.Problems.Count > 0 ? null : plan.Awaited?.ToString());
    }

    private Task SendAsync(ApplyStep step)
    {
        (AdminClient cluster, CancellationToken ended) = (session.Cluster, session.Ended);
        (VolumeSpec wanted, string name) = (step.Wanted, step.Wanted.Name);
        return step.Kind switch
        {
            StepKind.Create => cluster.CallAsync(VolumeApi.CreateVolume, wanted.ToRequest(), ended),
            StepKind.CreateStandby => cluster.CallAsync(
                StandbyApi.CreateStandby,
                wanted.Standby! with { Access = StandbyOptions.AccessOf(wanted.Standby.Access!) }, ended),
            StepKind.SetStandby => cluster.CallAsync(
                StandbyApi.SetStandby.For(name), wanted.Standby! with { Access = null }, ended),
            StepKind.Set => cluster.CallAsync(
                VolumeApi.SetVolume.For(name),
                VolumeSetting.All.Aggregate(
                    wanted.Settings with { HasChecksums = wanted.HasChecksums },
                    (left, one) => one.UnlessIn(step.Found!, left)),
                ended),
            StepKind.Label =>
                cluster.CallAsync(VolumeApi.LabelVolume.For(name), new() { Labels = wanted.Labels }, ended),
            StepKind.SetReplicas => cluster.CallAsync(
                VolumeApi.SetVolume.For(name),
                new() { Replicas = wanted.Replicas, WriteQuorum = wanted.WriteQuorum }, ended),
            StepKind.ReplaceReplica =>
                FinishAsync(() => cluster.CallAsync(
                    VolumeApi.ReplaceReplica.For(name, step.Leaving), Leaving(step), ended)),
            StepKind.AddReplica =>
                FinishAsync(() => cluster.CallAsync(VolumeApi.AddReplica.For(name), step.Replica, ended)),
            StepKind.RemoveReplica =>
                FinishAsync(() =>
                    cluster.CallAsync(VolumeApi.RemoveReplica.For(name, step.Leaving), Leaving(step), ended)),
            StepKind.SetQuorum =>
                cluster.CallAsync(VolumeApi.SetVolume.For(name),
                    new VolumeSettings { WriteQuorum = wanted.WriteQuorum }, ended),
            StepKind.Resize => cluster.CallAsync(
                VolumeApi.ResizeVolume.For(name), new ResizeRequest(wanted.SizeBytes!.Value), ended),
            StepKind.Detach =>
                cluster.CallAsync(VolumeApi.DetachVolume.For(name), new DetachRequest(), ended),
            StepKind.Move =>
                ServeAsync(() => cluster.CallAsync(
                    VolumeApi.MoveVolume.For(name), new MoveRequest(step.Attachment.Node!), ended)),
            StepKind.Reattach =>
                ServeAsync(() => ReattachAsync(name, step.Found!.Attachment!, step.Attachment)),
            StepKind.Attach =>
                ServeAsync(() => cluster.CallAsync(VolumeApi.AttachVolume.For(name), step.Attachment, ended)),
            StepKind.Delete => cluster.CallAsync(
                (step.Found!.Standby is null ? VolumeApi.DeleteVolume : StandbyApi.DeleteStandby).For(name),
                ended),
            StepKind.CreateService =>
                RunAsync(cluster.CallAsync(ServiceApi.CreateService, wanted.Service!, ended)),
            StepKind.SetService =>
                RunAsync(cluster.CallAsync(ServiceApi.SetService.For(name), wanted.Service!, ended)),
            StepKind.DeleteService => cluster.CallAsync(ServiceApi.DeleteService.For(name), ended),
            StepKind.SetSchedule => session.SetAsync(wanted.Schedule!),
            StepKind.DeleteSchedule => session.ClearAsync(wanted.Schedule!),
            _ => throw new InvalidOperationException($"{step.Kind} is no request"),
        };
    }

    private async Task RunAsync(Task<ServiceView> changed) =>
        await ServiceCommands.SettleAsync(session, wait, await changed);

    private async Task FinishAsync(Func<Task<JobView>> begin)
    {
        JobView job = await begin();
        if (!wait.IsWaived && await session.WatchAsync(wait, job) is { Stage: JobStage.Failed } failed)
        {
            throw new CommandException(JobWatch.CodeOf(failed), failed.Step);
        }
    }

    private async Task ServeAsync(Func<Task<VolumeView>> attach) =>
        NvmeOptions.Warn(await session.SettleAsync(wait, await attach(), isAttached: true), session.Output);

    // Ctrl-C does not end this between the two requests, so that the volume is not left detached.
    private async Task<VolumeView> ReattachAsync(string volume, AttachmentView before, AttachRequest wanted)
    {
        _ = await session.Cluster.CallAsync(
            VolumeApi.DetachVolume.For(volume), new DetachRequest(), CancellationToken.None);
        try
        {
            return await session.Cluster.CallAsync(
                VolumeApi.AttachVolume.For(volume), wanted, CancellationToken.None);
        }
        catch (CommandException failure)
        {
            AttachRequest former = Frontends.RequestOf(before);
            bool isBack = former.HasFrontends() && await Idempotency.FindAsync(
                () => session.Cluster.CallAsync(
                    VolumeApi.AttachVolume.For(volume), former, CancellationToken.None)) is not null;
            throw new CommandException(
                failure.Code,
                $"{failure.Message}; the volume is {(isBack ? "attached as before" : "detached")}");
        }
    }

    private ReplicaRequest Leaving(ApplyStep step) =>
        step.Replica with { DropSnapshots = session.Value(AdminVerb.DropSnapshots) };
}
