using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>Carries out the cluster's jobs while this node leads the metadata.</summary>
internal sealed class JobRunner(ClusterAccess cluster, JobRegistry jobs, JobSteps steps, TimeProvider time)
{
    private static readonly TimeSpan s_lookPause = TimeSpan.FromSeconds(1);

    // Longer than a command needs to resize a detached volume.
    private static readonly TimeSpan s_abandonedAfter = TimeSpan.FromSeconds(10);

    // When each unfinished change was first seen; null once it has had its job.
    private Dictionary<(string Volume, ulong Configuration, string? Restore), long?> _unfinished = [];

    private ILogger Log => cluster.Log;

    /// <summary>Runs until it is cancelled.</summary>
    public async Task RunAsync(CancellationToken ending)
    {
        var running = new Dictionary<ulong, Task>();
        while (!ending.IsCancellationRequested)
        {
            Task changed = jobs.Changed;
            running = running.Where(pair => !pair.Value.IsCompleted).ToDictionary();
            foreach (JobRecord job in jobs.All.Where(
                job => jobs.IsDueHere(job) && !running.ContainsKey(job.Id)))
            {
                running[job.Id] = RunAsync(job.Id, ending);
            }

            await AdoptAbandonedAsync(ending).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await changed.WaitAsync(s_lookPause, time, ending)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // Ends with an exception if the leadership or the metadata is lost. The step is then run again.
    private async Task RunAsync(ulong id, CancellationToken ending)
    {
        using Activity? span = Spans.Begin("job")
            ?.SetTag("qublk.job.id", (long)id).SetTag("qublk.job.title", jobs.Find(id)?.Title);
        try
        {
            int? nextStep = null;
            while (jobs.Find(id) is { } job && jobs.IsDueHere(job))
            {
                var work = new JobWork(
                    (step, part) => Say(job, step, part),
                    () => jobs.Find(id) is { } now && now.Ended == job.Ended && jobs.IsDueHere(now),
                    time, ending)
                {
                    IsFirstRun = job.Ended == nextStep,
                };
                nextStep = job.Ended + 1;
                EndJobStep end = await StepAsync(job, work);
                span.Fail(end.ExitCode == 0 ? null : end.Result);
                await jobs.EndAsync(end, ending);
            }
        }
        catch (Exception failure)
        {
            span.Fail($"interrupted: {failure.Message}");
            throw;
        }
        finally
        {
            _ = cluster.Node.Jobs.TryRemove(id, out _);
        }
    }

    private async Task<EndJobStep> StepAsync(JobRecord job, JobWork work)
    {
        string? volume = VolumeOf(job);
        string kind = JsonNamingPolicy.KebabCaseLower.ConvertName(job.Steps[0].Kind.ToString());
        using Activity? span = Spans.Within(kind)?.SetTag(Spans.Volume, volume);
        JobLog.Step(Log, job, volume, $"{kind} begins");
        try
        {
            string result = await steps.RunAsync(job.Steps[0], work);
            JobLog.Step(Log, job, volume, $"done: {result}");
            return new EndJobStep(job.Id, job.Ended, result, 0);
        }
        catch (Exception failure)
        {
            span.Fail(failure.Message);
            JobLog.Step(Log, job, volume, $"not done: {failure.Message}");
            if (failure is OperationCanceledException or MetadataException)
            {
                throw;
            }

            work.ThrowIfEnded();
            return new EndJobStep(
                job.Id, job.Ended, About(job, failure.Message),
                (int)(ExitCodes.Of(failure) ?? ExitCode.Failure));
        }
    }

    private void Say(JobRecord job, string text, double? part)
    {
        string step = About(job, text);
        if (cluster.Node.Jobs.GetValueOrDefault(job.Id)?.Step != step)
        {
            JobLog.Step(Log, job, VolumeOf(job), text);
        }

        cluster.Node.Jobs[job.Id] = new(job.Id, step, part);
    }

    private string About(JobRecord job, string text) =>
        VolumeOf(job) is { } volume && volume != job.Subject ? $"volume {volume}: {text}" : text;

    private string? VolumeOf(JobRecord job) =>
        cluster.Metadata.State.Volumes.FirstOrDefault(one => one.Id == job.Steps[0].Volume)?.Name;

    private static bool IsRestoring(VolumeRecord volume) => volume.Restore is { Problem: null };

    private static (string, ulong, string?) KeyOf(VolumeRecord volume) =>
        (volume.Id, volume.Configuration.Number, volume.Restore?.Id);

    // A resize or a new write quorum is recorded as a configuration, which the writer applies. A detached
    // volume has no writer if the daemon that was asked has died, or keeps its temporary one. A restore
    // may likewise be recorded without its job. A standby's rounds end their writers themselves.
    private async Task AdoptAbandonedAsync(CancellationToken ending)
    {
        VolumeRecord[] volumes = !cluster.Metadata.IsLeader ? [] : [.. cluster.Metadata.State.Volumes.Where(
            volume => volume.Standing == VolumeStanding.Ready && (IsRestoring(volume) ||
                (volume.Filling is null && (volume.Attachment is { } attachment
                    ? attachment.IsTemporary && volume.Role != SiteRole.Standby : volume.IsChanging))))];
        _unfinished = volumes.Select(KeyOf)
            .ToDictionary(key => key, key => _unfinished.GetValueOrDefault(key, time.GetTimestamp()));
        foreach (VolumeRecord volume in volumes)
        {
            (string, ulong, string?) key = KeyOf(volume);
            if (_unfinished[key] is { } since && time.GetElapsedTime(since) > s_abandonedAfter &&
                !jobs.All.Any(job => job.Steps.Any(step => step.Volume == volume.Id)) &&
                await cluster.Node.Levels.AllowsAsync(ClusterRules.JobsLevel, ending))
            {
                _ = await jobs.BeginAsync(
                    IsRestoring(volume) ? JobRecord.Restore([volume]) : JobRecord.Finish(volume), ending);
                _unfinished[key] = null;
            }
        }
    }
}
