using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Upkeep;

/// <summary>Decides about a step of a job. It may end the step by a <see cref="CommandException"/>.</summary>
internal delegate Decision StepPlan(Goal goal, DueStep due);

/// <param name="Job">Null for upkeep that is no job.</param>
internal sealed record PlannedAction(GoalMemory Memory, Act Act, ulong? Job, long AtMs);

/// <summary>The result of one round.</summary>
internal sealed class Plan
{
    public List<PlannedAction> Actions { get; } = [];

    public List<JobProgressReport> Progress { get; } = [];

    /// <summary>What is done for each volume, or why that waits.</summary>
    public List<ControlNote> Notes { get; } = [];

    public List<Exception> Defects { get; } = [];
}

/// <summary>
/// Decides all of the cluster's own work but failovers (docs/internals/daemon.md). In each round it takes
/// the next action for every goal from the present state, the least redundant volume first. No threads,
/// clocks or I/O; one call at a time.
/// </summary>
internal sealed class Planner(ControlOptions options, StepPlan planStep)
{
    // How many replicas one job moves at a time, if they get slots.
    private const int MostOpenSteps = 64;

    private readonly CopyBudget _budget = new(options.RebuildSlots);
    private readonly Chores _chores = new(options);
    private List<DueStep> _steps = [];
    private HashSet<GoalMemory> _goals = [];

    public bool HasJobs => _steps.Count > 0;

    public bool HasGoals => _goals.Count > 0;

    /// <summary>What the reports must cover; null for all volumes.</summary>
    public ReportScope? Scope => _chores.Memories.Count == 1 && !_steps.Exists(one => one.Job.ChecksStop)
        ? new(_chores.Memories.Keys.First()) : null;

    public bool Pursues(GoalMemory goal) => _goals.Contains(goal);

    /// <param name="result">The action's answer, or the exception of its failure.</param>
    public static void Complete(PlannedAction action, object? result, long nowMs)
    {
        var ofHost = result as HostFailure;
        if (ofHost is not null)
        {
            action.Memory.NoteFailedHost(ofHost.Node);
            result = ofHost.Failure;
        }

        ActionResult? last = action.Memory.Results.GetValueOrDefault(action.Act.Key);
        bool isRetry = last is { Failure: not null } && action.AtMs - last.AtMs <= Goal.GoneMs;
        action.Memory.Results[action.Act.Key] =
            new(result, result as CommandException, nowMs, isRetry ? last!.FailingSinceMs : action.AtMs)
            {
                IsDueToHost = ofHost is not null,
            };
        action.Memory.IsActing = false;
    }

    /// <summary>Finds the goals. The nodes need to be observed only if there are some.</summary>
    /// <param name="due">The jobs that this node has to carry out.</param>
    public void Collect(UpkeepFacts facts, IEnumerable<JobRecord> due)
    {
        var before = _steps.ToDictionary(one => (one.Job.Id, one.Index), one => one.Memory);
        _steps = [];
        foreach (JobRecord job in due)
        {
            HashSet<string> open = new(StringComparer.Ordinal);
            for (int at = 0; at < job.Steps.Count && open.Count < MostOpenSteps; at++)
            {
                // Only the replacements of different volumes do not depend on each other.
                bool isCopy = job.Steps[at].Kind == JobStepKind.AddReplica;
                if (at > 0 && (!isCopy || job.Steps[0].Kind != JobStepKind.AddReplica))
                {
                    break;
                }

                int index = job.Ended + at;
                GoalMemory memory = before.GetValueOrDefault((job.Id, index)) ??
                    new() { IsFirstRun = before.ContainsKey((job.Id, index - 1)) };
                if (memory.Outcome is not null || open.Add(job.Steps[at].Volume))
                {
                    _steps.Add(new DueStep(job, index, memory));
                }
            }
        }

        _chores.Collect(facts, _steps);
        _goals = [.. _steps.Select(one => one.Memory), .. _chores.Memories.Values];
        _budget.Free(owner => !Pursues(owner));
    }

    /// <param name="observed">The state of the last <see cref="Collect"/>, with newer reports.</param>
    public Plan Decide(ObservedCluster observed, long nowMs, long unixMs)
    {
        var plan = new Plan();
        var round = new PlanRound(observed, options, _budget, nowMs, unixMs);
        ILookup<string, DueStep> steps = _steps.ToLookup(one => one.Step.Volume, StringComparer.Ordinal);

        // Copies that are under way come first, so that a new leader counts their slots.
        foreach (VolumeRecord volume in observed.State.Volumes
            .Where(one => _chores.Memories.ContainsKey(one.Id))
            .OrderByDescending(one => one.Replicas.Count > one.WholeGroup.Replicas.Count)
            .ThenBy(one => UrgencyOf(one, observed))
            .ThenBy(one => one.Policies.Scrub?.DueMs(one.Id, unixMs)))
        {
            DecideVolume(round, volume, [.. steps[volume.Id]], plan);
        }

        foreach (IGrouping<ulong, DueStep> job in _steps.GroupBy(one => one.Job.Id))
        {
            DecideJob(round, [.. job], plan);
        }

        return plan;
    }

    private static (bool IsWhole, int Copies) UrgencyOf(VolumeRecord volume, ObservedCluster observed)
    {
        int sound = observed.SoundIn(volume, volume.WholeGroup);
        return sound == volume.WholeGroup.Replicas.Count ? (true, 0) : (false, sound);
    }

    private void DecideVolume(PlanRound round, VolumeRecord volume, DueStep[] steps, Plan plan)
    {
        bool isWhole = UrgencyOf(volume, round.Observed).IsWhole;
        Goal GoalOf(GoalMemory memory)
        {
            memory.IsRepair = !isWhole;
            return new(round, volume, Array.FindAll(steps, one => one.Memory.Outcome is null), memory);
        }

        // A job that has just begun takes over the slot that was reserved for it.
        GoalMemory chores = _chores.Memories[volume.Id];
        _budget.Free(owner => owner == chores && (!chores.IsActing || steps.Length > 0));
        foreach (DueStep due in steps.Where(one => one.Memory is { Outcome: null, IsActing: false }))
        {
            due.Memory.First ??= volume;
            _budget.Free(owner => owner == due.Memory);
            Goal goal = GoalOf(due.Memory);
            Decision decision = Limited(goal, due.Job, Guarded(() => DecideStep(goal, due), plan)!);
            if (decision is End end)
            {
                due.Memory.Outcome =
                    end.IsReached ? end : end with { Text = end.Text + due.Step.RemainsIn(volume) };
                _budget.Free(owner => owner == due.Memory);
            }

            Adopt(decision, due.Memory, due.Job.Id, round, plan);
        }

        if (!chores.IsActing)
        {
            chores.First = volume;
            Adopt(Guarded(() => _chores.Decide(GoalOf(chores), steps), plan), chores, null, round, plan);
        }

        if (chores.Last is Wait or End)
        {
            EventKind kind = chores.Last is Wait wait ? wait.Event : EventKinds.ControlFailed;
            plan.Notes.Add(new ControlNote(kind, volume.Name, chores.Last.Text));
        }

        plan.Notes.AddRange(steps.Where(one => one.Memory is { Outcome: null, Last: not null }).Select(
            one => new ControlNote(
                EventKinds.None, volume.Name,
                $"job {one.Job.Id} ({one.Job.Title}): {one.Memory.Last!.Text}")));
    }

    private static End Deleted(JobStep step) =>
        new("the volume was deleted meanwhile", step.Kind == JobStepKind.Restore
            ? ExitCode.NotFound : ExitCode.Success);

    private Decision DecideStep(Goal goal, DueStep due) => goal.Volume.Standing switch
    {
        VolumeStanding.Deleting => Deleted(due.Step),
        VolumeStanding.Creating =>
            new Wait(ClusterRules.NotReady(goal.Volume), Goal.ShortLimitMs, ExitCode.Busy),
        _ when due.Job.IsCancelled => new End(JobRecord.Cancelled, ExitCode.Failure),
        _ => planStep(goal, due),
    };

    // A defect must not stop the daemon, because each next leader would meet it too.
    private static Decision? Guarded(Func<Decision?> decide, Plan plan)
    {
        try
        {
            return decide();
        }
        catch (CommandException refusal)
        {
            return new End(refusal.Message, refusal.Code);
        }
        catch (Exception defect) when (defect is not OutOfMemoryException)
        {
            plan.Defects.Add(defect);
            return new End($"this program has a defect: {defect.Message}", ExitCode.Failure);
        }
    }

    // Ends a wait at its limit. Until then, it says how the operator can end it.
    private static Decision Limited(Goal goal, JobRecord job, Decision decision)
    {
        long waitedMs = goal.UnchangedMs(GoalTimer.Wait, (decision is Wait, (decision as Wait)?.LimitMs));
        if (decision is not Wait wait)
        {
            return decision;
        }

        if (waitedMs >= wait.LimitMs)
        {
            return new End(wait.Text, wait.Code);
        }

        string limit = wait.LimitMs is { } ms ? $" for up to {Durations.Format(ms / 1000)}" : "";
        return wait with
        {
            Text = $"waiting{limit}, because {wait.Text}; to end the wait: qublk job cancel {job.Id}",
        };
    }

    private static void Adopt(Decision? decision, GoalMemory memory, ulong? job, PlanRound round, Plan plan)
    {
        memory.Last = decision;
        if (decision is Act action)
        {
            memory.IsActing = true;
            plan.Actions.Add(new PlannedAction(memory, action, job, round.NowMs));
        }
    }

    private void DecideJob(PlanRound round, DueStep[] steps, Plan plan)
    {
        (ClusterState state, DueStep first) = (round.Observed.State, steps[0]);
        (JobRecord job, GoalMemory memory) = (first.Job, first.Memory);
        string About(DueStep due, string text) =>
            state.VolumeWithId(due.Step.Volume) is { Name: var name } && name != job.Subject
                ? $"volume {name}: {text}" : text;

        GoalMemory? chores = _chores.Memories.GetValueOrDefault(first.Step.Volume);
        if (chores is null && memory is { Outcome: null, IsActing: false })
        {
            Decision decision = first.Step.Kind == JobStepKind.RemoveNode && !job.IsCancelled
                ? NodePlans.Remove(state, first) : Deleted(first.Step);
            memory.Outcome = decision as End;
            Adopt(decision, memory, job.Id, round, plan);
        }

        // Whoever waits for the job should find its learner and its temporary attachment gone.
        Decision? last = null;
        if (memory is { Outcome: { } outcome, IsActing: false } && (chores is not { IsActing: true } ||
            memory.UnchangedMs(GoalTimer.Ended, true, round.NowMs) > Goal.ShortLimitMs))
        {
            last = !outcome.IsReached ? outcome : NodePlans.LateArrival(state, job) ??
                Guarded(() => NodePlans.ConfirmStop(round, first), plan) ?? outcome;
        }

        if (last is End end)
        {
            ActionResult? undo = chores?.Results.GetValueOrDefault(ActionKind.DropReplica);
            string orphan = memory.Learner is not null && undo?.Value is string remark ? remark : "";
            string text = end.IsReached ? end.Text : About(first, end.Text + orphan);
            var command = new EndJobStep(job.Id, first.Index, text, (int)end.Code);
            Act record = new(
                ActionKind.EndJobStep, "finishing",
                async (operations, over) => await operations.Jobs.EndAsync(command, over));
            Adopt(record, memory, job.Id, round, plan);
        }

        DueStep? shown = steps.Where(one => one.Memory is { Outcome: null, Last: not null })
            .MinBy(one => one.Memory.Last is Wait);
        double?[] parts =
            [.. steps.Select(one => one.Memory.Outcome is { IsReached: true } ? 1 : one.Memory.Last?.Part)];
        plan.Progress.Add(new JobProgressReport(
            job.Id,
            shown is null ? (last as Progress)?.Text ?? "finishing" : About(shown, shown.Memory.Last!.Text),
            parts.Any(part => part is not null) ? parts.Sum() : null));
    }
}
