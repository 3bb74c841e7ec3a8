using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Node.Services.Host;
using Ublk.Wire;

namespace Ublk.Node.Services;

/// <summary>
/// Brings one service on this node to what its record says, and tells how far that has come. It starts one
/// piece of work at a time, and takes its result at a later step. One call at a time.
/// </summary>
internal sealed class ServiceRunner(string name, ClusterAccess cluster, IServiceManager manager)
{
    private static readonly TimeSpan s_fitnessPause = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_checkPause = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_doubtPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_stopPause = TimeSpan.FromSeconds(5);

    // A service that is slow to pass its check must not be restarted for ever.
    private static readonly Backoff s_startPauses = new(TimeSpan.FromSeconds(30), TimeSpan.FromMinutes(30));

    // A service that leaves in any case waits no longer for a unit that has no limit of its own.
    private static readonly TimeSpan s_forcedLimit = TimeSpan.FromSeconds(90);

    // A unit that has lost a volume may hang in its stop, for which PostgreSQL's unit allows an hour.
    private static readonly TimeSpan s_killPause = TimeSpan.FromSeconds(20);

    // The work that runs or has run last. Its result changes this object, and so is applied by a step.
    private Task<Action>? _work;
    private CancellationTokenSource? _over;
    private (Work Kind, long At) _last;

    private (ulong DefinedAt, string? Problem)? _fitness;
    private (ulong PlacedAt, long At)? _served;
    private bool _hasWaited;

    // The placement for which this daemon has started the units, or has tried to.
    private ulong? _startedFor;
    private bool _wasPaused;
    private bool _hasAskedToLeave;
    private bool _hasStopFailed;
    private long _startedAt;
    private int _retries;
    private long? _troubledAt;
    private bool _lacksNetwork;
    private ServiceStage _stage = ServiceStage.Starting;
    private string? _problem;

    private enum Work
    {
        None,
        Install,
        Start,
        Check,
        Stop,
        Leave,
    }

    /// <summary>Null until this node knows what to say.</summary>
    public ServiceStatus? Status { get; private set; }

    /// <summary>Whether the service is deleted, and nothing of it is left here.</summary>
    public bool IsDone { get; private set; }

    /// <summary>Whether it is this node's, or was until now, so that steps are due often.</summary>
    public bool IsBusy { get; private set; }

    /// <summary>Whether the service has just come here, and waits for its volumes or its address.</summary>
    public bool IsEager { get; private set; }

    /// <summary>Whether the host shuts down, and the service has yet to leave it or be refused.</summary>
    public bool IsLeaving { get; private set; }

    public bool IsShuttingDown { get; set; }

    /// <summary>Completes when the work that runs has a result; null if none runs.</summary>
    public Task? Pending => _work;

    private IClusterNode Node => cluster.Node;

    /// <param name="isRestarting">Whether the daemon is about to stop, and the service is to go on.</param>
    public async Task StepAsync(bool isRestarting, CancellationToken ending)
    {
        if (_work is { IsCompleted: true } ended)
        {
            _work = null;
            _over!.Dispose();
            (await ended)();
        }

        ClusterState state = Node.Metadata.State;
        ServiceRecord? service = state.Service(name);
        ServiceRecord? own = service?.HostIn(state) == Node.Identity.Node ? service : null;
        LocalStart? start = manager.StartOf(name);

        // A daemon that has just started may have older metadata than the one before it.
        bool mustStop = start is not null && (!start.HasVolumes || (start.PlacedAt <= state.Revision &&
            (own is not { Departure: null } || own.PlacedAt != start.PlacedAt)));
        TimeSpan lease = await LeaseAsync(state, own, mustStop ? null : start, isRestarting);
        if (_work is null)
        {
            Begin(Next(service, own, start, mustStop, hasLease: lease > TimeSpan.Zero), service, ending);
        }
        else if (mustStop && _last.Kind is Work.Start or Work.Check)
        {
            await _over!.CancelAsync();
        }

        IsDone = service is null && start is null && _work is null && _fitness is (0, null);
        IsBusy = own is not null || start is not null;
        IsEager = own is not null && (_served is null || !_hasWaited || start is null && _work is not null);
        IsLeaving = IsShuttingDown && own is { IsPaused: false } &&
            (!_hasAskedToLeave || own.Departure is not null);
        Status = service is null ? null : StatusOf(service, own, start, mustStop, lease);
    }

    private TimeSpan Since(long at) => cluster.Time.GetElapsedTime(at);

    private bool HasPaused(Work kind, TimeSpan pause) => _last.Kind != kind || Since(_last.At) >= pause;

    // Passes the shortest lease of the volumes on to the address, and returns it.
    private async Task<TimeSpan> LeaseAsync(
        ClusterState state, ServiceRecord? own, LocalStart? start, bool isRestarting)
    {
        if (own is null)
        {
            (_served, _hasWaited) = (null, false);
            return TimeSpan.Zero;
        }

        long askedAt = cluster.Time.GetTimestamp();
        TimeSpan lease =
            (await Task.WhenAll(own.VolumesIn(state).Select(LeaseOfAsync))).Min() - Since(askedAt);
        if (_served?.PlacedAt != own.PlacedAt)
        {
            _served = lease > TimeSpan.Zero ? (own.PlacedAt, cluster.Time.GetTimestamp()) : null;
            _hasWaited = own.HasLeftInOrder;
        }

        _hasWaited |= start is { HasAddress: true } ||
            (_served is var (_, at) && Since(at) >= AddressLease.Wait);
        if (_hasWaited && lease > TimeSpan.Zero && start is not null && own.Definition.Address is not null)
        {
            // The cluster waits for a daemon that stops cleanly.
            manager.LeaseAddress(name, isRestarting
                ? TimeSpan.FromMilliseconds(Node.Control.Options.PausingMs) : lease + AddressLease.Grace);
        }

        return lease;
    }

    private async Task<TimeSpan> LeaseOfAsync(VolumeRecord volume) =>
        Node.FindServed(volume.Name) is { IsServed: true, Loss: null } served && served.Id == volume.Id
            ? await served.LeaseLeftAsync() : TimeSpan.Zero;

    private Work Next(
        ServiceRecord? service, ServiceRecord? own, LocalStart? start, bool mustStop, bool hasLease)
    {
        // A restart of the daemon leaves alone what an operator has stopped during a pause.
        bool isPaused = own is { IsPaused: true };
        if (_last.Kind == Work.None && isPaused)
        {
            _startedFor = start?.PlacedAt;
        }
        else if (_wasPaused && !isPaused)
        {
            _startedFor = null;
        }

        _wasPaused = isPaused;
        _hasStopFailed &= mustStop;
        if (mustStop)
        {
            return HasPaused(Work.Stop, s_stopPause) || !_hasStopFailed ? Work.Stop : Work.None;
        }

        if (own is null)
        {
            bool isDue =
                _fitness?.DefinedAt != (service?.DefinedAt ?? 0) || HasPaused(Work.Install, s_fitnessPause);
            return start is null && isDue ? Work.Install : Work.None;
        }

        if (IsShuttingDown)
        {
            return own is { IsPaused: false, Departure: null } && !_hasAskedToLeave ? Work.Leave : Work.None;
        }

        if (own.Departure is not null || !hasLease || start?.PlacedAt > own.PlacedAt)
        {
            _troubledAt = null;
            return Work.None;
        }

        if (_startedFor != own.PlacedAt || (_stage == ServiceStage.Failed && !own.IsPaused &&
            !_lacksNetwork && Since(_startedAt) >= s_startPauses.After(_retries + 1)))
        {
            return Work.Start;
        }

        return !own.IsPaused && HasPaused(Work.Check, _troubledAt is null ? s_checkPause : s_doubtPause)
            ? Work.Check : Work.None;
    }

    private void Begin(Work kind, ServiceRecord? service, CancellationToken ending)
    {
        if (kind == Work.None)
        {
            return;
        }

        _last = (kind, cluster.Time.GetTimestamp());
        _over = CancellationTokenSource.CreateLinkedTokenSource(ending);
        _work = UnlessCancelledAsync(kind switch
        {
            Work.Install => InstallAsync(service),
            Work.Start => StartAsync(service!, _over.Token),
            Work.Check => CheckAsync(service!, _over.Token),
            Work.Stop => StopAsync(_over.Token),
            _ => LeaveAsync(service!, _over.Token),
        });

        static async Task<Action> UnlessCancelledAsync(Task<Action> work)
        {
            try
            {
                return await work;
            }
            catch (OperationCanceledException)
            {
                return () => { };
            }
        }
    }

    // Each fit node keeps the units ready, so that a failover need not wait for systemd to read them.
    private async Task<Action> InstallAsync(ServiceRecord? service)
    {
        string? unfitness = service is null ? null
            : await manager.UnfitnessAsync(new(name, service.Definition, ProbesAddress: false));
        string? failure = await manager.InstallAsync(name, unfitness is null ? service?.Definition : null);
        return () => _fitness = (service?.DefinedAt ?? 0, unfitness ?? failure);
    }

    private async Task<Action> StartAsync(ServiceRecord service, CancellationToken over)
    {
        bool isRetry = _startedFor == service.PlacedAt;
        string? problem = await manager.StartAsync(service, isRetry, over);
        bool isShuttingDown = problem is not null && await manager.IsShuttingDownAsync();
        return () =>
        {
            _retries = isRetry ? _retries + 1 : 0;
            if (!isRetry)
            {
                (_stage, _problem, _troubledAt) = (ServiceStage.Starting, null, null);
            }

            (_startedFor, _startedAt, _fitness) = (service.PlacedAt, cluster.Time.GetTimestamp(), null);
            IsShuttingDown |= isShuttingDown;
            if (problem is not null)
            {
                Fail(problem);
            }
        };
    }

    private async Task<Action> CheckAsync(ServiceRecord service, CancellationToken over)
    {
        ServiceTrouble? trouble = await manager.CheckAsync(service, over);
        bool isShuttingDown = trouble is not null && await manager.IsShuttingDownAsync();
        return () =>
        {
            IsShuttingDown |= isShuttingDown;
            _lacksNetwork = trouble is { IsOfNetwork: true };
            _troubledAt = trouble is null ? null : _troubledAt ?? cluster.Time.GetTimestamp();
            if (trouble is null)
            {
                _retries = 0;
                Enter(ServiceStage.Running, null, EventKinds.ServiceRunning, "runs here");
            }
            else if (_stage != ServiceStage.Failed && Since(_troubledAt!.Value) >= trouble.Patience)
            {
                Fail(trouble.Text);
            }
            else if (_stage != ServiceStage.Failed)
            {
                (_stage, _problem) = (ServiceStage.Starting, trouble.Text);
            }
        };
    }

    private async Task<Action> StopAsync(CancellationToken over)
    {
        Task<string?> stopped = manager.StopAsync(name, over);
        while (!stopped.IsCompleted)
        {
            bool hasLost = manager.StartOf(name) is { HasVolumes: false };
            await stopped.WaitAtMostAsync(s_killPause, cluster.Time, CancellationToken.None);
            if (hasLost && !stopped.IsCompleted)
            {
                await manager.KillAsync(name);
            }
        }

        string? problem = await stopped;
        return () =>
        {
            (_startedFor, _troubledAt, _fitness) = (null, null, null);
            if (problem is null)
            {
                Tell(EventKinds.ServiceStopped, "was stopped here");
            }
            else if (!_hasStopFailed)
            {
                Tell(EventKinds.ServiceFailed, $"could not be stopped here: {problem}");
            }

            (_stage, _problem, _hasStopFailed) = (ServiceStage.Starting, problem, problem is not null);
        };
    }

    private async Task<Action> LeaveAsync(ServiceRecord service, CancellationToken over)
    {
        Task<CommandAnswer> asked = Node.Metadata.ExecuteAsync(
            new ChangeService(name, service.Version) { Departure = new() { IsForced = true } }, over);
        await ((Task)asked).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool isOver = !asked.IsCompletedSuccessfully || (await asked).Status != CommandStatus.Conflict;
        return () => _hasAskedToLeave = isOver;
    }

    private void Fail(string problem)
    {
        if (!IsShuttingDown)
        {
            Enter(ServiceStage.Failed, problem, EventKinds.ServiceFailed, $"has failed here: {problem}");
        }
    }

    private void Enter(ServiceStage stage, string? problem, EventKind kind, string text)
    {
        if (_stage != stage)
        {
            Tell(kind, text);
        }

        (_stage, _problem) = (stage, problem);
    }

    private void Tell(EventKind kind, string text) => cluster.Tell(
        Node.Metadata.State.Service(name)?.FirstVolume ?? name, kind, $"service {name} {text}");

    private ServiceStatus? StatusOf(
        ServiceRecord service, ServiceRecord? own, LocalStart? start, bool mustStop, TimeSpan lease)
    {
        bool isOverdue =
            own is { Departure.IsForced: true } && _work is not null && _last.Kind == Work.Stop &&
            Since(_last.At) >= s_forcedLimit;
        bool isClean = start is null && (_work is null || _last.Kind is Work.Install or Work.Leave);
        (ServiceStage? stage, string? problem) = own switch
        {
            null when !isClean =>
                (ServiceStage.Unfit, $"has not stopped it yet{Phrase.InParentheses(_problem)}"),
            null when _fitness?.DefinedAt != service.DefinedAt => ((ServiceStage?)null, (string?)null),
            null when _fitness?.Problem is { } unfitness => (ServiceStage.Unfit, unfitness),
            null => (ServiceStage.Ready, null),
            { Departure: not null } when isClean => (ServiceStage.Stopped, null),
            _ when mustStop && _hasStopFailed => (ServiceStage.StopFailed, _problem),
            _ when isOverdue => (ServiceStage.StopFailed, "its units do not stop"),
            _ when mustStop || own.Departure is not null || IsShuttingDown => (ServiceStage.Stopping, null),
            _ when lease <= TimeSpan.Zero => (ServiceStage.Starting, "it waits for its volumes"),
            _ when _startedFor != own.PlacedAt => (ServiceStage.Starting, null),
            _ => (_stage, _problem),
        };
        return stage is null ? null : new(name, service.Version, stage, problem) { HasWaited = _hasWaited };
    }
}
