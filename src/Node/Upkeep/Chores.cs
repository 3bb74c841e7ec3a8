using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;
using Ublk.Replication.Primary;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Upkeep;

/// <summary>What a node knows without asking the others.</summary>
/// <param name="Lost">The nodes that have been silent for the time of the setting 'rebuild'.</param>
/// <param name="BadDisks">The disks that did not work at their node's last heartbeat.</param>
internal sealed record UpkeepFacts(
    ClusterState State, bool Leads, IReadOnlyList<JobRecord> Jobs, IReadOnlyList<uint> Lost,
    IReadOnlyList<(uint Node, string Disk)> BadDisks, long NowMs, long UnixMs)
{
    /// <summary>Each node's entry changes whenever it has opened the files of a replica again.</summary>
    public IReadOnlyList<(uint Node, ulong Nonce, int Reopenings)> Openings { get; init; } = [];
}

/// <summary>
/// The part of the planner for what no command has asked for. It removes what ended work has left, and
/// begins the jobs that keep a volume as its settings say.
/// </summary>
internal sealed class Chores(ControlOptions options)
{
    private const long WholeForMs = 600_000;

    // The former host of a released volume is not fenced, and may write for a moment when it returns.
    private const long ReleasedWholeForMs = 60_000;

    // This node's clock may be the wrong one.
    private const long MisdatedMs = 30_000;

    private readonly JobBackoff _backoff = new(options.PatienceMs);
    private readonly ScrubDuties _scrubs = new();
    private UpkeepFacts _facts = null!;
    private Dictionary<(uint Node, string Disk), long> _badSinceMs = [];
    private Dictionary<(string Volume, uint Node), long> _remoteSinceMs = [];
    private Dictionary<(string Volume, ulong Version), long> _wholeUntilMs = [];

    /// <summary>For each volume that may need work, by its ID.</summary>
    public Dictionary<string, GoalMemory> Memories { get; private set; } = new(StringComparer.Ordinal);

    public void Collect(UpkeepFacts facts, List<DueStep> steps)
    {
        Dictionary<T, long> Since<T>(IEnumerable<T> keys, Dictionary<T, long> before)
            where T : notnull =>
                keys.ToDictionary(key => key, key => before.GetValueOrDefault(key, facts.NowMs));

        ForgetWhole(facts);
        _facts = facts;
        _badSinceMs = Since(facts.BadDisks, _badSinceMs);
        _backoff.Follow(facts.Jobs, facts.NowMs);
        _scrubs.Follow(facts.State, facts.NowMs, facts.UnixMs);
        _remoteSinceMs = Since(
            facts.State.Volumes.Where(ReplicaUpkeep.WantsLocal).Select(one => (one.Id, one.Attachment!.Node)),
            _remoteSinceMs);
        HashSet<string> busy = [.. steps.Select(one => one.Step.Volume)];
        Memories = facts.State.Volumes
            .Where(volume => busy.Contains(volume.Id) || (facts.Leads && MayNeedWork(volume)) ||
                Memories.GetValueOrDefault(volume.Id) is { IsActing: true } or { HadWriter: true })
            .ToDictionary(
                one => one.Id, one => Memories.GetValueOrDefault(one.Id) ?? new(), StringComparer.Ordinal);
    }

    /// <summary>Null if the volume needs nothing.</summary>
    /// <param name="steps">Its steps, also those that have an outcome.</param>
    public Decision? Decide(Goal goal, DueStep[] steps)
    {
        VolumeRecord volume = goal.Volume;
        goal.Memory.HadWriter =
            volume.Attachment is { IsTemporary: true } && (goal.Memory.HadWriter || steps.Length > 0);
        long unchangedMs = goal.UnchangedMs(GoalTimer.VolumeVersion, volume.Version);
        if (volume.Standing != VolumeStanding.Ready)
        {
            return volume.Standing == VolumeStanding.Deleting && unchangedMs >= options.RetryMs
                ? FinishDeletion(goal) : null;
        }

        bool isMisdated = _facts.Leads && HasMisdatedFailover(volume);
        if (goal.HasHeld(GoalTimer.MisdatedFailover, isMisdated, MisdatedMs))
        {
            var forget = new ChangeVolume(volume.Name, volume.Version) { ForgetsFailovers = true };
            return goal.Execute(
                ActionKind.ForgetFailovers, "forgetting a failover that is dated in the future", forget);
        }

        bool IsNeeded(ReplicaRecord replica) =>
            _facts.Jobs.Sum(job => job.Steps.Count(step => step.Names(replica))) >
            steps.Count(one => one.Memory.Outcome is not null && one.Step.Names(replica));
        var leftovers = new Leftovers(goal, _facts.Leads);
        if ((leftovers.DropLearner(IsNeeded, IsLost) ?? leftovers.EndWriter()) is { } tidying)
        {
            return tidying;
        }

        bool isEnding = steps.Any(one => one.Memory.Outcome is not null && one.Index == one.Job.Ended);
        return _facts.Leads && !isEnding ? NextJob(goal, unchangedMs) : null;
    }

    // Without a writer, a replica comes into doubt only when its files are opened.
    private void ForgetWhole(UpkeepFacts facts)
    {
        _wholeUntilMs = _wholeUntilMs.Where(one => facts.NowMs < one.Value).ToDictionary();
        foreach ((uint node, _, _) in facts.Openings.Except(_facts?.Openings ?? []))
        {
            foreach (VolumeRecord volume in facts.State.Volumes.Where(
                one => one.Replicas.Any(replica => replica.Node == node)))
            {
                _ = _wholeUntilMs.Remove((volume.Id, volume.Version));
            }
        }
    }

    private Decision? NextJob(Goal goal, long unchangedMs)
    {
        VolumeRecord volume = goal.Volume;
        long unfinishedMs =
            goal.UnchangedMs(GoalTimer.UnfinishedChange, (volume.Configuration.Number, volume.Restore?.Id));
        if (volume is { Restore.Problem: null, IsPaused: false } && unfinishedMs >= Leftovers.AbandonedMs &&
            !_facts.Jobs.Any(
                job => job.Steps.Any(step => step.Volume == volume.Id && step.Kind == JobStepKind.Restore)))
        {
            return Begin(goal, JobRecord.Restore([volume]));
        }

        string? obstacle = ObstacleToWork(goal);
        bool mayWork = obstacle is null;
        ReplicaRecord? lost = mayWork || goal.Steps.Any(one => one.Step.IsLeavingLost) ? null
            : volume.Replicas.FirstOrDefault(one => volume.IsWanted(one.Id) && IsLost(goal, one));
        if (goal.HasHeld(GoalTimer.HinderedRebuild, lost is not null, Goal.GoneMs))
        {
            return new Wait($"the rebuild of replica {lost!.Id} waits, because {obstacle}", LimitMs: null)
            {
                Event = EventKinds.RebuildWaits,
            };
        }

        if (volume.IsChanging)
        {
            bool isAbandoned = unfinishedMs >= Leftovers.AbandonedMs &&
                !goal.Steps.Any(one => one.Step.ChangesGroup) &&
                (volume.Attachment is not null || unchangedMs >= Goal.GoneMs);
            return mayWork && isAbandoned ? Begin(goal, JobRecord.Finish(volume)) : null;
        }

        Decision? waiting = null;
        foreach (Decision next in Proposals(goal, mayWork, unchangedMs).OfType<Decision>())
        {
            if (next is Act)
            {
                return next;
            }

            waiting ??= next;
        }

        string[] holders =
            volume.Attachment is { IsTemporary: true } ? [.. goal.Observed.HoldersOf(volume)] : [];
        if (goal.HasHeld(GoalTimer.HeldAttachment, holders.Length > 0, Goal.GoneMs))
        {
            waiting ??= new Wait($"it is attached for {Phrase.And(holders)}", LimitMs: null);
        }

        return waiting;
    }

    // A restore that has failed or was cancelled stays so until an operator acts, which may take long.
    private static bool IsAtRest(VolumeRecord volume) =>
        volume.IsComplete || volume is { Restore.Problem: not null, IsPaused: false };

    // Why the volume has no writer, and cannot get one; null if it has or can.
    private static string? ObstacleToWork(Goal goal)
    {
        (VolumeRecord volume, ObservedCluster observed) = (goal.Volume, goal.Observed);
        if (volume.Attachment is not null)
        {
            return goal.Writer is { Stage: PrimaryStage.Serving } ? null
                : observed.BrokenLinkTo(volume) ?? "the volume is attached, but not served";
        }

        if (!IsAtRest(volume))
        {
            return volume.IsPaused ? "the volume is paused" : "the volume is not filled yet";
        }

        DetachedLag lag = observed.LagOf(volume);
        if (lag.IsAheadOfMetadata)
        {
            return "the other replicas are ahead of the metadata, so only an operator may attach the volume";
        }

        if (!lag.MayAttach)
        {
            return observed.BrokenLinkTo(volume) ?? "too few other replicas answer";
        }

        return goal.State.Nodes.Any(node => node.TakesData && observed.ReportOf(node.Id) is not null)
            ? null : "no active node answers that could attach the volume";
    }

    private bool MayNeedWork(VolumeRecord volume) =>
        volume.IsChanging || volume is { Standing: VolumeStanding.Deleting } or { Restore.Problem: null } ||
        (volume.Attachment?.IsTemporary ?? !_wholeUntilMs.ContainsKey((volume.Id, volume.Version))) ||
        volume.Replicas.Any(replica => !volume.IsWanted(replica.Id) || IsLost(replica)) ||
        ReplicaUpkeep.DiffersFromPolicies(_facts.State, volume, IsSettled(volume)) ||
        _scrubs.MayBeDue(volume) || HasMisdatedFailover(volume);

    // The metadata would refuse the next failover until that date.
    private bool HasMisdatedFailover(VolumeRecord volume) =>
        volume.Failovers is { } last && WrongClock.IsAhead(last.LastMs, _facts.UnixMs);

    private bool IsLost(ReplicaRecord replica) => _facts.Lost.Contains(replica.Node) ||
        (options.RebuildMs > 0 && _badSinceMs.TryGetValue((replica.Node, replica.Disk), out long sinceMs) &&
            _facts.NowMs - sinceMs >= options.RebuildMs);

    // A node may answer without sending heartbeats.
    private bool IsLost(Goal goal, ReplicaRecord replica) =>
        IsLost(replica) &&
        (goal.Observed.ReportOf(replica.Node) is null || !_facts.Lost.Contains(replica.Node));

    // The wait is that of a rebuild, because a former host that returns by then may get the volume back.
    private bool IsSettled(VolumeRecord volume) =>
        _remoteSinceMs.TryGetValue((volume.Id, volume.Attachment?.Node ?? 0), out long sinceMs) &&
        _facts.NowMs - sinceMs >= Math.Max(options.RebuildMs, options.PatienceMs);

    private static Decision? FinishDeletion(Goal goal) => goal.Volume.Replicas.All(
        replica => goal.Observed.ReportOf(replica.Node) is not null || goal.State.Node(replica.Node) is null)
        ? goal.Act(ActionKind.DeleteVolume, "finishing a deletion",
            (operations, _) => operations.Volumes.DeleteVolumeAsync(goal.Volume, default))
        : null;

    // The most urgent first. One that has to wait does not hold up the next.
    private IEnumerable<Decision?> Proposals(Goal goal, bool mayWork, long unchangedMs)
    {
        (VolumeRecord volume, ObservedCluster observed) = (goal.Volume, goal.Observed);
        DetachedLag? lag = volume.Attachment is null ? observed.LagOf(volume) : null;
        if (lag is { IsWhole: true })
        {
            _wholeUntilMs[(volume.Id, volume.Version)] =
                _facts.NowMs + (volume.Released is null ? WholeForMs : ReleasedWholeForMs);
            _backoff.Forget(JobRecord.CatchUp(volume).Title);
        }

        bool isFree = mayWork && !_facts.Jobs.Any(job => job.Concerns(volume)) && !DrillVolume.Is(volume) &&
            IsAtRest(volume) && volume.Sharing is null;
        var upkeep =
            new ReplicaUpkeep(goal.State, volume.WithFindingOf(goal.Writer), observed.ReplicasOf(volume))
        {
            IsLost = replica => IsLost(goal, replica),
            IsSettled = IsSettled(volume),
            HasUnrecordedSnapshots = replica =>
                observed.StatusOf(volume, replica)?.SnapshotBytes is not null &&
                !volume.AllSnapshots.Any(one => one.Copies.Contains(CopyPlace.Of(replica))),
        };
        foreach (UpkeepStep next in upkeep.Steps())
        {
            bool mayRebuild = mayWork && next.Step.IsLeavingLost &&
                !goal.Steps.Any(one => one.Step.IsLeavingLost || one.Step.Leaving == next.Step.Leaving);
            if (isFree || mayRebuild)
            {
                yield return Change(goal, next);
            }
        }

        // A volume that has just changed is left alone: it may be on its way to another node.
        // But the rounds of a standby change it all the time, and their writers end too soon.
        ReplicaRecord[] late = volume.Attachment is { IsTemporary: false } ? []
            : [.. observed.LagOf(volume).Lagging.Where(one => CatchUpPlan.IsLate(goal, one))];
        bool isOverdue = goal.HasHeld(GoalTimer.LateReplica, late.Length > 0, 2 * Goal.GoneMs);
        if (isFree && (isOverdue || (lag is { CanCatchUp: true } && unchangedMs >= Goal.GoneMs)))
        {
            JobRecord job = JobRecord.CatchUp(volume);
            yield return _backoff.PauseOf(job, _facts.NowMs) ?? CatchUpPlan.Reserve(goal, late) ??
                Begin(goal, job);
        }

        yield return isFree && volume.IsComplete ? Scrub(goal) : null;
    }

    private Decision Change(Goal goal, UpkeepStep next)
    {
        var job = JobRecord.Of(
            next.Step.IsLeavingLost ? JobKind.Rebuild : JobKind.Policy, goal.Volume, $"automatic {next.What}",
            next.Step);
        Decision? obstacle =
            next.Obstacle is { } reason ? new Wait(reason, null) : _backoff.PauseOf(job, _facts.NowMs);
        if (next.Step.Kind == JobStepKind.AddReplica)
        {
            obstacle ??= CopyPlacement.Reserve(goal, next.Step, isAutomatic: true, out _);
        }

        return obstacle is null ? Begin(goal, job)
            : new Wait($"the {next.What} waits, because {obstacle.Text}", null)
            {
                Event = next.Step.IsLeavingLost ? EventKinds.RebuildWaits : EventKinds.None,
            };
    }

    private Decision? Scrub(Goal goal)
    {
        (VolumeRecord volume, ObservedCluster observed) = (goal.Volume, goal.Observed);
        if (_scrubs.IsConverted(volume, observed))
        {
            var record = new ChangeVolume(volume.Name, volume.Version) { IsConverted = true };
            return goal.Execute(ActionKind.RecordChecksums, "recording that it has checksums", record);
        }

        if (!_scrubs.IsDue(volume, observed) || !observed.ReplicasOf(volume).All(one => one.IsWell()))
        {
            return null;
        }

        var job = JobRecord.Of(
            JobKind.ScheduledScrub, volume, "automatic scrub", new(JobStepKind.Scrub, volume.Id));
        if (!volume.Replicas.All(goal.Round.Budget.IsIdle))
        {
            return new Wait("the scheduled scrub waits until other work on its disks has ended", null);
        }

        Decision decision = Begin(goal, job);
        if (decision is Act)
        {
            goal.TakeSlots(volume.Replicas, sender: null);
            _scrubs.OnBegun(volume);
        }

        return decision;
    }

    private Decision Begin(Goal goal, JobRecord job) => _backoff.PauseOf(job, _facts.NowMs) ?? goal.Act(
        new(ActionKind.BeginJob, job.Title), $"beginning the {job.Title}",
        (operations, ended) => BeginAsync(operations, job, goal.Volume, ended));

    private static async Task BeginAsync(
        ClusterOperations operations, JobRecord job, VolumeRecord volume, CancellationToken ended)
    {
        JobStep step = job.Steps[0];
        if (step.Kind == JobStepKind.AddReplica)
        {
            job = job with { Steps = [step with { Incarnation = HexIds.NextText() }] };
        }

        // A writer that has scrubbed before would report that result to the job.
        if (step.Kind == JobStepKind.Scrub && volume.Attachment is { } host)
        {
            _ = await operations.Cluster.AskAsync(host.Node, NodeRpcs.Scrub, new(volume.Name), ended);
        }

        _ = await operations.Jobs.BeginAsync(job, ended);
        if (step.IsLeavingLost)
        {
            operations.Cluster.Tell(
                volume.Name, EventKinds.Rebuild,
                $"replica {step.Leaving!.Id} of volume {volume.Name} is lost, and is being rebuilt");
        }
    }
}
