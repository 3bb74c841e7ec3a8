using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Services.Host;
using Ublk.Wire;

namespace Ublk.Node.Services;

/// <summary>
/// Decides what one node does about one service, so that it follows its record, and tells how far that has
/// come. It has no clock, and does no I/O. One call at a time.
/// </summary>
/// <param name="pausing">How long the cluster waits for a daemon that stops cleanly.</param>
internal sealed class ServiceMachine(string name, TimeSpan pausing)
{
    private static readonly TimeSpan s_fitnessPause = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_checkPause = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_doubtPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_stopPause = TimeSpan.FromSeconds(5);

    // The leader hears of a failure, and can move the service, before its host restarts it.
    private static readonly TimeSpan s_failurePause = TimeSpan.FromSeconds(5);

    // A service that keeps failing must not be restarted as often for ever.
    private static readonly Backoff s_startPauses = new(TimeSpan.FromSeconds(30), TimeSpan.FromMinutes(30));
    private static readonly TimeSpan s_soundRun = TimeSpan.FromMinutes(10);

    // The units of a paused service need no daemon.
    private static readonly TimeSpan s_endless = TimeSpan.FromDays(36_500);

    private readonly AddressLease _address = new();

    // Since when each kind of trouble has been found, without a check that has passed.
    private readonly Dictionary<TroubleKind, TimeSpan> _troubles = [];

    private ServiceFacts _facts = new(default, 0, null, null, null, default);
    private (Stage Name, TimeSpan At) _stage;
    private Job? _job;
    private (ServiceWork Work, TimeSpan At) _last;
    private Ending _ending;
    private (ulong DefinedAt, string? Problem)? _fitness;

    // The last start, how many before it have failed in a row, and whether a check has passed since.
    private (TimeSpan At, int Retries, bool HasRun) _attempt;

    // Why it does not run, or why its stop has failed.
    private string? _problem;

    // What would mend its failure; null if it has not failed since a check has passed.
    private Remedy? _failure;

    private enum Stage
    {
        /// <summary>Another node is its host, or none.</summary>
        Spare,
        /// <summary>It starts as soon as its volumes are served.</summary>
        Waiting,
        Starting,
        /// <summary>It is started, but has not passed its last check.</summary>
        Doubtful,
        Running,
        /// <summary>It waits for the leader to move it, or for its next attempt.</summary>
        Failed,
        /// <summary>It is stopped for its next attempt.</summary>
        Restarting,
        Stopping,
        StopFailed,
    }

    private enum Ending
    {
        None,
        /// <summary>The daemon stops, and the service goes on.</summary>
        Restart,
        /// <summary>The host shuts down, and has yet to ask the cluster to take the service.</summary>
        Shutdown,
        ShutdownAnnounced,
    }

    /// <summary>What the caller has yet to record. Each text follows the service's name.</summary>
    public Queue<(EventKind Kind, string Text)> Events { get; } = new();

    /// <summary>Whether the service is deleted, and nothing of it is left here.</summary>
    public bool IsDone => _facts is { Service: null, Start: null } && _job is null && _fitness is (0, null);

    /// <summary>Whether the service has come here, and waits for its volumes or its address.</summary>
    public bool IsArriving => _facts.Own is not null &&
        (!_address.IsFree || (_stage.Name == Stage.Starting && _facts.Start is null));

    /// <summary>Whether the host shuts down, and the service has yet to leave it or be refused.</summary>
    public bool IsLeaving => _facts.Own is { IsPaused: false } own &&
        (_ending == Ending.Shutdown || (_ending == Ending.ShutdownAnnounced && own.Departure is not null));

    private bool IsShuttingDown => _ending is Ending.Shutdown or Ending.ShutdownAnnounced;

    // It doubles with each retry, so that a long recovery of a database ends at last.
    private TimeSpan StartLimit => new Backoff(
        TimeSpan.FromSeconds(_facts.Service?.Definition.StartSeconds ?? ServiceDefinition.UsualStartSeconds),
        TimeSpan.FromDays(1)).After(_attempt.Retries + 1);

    public void OnDaemonStops(bool isShuttingDown)
    {
        if (!IsShuttingDown)
        {
            _ending = isShuttingDown ? Ending.Shutdown : Ending.Restart;
        }
    }

    public ServiceOrders Step(ServiceFacts facts)
    {
        ServiceRecord? before = _facts.Own;
        _facts = facts;
        Follow(before);
        bool kills = _job is { IsWanted: true } && EnforceLimits(_job);
        ServiceWork work = _job is null ? NextWork() : ServiceWork.None;
        if (work != ServiceWork.None)
        {
            _job = new(work, facts.Now, facts.Service?.DefinedAt ?? 0);
            _last = (work, facts.Now);
        }

        TimeSpan? address = _address.Renew(facts);
        TimeSpan units = facts.Own is { IsPaused: true } ? s_endless : pausing;
        return new(
            work, Cancels: _job is { IsWanted: false }, kills, facts.IsBusy ? units : null,
            address is not null && _ending == Ending.Restart ? pausing : address);
    }

    /// <param name="holders">The units that were still running; null for none.</param>
    public void OnKilled(string? holders)
    {
        if (holders is not null && _job?.Stop is { } stop && stop.Holders != holders)
        {
            stop.Holders = holders;
            Events.Enqueue((EventKinds.ServiceFailed, $"has not stopped in time, so {holders} was killed"));
        }
    }

    public void OnEnded(ServiceResult result, TimeSpan now)
    {
        Job job = _job ?? throw new InvalidOperationException($"service {name} has no work that could end");
        (_job, _facts) = (null, _facts with { Now = now });
        if (result.IsShuttingDown)
        {
            OnDaemonStops(isShuttingDown: true);
        }

        // Starts and stops change what an earlier look at the host has found.
        _fitness = job.Work == ServiceWork.Install ? (job.DefinedAt, result.Problem) : null;
        switch (job.IsWanted ? job.Work : ServiceWork.None)
        {
            case ServiceWork.Start when result.Problem is { } problem:
                Fail(problem, Remedy.Restart);
                break;
            case ServiceWork.Start:
                Enter(Stage.Doubtful);
                break;
            case ServiceWork.Check:
                OnChecked(result.Trouble);
                break;
            case ServiceWork.Stop or ServiceWork.StopUnits:
                OnStopped(result.Problem);
                break;
            case ServiceWork.Leave when result.Problem is null:
                _ending = Ending.ShutdownAnnounced;
                break;
        }
    }

    /// <summary>Null until this node knows what to say.</summary>
    public ServiceStatus? Status()
    {
        if (_facts.Service is not { } service)
        {
            return null;
        }

        bool isClean = _facts.Start is null && _job?.Work is null or ServiceWork.Install or ServiceWork.Leave;
        (ServiceStage? stage, string? problem) = _facts.Own switch
        {
            null when !isClean =>
                (ServiceStage.Unfit, $"has not stopped it yet{Phrase.InParentheses(_problem)}"),
            null when _fitness?.DefinedAt != service.DefinedAt => ((ServiceStage?)null, (string?)null),
            null when _fitness?.Problem is { } unfitness => (ServiceStage.Unfit, unfitness),
            null => (ServiceStage.Ready, null),
            { Departure: not null } when isClean => (ServiceStage.Stopped, null),
            _ when _stage.Name == Stage.StopFailed => (ServiceStage.StopFailed, _problem),
            { Departure: not null } => (ServiceStage.Stopping, null),
            _ when _stage.Name == Stage.Stopping || IsShuttingDown => (ServiceStage.Stopping, null),
            _ when !_facts.HasLease => (ServiceStage.Starting, "it waits for its volumes"),
            _ when _failure is not null => (ServiceStage.Failed, _problem),
            _ when _stage.Name == Stage.Running => (ServiceStage.Running, null),
            _ => (ServiceStage.Starting, _problem),
        };
        return stage is null ? null
            : new(name, service.Version, stage, problem) { HasWaited = _address.IsFree };
    }

    // The changes of stage that the record and the volumes cause.
    private void Follow(ServiceRecord? before)
    {
        if (_facts.MustStop)
        {
            if (_stage.Name is not (Stage.Stopping or Stage.StopFailed))
            {
                Reset(Stage.Stopping);
            }
        }
        else if (_stage.Name is Stage.Stopping or Stage.StopFailed && _job?.Stop is not null)
        {
            // The stop was called off, but systemd carries it out.
            _stage.Name = Stage.Stopping;
        }
        else if (_facts.Own is not { } own)
        {
            Reset(Stage.Spare);
        }
        else if (_stage.Name is Stage.Spare or Stage.Stopping or Stage.StopFailed ||
            own.PlacedAt != before?.PlacedAt || (before.IsPaused && !own.IsPaused))
        {
            Reset(Stage.Waiting);
        }
    }

    // Returns whether the units are to be killed now.
    private bool EnforceLimits(Job job)
    {
        if (job.Work == ServiceWork.Start && _facts.Now - job.At >= StartLimit &&
            _facts.Own is { IsPaused: false })
        {
            string limit = Durations.Format((long)StartLimit.TotalSeconds);
            Fail($"it has not started within {limit}", Remedy.Remount);
            Enter(Stage.Restarting);
        }

        bool isUrgent = _facts.Own is { Departure.IsForced: true } && !IsShuttingDown;
        switch (job.Stop?.Next(_facts, isUrgent))
        {
            case StopStep.Kill:
                return true;
            case StopStep.GiveUp:
                job.IsWanted = false;
                OnStopped($"{job.Stop.Holders ?? "a mount"} does not stop, even after a kill");
                return false;
            default:
                return false;
        }
    }

    private ServiceWork NextWork()
    {
        switch (_stage.Name)
        {
            case Stage.Spare:
                bool isDue = _fitness?.DefinedAt != (_facts.Service?.DefinedAt ?? 0) ||
                    HasPaused(ServiceWork.Install, s_fitnessPause);
                return isDue && _facts is { Start: null, Service: null or { ReservedBy: null } }
                    ? ServiceWork.Install : ServiceWork.None;
            case Stage.Stopping:
                return ServiceWork.Stop;
            case Stage.StopFailed:
                return HasPaused(ServiceWork.Stop, s_stopPause) ? ServiceWork.Stop : ServiceWork.None;
            case Stage.Restarting:
                return _failure == Remedy.Remount ? ServiceWork.Stop : ServiceWork.StopUnits;
        }

        ServiceRecord own = _facts.Own!;
        if (IsShuttingDown)
        {
            return own is { IsPaused: false, Departure: null } && _ending == Ending.Shutdown
                ? ServiceWork.Leave : ServiceWork.None;
        }

        if (own.Departure is not null || !_facts.HasLease || _facts.IsOutdated)
        {
            _troubles.Clear();
            return ServiceWork.None;
        }

        return _stage.Name == Stage.Waiting ? Start(own) : Watch(own);
    }

    private ServiceWork Start(ServiceRecord own)
    {
        // A restart of the daemon leaves alone what an operator has stopped during a pause.
        if (own.IsPaused && _last.Work == ServiceWork.None && _facts.Start is not null)
        {
            Enter(Stage.Doubtful);
            return ServiceWork.None;
        }

        Enter(Stage.Starting);
        _troubles.Clear();
        (_attempt.At, _attempt.HasRun) = (_facts.Now, false);
        return ServiceWork.Start;
    }

    private ServiceWork Watch(ServiceRecord own)
    {
        if (own.IsPaused)
        {
            return ServiceWork.None;
        }

        if (_stage.Name == Stage.Failed && _failure != Remedy.Wait &&
            _facts.Now - _stage.At >= s_failurePause &&
            _facts.Now - _attempt.At >= s_startPauses.After(_attempt.Retries + 1))
        {
            Enter(Stage.Restarting);
            return NextWork();
        }

        return HasPaused(ServiceWork.Check, _stage.Name == Stage.Running ? s_checkPause : s_doubtPause)
            ? ServiceWork.Check : ServiceWork.None;
    }

    private void OnChecked(ServiceTrouble? trouble)
    {
        if (trouble is null)
        {
            if (_stage.Name != Stage.Running)
            {
                Events.Enqueue((EventKinds.ServiceRunning, "runs here"));
                Enter(Stage.Running);
            }

            _troubles.Clear();
            (_failure, _problem, _attempt.HasRun) = (null, null, true);
            _attempt.Retries = _facts.Now - _attempt.At >= s_soundRun ? 0 : _attempt.Retries;
            return;
        }

        _ = _troubles.TryAdd(trouble.Kind, _facts.Now);

        // Only the operator can know that a unit needs long to serve after systemd calls it started.
        bool isWarmingUp = trouble.Kind == TroubleKind.CheckFails && !_attempt.HasRun &&
            _facts.Own?.Definition.StartSeconds is not null && _facts.Now - _attempt.At < StartLimit;
        if (!isWarmingUp && _facts.Now - _troubles[trouble.Kind] >= trouble.PatienceWith(StartLimit))
        {
            Fail(trouble.Text, trouble.Remedy);
        }
        else if (_stage.Name != Stage.Failed)
        {
            Enter(Stage.Doubtful);
            _problem = _failure is null ? trouble.Text : _problem;
        }
    }

    private void OnStopped(string? problem)
    {
        if (_stage.Name == Stage.Restarting)
        {
            _attempt.Retries++;
            _problem = problem is null ? _problem : $"it cannot be restarted: {problem}";
            Enter(Stage.Waiting);
        }
        else if (problem is null)
        {
            Events.Enqueue((EventKinds.ServiceStopped, "was stopped here"));
            Reset(Stage.Spare);
        }
        else
        {
            if (_stage.Name != Stage.StopFailed)
            {
                Events.Enqueue((EventKinds.ServiceFailed, $"could not be stopped here: {problem}"));
            }

            Enter(Stage.StopFailed);
            _problem = problem;
        }
    }

    private void Fail(string problem, Remedy remedy)
    {
        if (_failure is null && !IsShuttingDown)
        {
            Events.Enqueue((EventKinds.ServiceFailed, $"has failed here: {problem}"));
        }

        // A failed start says best what is wrong, as long as the same would mend it.
        bool isKnown = _stage.Name == Stage.Failed && _failure == remedy;
        if (!isKnown)
        {
            Enter(Stage.Failed);
            (_failure, _problem) = (remedy, problem);
        }
    }

    // Enters a stage in which earlier failures do not count.
    private void Reset(Stage stage)
    {
        Enter(stage);
        (_failure, _problem, _attempt.Retries) = (null, null, 0);
    }

    private void Enter(Stage stage)
    {
        _stage = (stage, _facts.Now);
        if (_job is { Work: not (ServiceWork.Install or ServiceWork.Leave) })
        {
            _job.IsWanted = false;
        }
    }

    private bool HasPaused(ServiceWork work, TimeSpan pause) =>
        _last.Work != work || _facts.Now - _last.At >= pause;

    /// <summary>The work that runs.</summary>
    /// <param name="DefinedAt">That of the record with which it began; 0 for none.</param>
    private sealed record Job(ServiceWork Work, TimeSpan At, ulong DefinedAt)
    {
        /// <summary>False once the stage for which it began has ended.</summary>
        public bool IsWanted { get; set; } = true;

        public StopEscalation? Stop { get; } =
            Work is ServiceWork.Stop or ServiceWork.StopUnits ? new(At) : null;
    }
}
