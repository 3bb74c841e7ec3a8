using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Upkeep;

/// <summary>What all decisions of one round are based on.</summary>
internal sealed record PlanRound(
    ObservedCluster Observed, ControlOptions Options, CopyBudget Budget, long NowMs, long UnixMs);

/// <summary>A step of a job that is due on this node.</summary>
/// <param name="Index">The number of steps before it, ended ones too.</param>
internal sealed record DueStep(JobRecord Job, int Index, GoalMemory Memory)
{
    // A job that was stored by 0.3 or older does not say that the replica was lost.
    public JobStep Step { get; } = Job.Kind is JobKind.Rebuild or JobKind.NodeReplacement
        ? Job.Steps[Index - Job.Ended] with { IsLeavingLost = true } : Job.Steps[Index - Job.Ended];
}

/// <summary>
/// One goal for a volume in one round, and the decisions that all kinds of goals share. A method that
/// returns a nullable decision establishes a condition, and returns null if that holds now. No I/O.
/// </summary>
/// <param name="Steps">The volume's steps that are being pursued, the oldest job's first.</param>
internal sealed record Goal(
    PlanRound Round, VolumeRecord Volume, IReadOnlyList<DueStep> Steps, GoalMemory Memory)
{
    /// <summary>Longer than a daemon needs to restart.</summary>
    public const long GoneMs = 5000;

    /// <summary>How long a job tries if nothing has been copied for it yet.</summary>
    public const long ShortLimitMs = 20_000;

    private const long RetryMs = 500;

    public ObservedCluster Observed => Round.Observed;

    public ClusterState State => Observed.State;

    public AttachmentReport? Writer => Observed.AttachmentOf(Volume);

    public string SeeExplain => $"see 'qublk volume explain {Volume.Name}'";

    public long UnchangedMs(GoalTimer timer, object? value) => Memory.UnchangedMs(timer, value, Round.NowMs);

    public bool HasHeld(GoalTimer timer, bool condition, long forMs) =>
        UnchangedMs(timer, condition) >= forMs && condition;

    /// <summary>Repeats an action for a while if a node does not answer, and then ends the goal.</summary>
    public Decision Act(ActionKey key, string text, Func<ClusterOperations, CancellationToken, Task> run) =>
        Attempt(new Act(key, text, async (operations, ended) =>
        {
            await run(operations, ended);
            return true;
        }));

    /// <summary>Repeats a request until its answer is final, and remembers that answer.</summary>
    public Decision? Ask<T>(
        ActionKey key, string text, Func<ClusterAccess, CancellationToken, Task<T>> ask, out T answer,
        Func<T, bool>? isFinal = null)
    {
        answer = default!;
        if (Memory.Results.GetValueOrDefault(key) is { Failure: null } last)
        {
            answer = (T)last.Value!;
            if (isFinal?.Invoke(answer) != false)
            {
                return null;
            }

            if (Round.NowMs == last.AtMs)
            {
                return new Progress(text);
            }
        }

        return Attempt(new Act(key, text, async (operations, end) => await ask(operations.Cluster, end)));
    }

    public bool HasDone(ActionKey key) =>
        Memory.Results.GetValueOrDefault(key) is { Failure: null, Value: not false };

    public Decision Execute(ActionKey key, string text, ClusterCommand command) => Attempt(new Act(
        key, text,
        async (operations, end) => await operations.Cluster.TryExecuteAsync(command, Volume, end)));

    /// <summary>The node that has the volume, or the least busy one that could get it.</summary>
    public NodeRecord Host() => State.Node(Volume.Attachment?.Node ?? 0) ??
        Observed.NextHost(Volume, null, Round.Budget.SentBy, Memory.FailedHosts);

    /// <summary>Like Act, but after the failure of one host, another gets its attempt at once.</summary>
    /// <param name="run">Returns the failure if it is due to the host.</param>
    public Decision ActOn(
        NodeRecord host, ActionKey key, string text,
        Func<ClusterOperations, CancellationToken, Task<CommandException?>> run)
    {
        var action = new Act(key, text, async (operations, ended) =>
            await run(operations, ended) is { } failure ? new HostFailure(host.Id, failure) : true);
        bool isNext = Memory.Results.GetValueOrDefault(key) is { IsDueToHost: true } &&
            !Memory.FailedHosts.Contains(host.Id) && Memory.FailedHosts.Count < HostChoice.MostHosts;
        return isNext ? action : Attempt(action);
    }

    /// <summary>Enough replicas answer for a change to come into force.</summary>
    public Decision? NeedQuorum()
    {
        GroupRecord group = Volume.Configuration.Group;
        int there = Observed.OpenIn(Volume, group);
        if (there >= group.WriteQuorum || WriterNeeds.CanExcludeOthers(Volume, IsOpen))
        {
            return null;
        }

        string why = Observed.BrokenLinkTo(Volume) is { } link
            ? $"{link}, so the leader reaches {there} of the replicas of volume {Volume.Name}, and needs " +
                $"{group.WriteQuorum}; repair the network"
            : $"volume {Volume.Name} reaches {there} of its replicas, and needs {group.WriteQuorum}; bring " +
                "the others back or, if they are lost for good, see 'qublk volume accept-loss --help'";
        return new Wait(why, Memory.HadWriter ? Round.Options.PatienceMs : ShortLimitMs);
    }

    /// <summary>A writer serves the volume. A detached volume is attached without a frontend.</summary>
    public Decision? NeedWriter()
    {
        // A volume that an operator moves is detached for a moment.
        bool isLeftAlone =
            HasHeld(GoalTimer.Detached, Volume.Attachment is null, GoneMs) || !Memory.HadWriter;
        if (Volume.Attachment is null && isLeftAlone)
        {
            return NeedQuorum() ?? Attach();
        }

        Memory.HadWriter = true;
        return LeaveCutOffHost() ?? Writer?.Stage switch
        {
            PrimaryStage.Serving => null,
            PrimaryStage.Reconciling => new Progress("its writer is making the replicas equal"),
            _ => new Wait(
                Observed.BrokenLinkTo(Volume) ?? $"volume {Volume.Name} is not served; {SeeExplain}",
                Round.Options.PatienceMs),
        };
    }

    /// <param name="sender">Null for a scrub.</param>
    public void TakeSlots(IEnumerable<ReplicaRecord> replicas, uint? sender)
    {
        foreach (ReplicaRecord replica in replicas)
        {
            Round.Budget.Take(Memory, replica.Node, replica.Disk, sender);
        }
    }

    public bool IsOpen(ReplicaRecord replica) => Observed.StatusOf(Volume, replica) is { IsOpen: true };

    /// <summary>For how long no resync has advanced that a replica could be waiting for.</summary>
    public long StalledMs(ReplicaRecord? awaited = null)
    {
        foreach (ReplicaRecord replica in Volume.Replicas.Where(one => IsOpen(one) && IsOpen(awaited ?? one)))
        {
            Memory.See(replica.Id, Observed.StatusOf(Volume, replica)!.MissingRegions);
        }

        return Memory.StalledMs((awaited?.Id, Writer?.Epoch), Round.NowMs);
    }

    /// <summary>Whether a replica is resyncing, and has advanced lately.</summary>
    public bool IsResyncing() =>
        Writer?.Places.Any(place => place.Stage == ReplicaStage.Resyncing) == true &&
        StalledMs() < ShortLimitMs;

    // The replicas answer the leader, but not the temporary writer. An import cannot go on with another.
    private Decision? LeaveCutOffHost()
    {
        bool lacksQuorum = Writer is { Stage: PrimaryStage.Claiming or PrimaryStage.Failed } or
            { Stage: PrimaryStage.Serving, LacksLease: true };
        bool isCutOff = lacksQuorum && Volume.Attachment is { IsTemporary: true } &&
            Volume is { Filling: null } or { Restore: not null } && Observed.LagOf(Volume).MayAttach;
        uint host = isCutOff ? Volume.Attachment!.Node : 0;
        if (UnchangedMs(GoalTimer.CutOffHost, host) < ShortLimitMs || !isCutOff)
        {
            return null;
        }

        // A running writer needs the old group to end a change, but a new one does not, even on this host.
        bool needsOldGroup = Volume is { IsChanging: true, Configuration.Next: null };
        if (State.Nodes.Any(node => node.TakesData && node.Id != host &&
            Observed.ReportOf(node.Id) is not null && !Memory.FailedHosts.Contains(node.Id)))
        {
            Memory.NoteFailedHost(host);
        }
        else if (!needsOldGroup)
        {
            return null;
        }

        return Act(
            ActionKind.LeaveHost,
            $"leaving node {State.Node(host)?.Name}, which does not reach enough replicas",
            (operations, ended) => operations.Cluster.ReleaseAsync(Volume.Name, ended));
    }

    private async Task<CommandException?> AttachAsync(
        ClusterAccess cluster, NodeRecord host, CancellationToken ended)
    {
        string? refusal;
        try
        {
            refusal = await cluster.TryAttachWriterAsync(Observed, Volume, host, ended);
        }
        catch (CommandException failure) when (failure.Code != ExitCode.Busy)
        {
            return failure;
        }

        if (refusal is not null)
        {
            throw new CommandException(ExitCode.TimedOut, refusal);
        }

        return null;
    }

    private Decision Attach()
    {
        try
        {
            NodeRecord host = Host();
            return ActOn(
                host, ActionKind.Attach, $"attaching it to node {host.Name} for this work",
                (operations, ended) => AttachAsync(operations.Cluster, host, ended));
        }
        catch (CommandException noHost)
        {
            return new Wait(noHost.Message, ShortLimitMs, noHost.Code);
        }
    }

    public Decision Attempt(Act action)
    {
        if (Memory.Results.GetValueOrDefault(action.Key) is not { Failure: { } failure } last ||
            Round.NowMs - last.AtMs > GoneMs)
        {
            return action;
        }

        if (failure.Code != ExitCode.TimedOut || last.AtMs - last.FailingSinceMs >= ShortLimitMs)
        {
            return new End(failure.Message, failure.Code);
        }

        return Round.NowMs - last.AtMs < RetryMs
            ? new Progress($"trying again: {failure.Message}")
            : action with { Text = $"trying again: {failure.Message}" };
    }
}
