using System.CommandLine;
using Spectre.Console;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli;

/// <summary>Watches a job of the daemon until it ends or the operator stops waiting.</summary>
internal static class JobWatch
{
    /// <summary>Adds the options that say how long a command waits.</summary>
    public static Command BeginsWork(this Command command)
    {
        CommandWait.AddTo(command);
        return command;
    }

    /// <summary>Shows a job's progress and result.</summary>
    /// <param name="session">The run of the verb.</param>
    /// <param name="isChanged">Whether it has anything to do; null if the command only watches it.</param>
    /// <param name="volume">The volume whose replicas --wait waits for; null for none.</param>
    /// <returns>The exit code.</returns>
    public static Task<int> FollowAsync(
        this AdminSession session, JobView job, bool? isChanged = true, string? volume = null) =>
        session.FollowAsync(job, isChanged, async wait =>
        {
            if (volume is not null)
            {
                await SettleAsync(session, wait, volume);
            }
        });

    /// <summary>The same, with what --wait waits for after the job is done.</summary>
    /// <param name="needed">Volumes that must then be in sync, even without --wait.</param>
    public static async Task<int> FollowAsync(
        this AdminSession session, JobView job, bool? isChanged, Func<CommandWait, Task> settle,
        params string[] needed)
    {
        using var wait = new CommandWait(session);
        if (wait.IsWaived)
        {
            return session.Answer(isChanged, job, AdminJson.Default.JobView, Begun);
        }

        try
        {
            job = await session.WatchAsync(wait, job);
        }
        catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
        {
            return session.Output.Fail(ExitCode.Interrupted, $"stopped waiting; {Continues(job)}");
        }

        if (job.Stage == JobStage.Failed && !session.Output.IsJson)
        {
            return session.Output.Fail(CodeOf(job), Line(job));
        }

        foreach (string volume in job.Stage == JobStage.Done ? needed : [])
        {
            await session.UntilInSyncAsync(wait, volume);
        }

        if (job.Stage == JobStage.Done && wait.IsFull)
        {
            await settle(wait);
        }

        _ = session.Answer(
            isChanged, job, AdminJson.Default.JobView, (last, output) => output.Say(Line(last)));
        return (int)CodeOf(job);
    }

    /// <summary>Shows a job's progress, and returns the job when it has ended.</summary>
    public static Task<JobView> WatchAsync(this AdminSession session, CommandWait wait, JobView job) =>
        wait.LimitAsync(
            ended => session.Output.Progress(session.Context.Time) is { } progress
                ? DrawAsync(session with { Ended = ended }, job, progress)
                : TellAsync(session with { Ended = ended }, job),
            () => Continues(job));

    /// <summary>The exit code for a job that has ended.</summary>
    public static ExitCode CodeOf(JobView job) =>
        job is { Stage: JobStage.Failed, ExitCode: 0 } ? ExitCode.Failure : (ExitCode)job.ExitCode;

    private static async Task SettleAsync(AdminSession session, CommandWait wait, string volume) =>
        _ = await session.SettleAsync(
            wait, await session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended));

    private static async Task<JobView> DrawAsync(AdminSession session, JobView job, Progress progress)
    {
        progress.AutoClear(true).HideCompleted(false).Columns(
            new TaskDescriptionColumn { Alignment = Justify.Left }, new ProgressBarColumn(),
            new PercentageColumn(), new SpinnerColumn());
        return await progress.StartAsync(async context =>
        {
            ProgressTask bar = context.AddTask(Markup.Escape(Line(job)), maxValue: 1);
            return await PollAsync(session, job, now =>
            {
                bar.Description = Markup.Escape(Line(now));
                bar.IsIndeterminate = now.Progress is null;
                bar.Value = now.Progress ?? 0;
            });
        });
    }

    // Prints a line per step; the caller prints the last step as the result.
    private static Task<JobView> TellAsync(AdminSession session, JobView job)
    {
        string said = "";
        return PollAsync(session, job, now =>
        {
            if (!session.Output.IsJson && now.Stage == JobStage.Running && now.Step != said)
            {
                session.Output.Remark(Line(now));
                said = now.Step;
            }
        });
    }

    private static async Task<JobView> PollAsync(AdminSession session, JobView job, Action<JobView> show)
    {
        show(job);
        while (job.Stage == JobStage.Running)
        {
            job =
                await session.Cluster.CallAsync(ClusterApi.Job.For(job.Id).Since(job.Version), session.Ended);
            show(job);
        }

        return job;
    }

    private static string Continues(JobView job) => $"the job continues, watch it with 'qublk job {job.Id}'";

    private static void Begun(JobView job, Output output) =>
        output.Say($"job {job.Id} ({job.Title}): {job.Step}; watch it with 'qublk job {job.Id}'");

    private static string Line(JobView job) => $"{job.Title}: {job.Step}";
}
