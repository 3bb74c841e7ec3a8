using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Node.Services.Host;
using Ublk.Uring;

namespace Ublk.Node.Services;

/// <summary>
/// The loop of one service on this node. It tells a <see cref="ServiceMachine"/> the facts, and carries out
/// its orders. No step waits for the host, so that the leases are renewed in time. Any thread.
/// </summary>
/// <param name="report">Is called when <see cref="Status"/> has changed.</param>
internal sealed class ServiceRunner(string name, ClusterAccess cluster, Action report)
{
    // A failover waits for the step that finds the volumes served. A running service only renews its leases.
    private static readonly TimeSpan s_eagerPause = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan s_busyPause = TimeSpan.FromMilliseconds(400);
    private static readonly TimeSpan s_idlePause = TimeSpan.FromSeconds(2);

    // A volume whose I/O loop answers later has no lease that is worth passing on.
    private static readonly TimeSpan s_leaseLimit = TimeSpan.FromSeconds(2);

    // Well within the 60 s that the daemon's unit has for its stop.
    private static readonly TimeSpan s_leaveLimit = TimeSpan.FromSeconds(20);

    private readonly ServiceMachine _machine =
        new(name, TimeSpan.FromMilliseconds(cluster.Node.Control.Options.PausingMs));

    private readonly SerialQueue _steps = new();
    private readonly long _began = cluster.Time.GetTimestamp();
    private (Task<ServiceResult> Task, CancellationTokenSource Over)? _work;
    private Task<string?>? _kill;

    /// <summary>Null until this node knows what to say.</summary>
    public ServiceStatus? Status { get; private set; }

    /// <summary>Whether the service is this node's, or is still started here.</summary>
    public bool IsBusy { get; private set; }

    private IClusterNode Node => cluster.Node;

    private IServiceManager Manager => Node.ServiceManager;

    private TimeSpan Now => cluster.Time.GetElapsedTime(_began);

    /// <summary>Returns when the service is deleted, and nothing of it is left here.</summary>
    public async Task RunAsync(CancellationToken ending)
    {
        Task changed = Task.CompletedTask;
        while (true)
        {
            ending.ThrowIfCancellationRequested();
            if (changed.IsCompleted)
            {
                changed = cluster.Metadata.ChangedAsync(cluster.Metadata.State.Revision, ending);
            }

            if (await _steps.RunAsync(() => StepAsync(ending)) is not { } due)
            {
                return;
            }

            _ = await Task.WhenAny([changed, .. due]);
        }
    }

    /// <inheritdoc cref="ServiceLoop.LeaveAsync"/>
    public Task LeaveAsync(bool isShuttingDown, CancellationToken ending) => Polling.AskAsync(
        () => _steps.RunAsync(async () =>
        {
            _machine.OnDaemonStops(isShuttingDown);
            _ = await StepAsync(ending);
            return _machine.IsLeaving;
        }),
        isLeaving => isLeaving, s_eagerPause, s_leaveLimit, cluster.Time, ending);

    // Returns the tasks after each of which another step is due; null if none ever is.
    private async Task<Task[]?> StepAsync(CancellationToken ending)
    {
        await TakeResultsAsync();
        ServiceFacts facts = await ObserveAsync();
        ServiceOrders orders = _machine.Step(facts);
        Manager.Renew(name, orders.UnitLease, orders.AddressLease);
        if (orders.Cancels)
        {
            await _work!.Value.Over.CancelAsync();
        }

        if (orders.Kills)
        {
            _kill ??= Manager.KillAsync(name);
        }

        if (orders.Work != ServiceWork.None)
        {
            var over = CancellationTokenSource.CreateLinkedTokenSource(ending);
            _work = (WorkAsync(orders.Work, facts, over.Token), over);
        }

        Publish(facts);
        TimeSpan pause = IsBusy ? s_busyPause : s_idlePause;
        Task due = Task.Delay(_machine.IsArriving ? s_eagerPause : pause, cluster.Time, ending);
        Task? pending = (Task?)_kill ?? _work?.Task;
        return _machine.IsDone ? null : [due, pending ?? due];
    }

    // A stop ends only after its kill, which would otherwise hit the next start.
    private async Task TakeResultsAsync()
    {
        if (_kill is { IsCompleted: true } killed)
        {
            _kill = null;
            _machine.OnKilled(await killed);
        }

        if (_kill is null && _work is ({ IsCompleted: true } ended, var over))
        {
            _work = null;
            over.Dispose();
            _machine.OnEnded(ended.IsCanceled ? default : await ended, Now);
        }
    }

    private async Task<ServiceFacts> ObserveAsync()
    {
        ClusterState state = Node.Metadata.State;
        ServiceRecord? service = state.Service(name);
        bool isOwn = service?.HostIn(state) == Node.Identity.Node;
        TimeSpan lease = TimeSpan.Zero;
        if (isOwn)
        {
            TimeSpan askedAt = Now;
            Task<TimeSpan[]> leases = Task.WhenAll(service!.VolumesIn(state).Select(LeaseOfAsync));
            await leases.WaitAtMostAsync(s_leaseLimit, cluster.Time);
            lease = leases.IsCompleted ? (await leases).Min() - (Now - askedAt) : TimeSpan.Zero;
        }

        return new(Now, state.Revision, service, isOwn ? service : null, Manager.StartOf(name), lease)
        {
            IsAllowed =
                state.Node(Node.Identity.Node) is { } node && service?.Definition.Allows(node) == true,
        };
    }

    private async Task<TimeSpan> LeaseOfAsync(VolumeRecord volume) =>
        Node.FindServed(volume.Name) is { IsServed: true, Loss: null } served && served.Id == volume.Id
            ? await served.LeaseLeftAsync() : TimeSpan.Zero;

    private void Publish(ServiceFacts facts)
    {
        while (_machine.Events.TryDequeue(out (EventKind Kind, string Text) told))
        {
            cluster.Tell(facts.Service?.FirstVolume ?? name, told.Kind, $"service {name} {told.Text}");
        }

        IsBusy = facts.IsBusy;
        if (_machine.Status() is var status && status != Status)
        {
            Status = status;
            report();
        }
    }

    private async Task<ServiceResult> WorkAsync(ServiceWork work, ServiceFacts facts, CancellationToken over)
    {
        ServiceResult result = work switch
        {
            ServiceWork.Install => new(await InstallAsync(facts)),
            ServiceWork.Start => new(await Manager.StartAsync(facts.Own!, over)),
            ServiceWork.Check => new(Trouble: await Manager.CheckAsync(facts.Own!, over)),
            ServiceWork.StopUnits => new(await Manager.StopUnitsAsync(name, over)),
            ServiceWork.Stop => new(await Manager.StopAsync(name, over)),
            _ => new(await AskToLeaveAsync(facts.Own!, over)),
        };

        // At a shutdown, systemd stops the units before it tells the daemon.
        bool hasFailed = work is ServiceWork.Start or ServiceWork.Check && result != default;
        return result with { IsShuttingDown = hasFailed && await Manager.IsShuttingDownAsync() };
    }

    // Each fit node keeps the units ready, so that a failover need not wait for systemd to read them.
    private async Task<string?> InstallAsync(ServiceFacts facts)
    {
        ServiceDefinition? definition = facts.Service?.Definition;
        string? unfitness = definition switch
        {
            null => null,
            _ when !facts.IsAllowed => "is not among its hosts",
            _ => await Manager.UnfitnessAsync(new(name, definition, ProbesAddress: false)),
        };
        string? failure = await Manager.InstallAsync(name, unfitness is null ? definition : null);
        return unfitness ?? failure;
    }

    // Returns a problem only if it is worth asking again.
    private async Task<string?> AskToLeaveAsync(ServiceRecord service, CancellationToken over)
    {
        Task<CommandAnswer> asked = Node.Metadata.ExecuteAsync(
            new ChangeService(name, service.Version) { Departure = new() { IsForced = true } }, over);
        await ((Task)asked).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return asked.IsCompletedSuccessfully && await asked is { Status: CommandStatus.Conflict } conflict
            ? conflict.Problem : null;
    }
}
