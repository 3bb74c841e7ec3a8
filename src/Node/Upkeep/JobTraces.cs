using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Logging;

namespace Ublk.Node.Upkeep;

/// <summary>The spans and debug messages of the jobs that this node carries out.</summary>
internal sealed class JobTraces(ILogger log)
{
    private readonly Dictionary<ulong, Trace> _traces = [];

    public Activity? StepOf(ulong? job) => _traces.GetValueOrDefault(job ?? 0)?.Step;

    public void Follow(List<JobProgressReport> reports, Func<ulong, JobRecord?> find, ClusterState state)
    {
        foreach ((ulong id, Trace trace) in _traces.ToArray())
        {
            JobRecord? job = find(id);
            string? failure = job?.ExitCode == trace.Record.ExitCode ? null : job?.Result;
            trace.Step.Fail(failure);
            trace.Job.Fail(failure);
            if (!reports.Exists(report => report.Job == id))
            {
                trace.Job.Fail(job is { IsRunning: true } ? "interrupted" : null);
                trace.Step?.Dispose();
                trace.Job?.Dispose();
                _ = _traces.Remove(id);
            }
        }

        foreach (JobProgressReport report in reports)
        {
            if (find(report.Job) is { IsRunning: true } job)
            {
                Follow(job, state.VolumeWithId(job.Steps[0].Volume)?.Name, report.Step);
            }
        }

        Activity.Current = null;
    }

    private void Follow(JobRecord job, string? volume, string text)
    {
        Trace? last = _traces.GetValueOrDefault(job.Id);
        Activity? whole = last is not null ? last.Job
            : Spans.Begin("job")?.SetTag("qublk.job.id", (long)job.Id).SetTag("qublk.job.title", job.Title);
        Activity? step = last?.Step;
        if (last?.Record.Ended != job.Ended)
        {
            step?.Dispose();
            Activity.Current = whole;
            string kind = JsonNamingPolicy.KebabCaseLower.ConvertName(job.Steps[0].Kind.ToString());
            step = Spans.Within(kind)?.SetTag(Spans.Volume, volume);
            text = $"{kind} begins";
        }

        _traces[job.Id] = new Trace(job, whole, step, text);
        if (last?.Text != text)
        {
            LogValues.Log(
                log, LogLevel.Debug, new EventId(73, "JobStep"),
                $"job {job.Id} ({job.Title}), step {job.Ended + 1} of {job.Ended + job.Steps.Count}: {text}",
                failure: null, new("Job", job.Id), new("Volume", volume), new("Text", text));
        }
    }

    private sealed record Trace(JobRecord Record, Activity? Job, Activity? Step, string Text);
}
