using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Upkeep;

/// <summary>
/// Observes the cluster for the <see cref="Planner"/>, and runs its actions. Decides nothing.
/// </summary>
internal sealed partial class PlannerLoop(ClusterOperations operations, StepPlan planStep, TimeProvider time)
{
    private const long ShortestPauseMs = 40, LongestBreakMs = 500, IdlePauseMs = 2000;

    // A node that was frozen, or without metadata, must not find all its limits expired.
    private const long LongestRoundMs = 4000;

    private readonly ClusterAccess _cluster = operations.Cluster;
    private readonly Planner _planner = new(operations.Cluster.Node.Control.Options, planStep);
    private readonly JobTraces _traces = new(operations.Cluster.Log);
    private readonly List<(
        PlannedAction Action, Task<object?> Result, CancellationTokenSource Over)> _running = [];
    private (ulong Revision, long AtMs) _change;
    private long _roundAt = time.GetTimestamp();
    private long _nowMs;

    private long RoundMs => (long)time.GetElapsedTime(_roundAt).TotalMilliseconds;

    public async Task RunAsync(CancellationToken ending)
    {
        while (!ending.IsCancellationRequested)
        {
            Task changed = operations.Jobs.Changed;
            if (IsBusy() || RoundMs >= IdlePauseMs)
            {
                await RoundAsync(ending);

                // Reports cost much in a large cluster, so it is not observed without a break.
                await Task.Delay(TimeSpan.FromMilliseconds(Math.Min(RoundMs, LongestBreakMs)), time, ending);
            }

            // Most waits end soon after a change of the metadata.
            long pauseMs =
                IsBusy() ? Math.Min((_nowMs - _change.AtMs) / 6, IdlePauseMs) : IdlePauseMs - RoundMs;
            _ = await Task.WhenAny([
                changed, .. _running.Select(one => one.Result),
                Task.Delay(TimeSpan.FromMilliseconds(Math.Max(ShortestPauseMs, pauseMs)), time, ending)]);
        }
    }

    [LoggerMessage(Level = LogLevel.Error, Message = "the planner has met a defect of this program")]
    private static partial void Failed(ILogger log, Exception failure);

    private bool IsBusy() =>
        _planner.HasJobs || _running.Count > 0 || operations.Jobs.All.Any(operations.Jobs.IsDueHere);

    private async Task RoundAsync(CancellationToken ending)
    {
        (_nowMs, _roundAt) = (_nowMs + Math.Min(RoundMs, LongestRoundMs), time.GetTimestamp());

        // Only now, so that a goal is never planned from reports that are older than its last action.
        foreach (var ended in _running.FindAll(one => one.Result.IsCompleted))
        {
            _ = _running.Remove(ended);
            ended.Over.Dispose();
            Planner.Complete(ended.Action, await ended.Result, _nowMs);
        }

        _ = Collect();
        Plan plan = _planner.HasGoals ? await PlanAsync(ending) : new();
        foreach (var outdated in _running.Where(one => !_planner.Pursues(one.Action.Memory)))
        {
            await outdated.Over.CancelAsync();
        }

        foreach (ControlNote note in plan.Notes.Where(one => one.Kind != EventKinds.None).ExceptBy(
            _cluster.Node.Work.Notes.Select(one => (one.Kind, one.Subject)), one => (one.Kind, one.Subject)))
        {
            _cluster.Tell(note.Subject, note.Kind, note.Text);
        }

        (_cluster.Node.Work.Notes, _cluster.Node.Work.Jobs) = (plan.Notes, plan.Progress);
        plan.Defects.ForEach(defect => Failed(_cluster.Log, defect));
        _traces.Follow(plan.Progress, operations.Jobs.Find, _cluster.Metadata.State);
        foreach (PlannedAction action in plan.Actions)
        {
            var over = CancellationTokenSource.CreateLinkedTokenSource(ending);
            _running.Add((action, ActAsync(action, over.Token), over));
        }
    }

    private async Task<Plan> PlanAsync(CancellationToken ending)
    {
        // A new leader's copy may lack the last change, and a deposed one's is old.
        if (await _cluster.NewestAsync(ending) is not (_, { } leader))
        {
            return new();
        }

        UpkeepFacts facts = Collect();
        _change = facts.State.Revision == _change.Revision ? _change : (facts.State.Revision, _nowMs);
        ObservedCluster observed =
            await _cluster.ObserveAsync(
                facts.State, leader, _ => true, QueryTimeout.Long, ending, _planner.Scope);
        return RoundMs > Goal.GoneMs ? new() : _planner.Decide(observed, _nowMs, facts.UnixMs);
    }

    private UpkeepFacts Collect()
    {
        ClusterState state = _cluster.Metadata.State;
        NodeRecord[] expected = [.. state.Nodes.Where(node => node.Maintenance is null)];
        Heartbeat[] beats =
            [.. state.Nodes.Select(node => _cluster.Node.Control.BeatOf(node.Id)).OfType<Heartbeat>()];
        var facts = new UpkeepFacts(
            state, _cluster.Metadata.IsLeader, state.Jobs,
            [.. expected.Select(node => node.Id).Where(_cluster.Node.Control.IsLost)],
            [.. beats.Where(beat => expected.Any(node => node.Id == beat.Node))
                .SelectMany(beat => beat.BadDisks ?? [], (beat, disk) => (beat.Node, disk))],
            _nowMs, time.GetUtcNow().ToUnixTimeMilliseconds())
        {
            Openings = [.. beats.Select(beat => (beat.Node, beat.Nonce, beat.Reopenings))],
        };
        _planner.Collect(facts, state.Jobs.Where(operations.Jobs.IsDueHere));
        return facts;
    }

    // Returns the action's answer, or its failure.
    private async Task<object?> ActAsync(PlannedAction action, CancellationToken over)
    {
        Activity.Current = _traces.StepOf(action.Job);
        using Activity? span = action.Job is null ? Spans.Begin("repair") : null;
        _ = span?.SetTag(Spans.Volume, action.Memory.First?.Name).SetTag("qublk.reason", action.Act.Text);
        try
        {
            return await action.Act.RunAsync(operations, over);
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            span.Fail(failure.Message);
            ExitCode? code =
                failure is MetadataException or OperationCanceledException
                    ? ExitCode.TimedOut : ExitCodes.Of(failure);
            if (code is null)
            {
                Failed(_cluster.Log, failure);
            }

            await Task.Delay(TimeSpan.FromMilliseconds(ShortestPauseMs), time, CancellationToken.None);
            return new CommandException(code ?? ExitCode.Failure, failure.Message);
        }
    }
}
