using Ublk.ControlPlane.Contracts;
using Ublk.Node.Drills.Faults;

namespace Ublk.Node.Drills;

/// <summary>What the coordinator knows at one moment, on its own clock.</summary>
internal sealed record DrillMoment(long NowNs)
{
    /// <summary>Writes acknowledged so far.</summary>
    public int Writes { get; init; }

    /// <summary>Requests that have failed so far on the node that now has the drill volume.</summary>
    public int Errors { get; init; }

    /// <summary>The last news of the fault; null without any.</summary>
    public FaultState? Fault { get; init; }

    /// <summary>
    /// When the last look at the cluster began, if all affected replicas were in sync; otherwise null.
    /// </summary>
    public long? InSyncNs { get; init; }

    /// <summary>Whether the drill's service does not run, or has not answered at its address.</summary>
    public bool IsServiceDown { get; init; }

    /// <summary>A reason to abort; null for none.</summary>
    public string? Alarm { get; init; }
}

/// <summary>
/// Decides when a drill goes from one stage to the next, from baseline to judging. Every stage has a time
/// limit, and no way from an armed fault leads past <see cref="DrillStage.Ending"/>.
/// </summary>
internal sealed class DrillMachine(PeerDrillRequest peerRequest, long beganNs)
{
    private const long Second = DrillRules.Second;

    // How long writes, the confirmation of an undo, or the replicas of an aborted drill are waited for.
    private const long GraceNs = 60 * Second;

    // A longer pause is not the steady state.
    private const long PauseNs = 3 * Second;

    private readonly DrillRequest _request = peerRequest.Request;
    private DrillMoment _last = new(beganNs);
    private DrillMoment _steady = new(beganNs);
    private long _enteredNs = beganNs;
    private long _wroteNs = beganNs;
    private long _deadlineNs;

    public DrillStage Stage { get; private set; } = DrillStage.Baseline;

    /// <summary>The first reason to abort; null if there was none.</summary>
    public string? Abort { get; private set; }

    /// <summary>Whether the end of the fault was never confirmed.</summary>
    public bool IsStuck { get; private set; }

    /// <summary>Since when all replicas are in sync after the fault; null while they are not.</summary>
    public long? InSyncNs { get; private set; }

    /// <summary>Whether the steady state came back after the fault.</summary>
    public bool HasRecovered { get; private set; }

    /// <summary>
    /// The fault may be in force from now: it was ordered, by this process or by one that died.
    /// </summary>
    public void Arm(long nowNs)
    {
        _deadlineNs = nowNs + peerRequest.FaultNs;
        (Stage, _enteredNs) = (DrillStage.Active, nowNs);
    }

    public void Step(DrillMoment moment)
    {
        long now = moment.NowNs;
        bool mayStall = peerRequest.Scenario.Harm == Harm.QuorumLost && Stage == DrillStage.Active;
        _wroteNs = moment.Writes > _last.Writes || mayStall ? now : _wroteNs;
        Abort ??= moment.Alarm ?? moment.Fault?.Problem ?? (now - _wroteNs > _request.MaxStallSeconds * Second
            ? $"no write was acknowledged for {_request.MaxStallSeconds} s" : null);
        DrillStage next = Stage switch
        {
            DrillStage.Baseline => AfterBaseline(moment),
            DrillStage.Arming when Abort is not null => DrillStage.Judging,
            DrillStage.Active when Abort is not null || now >= _deadlineNs ||
                moment.Fault?.EndedNs is not null =>
                DrillStage.Ending,
            DrillStage.Ending => AfterEnding(moment),
            DrillStage.Recovering => AfterRecovering(moment),
            _ => Stage,
        };
        if (next != Stage)
        {
            (Stage, _enteredNs, _steady) = (next, now, moment);
        }

        _last = moment;
    }

    private DrillStage AfterBaseline(DrillMoment moment)
    {
        long overNs = moment.NowNs - _enteredNs - (_request.SteadySeconds * Second);

        // A replica that answered late at the attachment is excluded for some seconds.
        bool isWhole = !peerRequest.Roles.Degrades || moment.InSyncNs is not null;
        if (moment.Errors > 0)
        {
            Abort ??= "requests failed before the fault";
        }
        else if (overNs > 0 && moment.IsServiceDown)
        {
            Abort ??= "the service did not run, or did not answer this node, before the fault";
        }
        else if (overNs > GraceNs)
        {
            Abort ??= isWhole
                ? $"only {moment.Writes} writes were acknowledged before the fault"
                : "the replicas were not in sync before the fault";
        }

        if (Abort is not null)
        {
            return DrillStage.Judging;
        }

        // A few more than the verdict needs: it does not count those that overlap the fault's start.
        bool isReady = overNs >= 0 && isWhole && moment.Writes > DrillRules.WritesBefore * 1.05;
        return isReady ? DrillStage.Arming : Stage;
    }

    private DrillStage AfterEnding(DrillMoment moment)
    {
        // A node that the order to end does not reach ends the fault at its deadline.
        long dueNs = peerRequest.Scenario.HidesAgent ? Math.Max(_enteredNs, _deadlineNs) : _enteredNs;
        IsStuck = moment.Fault?.Undone is null && moment.NowNs > dueNs + GraceNs;
        if (IsStuck)
        {
            return DrillStage.Judging;
        }

        return moment.Fault?.Undone is null ? Stage : DrillStage.Recovering;
    }

    private DrillStage AfterRecovering(DrillMoment moment)
    {
        long now = moment.NowNs;
        InSyncNs = moment.InSyncNs >= _enteredNs ? InSyncNs ?? moment.InSyncNs : null;
        if (InSyncNs is null || moment.Errors != _last.Errors || now - _wroteNs > PauseNs ||
            moment.IsServiceDown)
        {
            _steady = moment;
        }

        HasRecovered = now - _steady.NowNs >= _request.SteadySeconds * Second &&
            moment.Writes - _steady.Writes >= 2 * DrillRules.WritesAfter;
        return HasRecovered || now - _enteredNs > RecoveryLimitNs() ? DrillStage.Judging : Stage;
    }

    private long RecoveryLimitNs()
    {
        if (Abort is not null)
        {
            return InSyncNs is null ? GraceNs / 2 : 0;
        }

        long steadyNs = InSyncNs is null ? 0 : (_request.SteadySeconds * Second) + GraceNs;
        return (_request.MaxResyncSeconds * Second) + steadyNs;
    }
}
