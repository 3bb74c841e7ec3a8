using System.CommandLine;
using Spectre.Console;
using Ublk.Node.Common;
using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <summary>Watches a job of the daemon until it ends or the operator stops waiting.</summary>
internal static class JobWatch
{
    /// <summary>Returns without waiting for the job.</summary>
    public static Option<bool> NoWait { get; } = new("--no-wait")
    {
        Description = "Do not wait for the job to finish; watch it with 'qublk job ID'",
    };

    /// <summary>Adds the options of commands that start a job.</summary>
    /// <param name="command">The verb.</param>
    public static Command BeginsWork(this Command command)
    {
        command.Options.Add(NoWait);
        return command;
    }

    /// <summary>Shows a job's progress and result.</summary>
    /// <param name="session">The run of the verb.</param>
    /// <param name="job">The job.</param>
    /// <returns>The exit code.</returns>
    public static async Task<int> FollowAsync(this AdminSession session, JobView job)
    {
        if (session.Value(NoWait))
        {
            return session.Answer(job, AdminJson.Default.JobView, Begun);
        }

        try
        {
            JobView last = session.Output.Progress(session.Around.Time) is { } progress
                ? await DrawAsync(session, job, progress).ConfigureAwait(false)
                : await TellAsync(session, job).ConfigureAwait(false);
            return Ended(session, last);
        }
        catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
        {
            return session.Output.Fail(ExitCode.Interrupted,
                $"stopped waiting; the job continues, watch it with 'qublk job {job.Id}'");
        }
    }

    private static async Task<JobView> DrawAsync(AdminSession session, JobView job, Progress progress)
    {
        progress.AutoClear(true).HideCompleted(false).Columns(
            new TaskDescriptionColumn { Alignment = Justify.Left }, new ProgressBarColumn(),
            new PercentageColumn(), new SpinnerColumn());
        return await progress.StartAsync(async context =>
        {
            ProgressTask bar = context.AddTask(Markup.Escape(Line(job)), maxValue: 1);
            return await WatchAsync(session, job, now =>
            {
                bar.Description = Markup.Escape(Line(now));
                bar.IsIndeterminate = now.Progress is null;
                bar.Value = now.Progress ?? 0;
            }).ConfigureAwait(false);
        }).ConfigureAwait(false);
    }

    // Prints a line per step; the caller prints the last step as the result.
    private static Task<JobView> TellAsync(AdminSession session, JobView job)
    {
        string said = "";
        return WatchAsync(session, job, now =>
        {
            if (!session.Output.IsJson && now.Stage == JobStage.Running && now.Step != said)
            {
                session.Output.Remark(Line(now));
                said = now.Step;
            }
        });
    }

    private static async Task<JobView> WatchAsync(AdminSession session, JobView job, Action<JobView> show)
    {
        show(job);
        while (job.Stage == JobStage.Running)
        {
            job = await session.Cluster.JobAsync(job.Id, job.Version, session.Ended).ConfigureAwait(false);
            show(job);
        }

        return job;
    }

    private static int Ended(AdminSession session, JobView job)
    {
        var code = (ExitCode)job.ExitCode;
        if (job.Stage == JobStage.Failed && code == ExitCode.Success)
        {
            code = ExitCode.Failure;
        }

        if (job.Stage == JobStage.Failed && !session.Output.IsJson)
        {
            return session.Output.Fail(code, Line(job));
        }

        session.Answer(job, AdminJson.Default.JobView, (last, output) => output.Say(Line(last)));
        return (int)code;
    }

    private static void Begun(JobView job, Output output) =>
        output.Say($"job {job.Id} ({job.Title}): {job.Step}; watch it with 'qublk job {job.Id}'");

    private static string Line(JobView job) => $"{job.Title}: {job.Step}";
}
