using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Services.Host;
using Ublk.Uring;

namespace Ublk.Node.Services;

/// <summary>Keeps a <see cref="ServiceRunner"/> for each service, and gives them their steps.</summary>
internal sealed class ServiceLoop(ClusterAccess cluster)
{
    // A failover waits for the step that finds the volumes served. A running service only renews its address.
    private static readonly TimeSpan s_busyPause = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan s_runningPause = TimeSpan.FromMilliseconds(400);
    private static readonly TimeSpan s_idlePause = TimeSpan.FromSeconds(2);

    // Well within the 60 s that the daemon's unit has for its stop.
    private static readonly TimeSpan s_leaveLimit = TimeSpan.FromSeconds(20);

    private readonly SortedDictionary<string, ServiceRunner> _runners = new(StringComparer.Ordinal);
    private readonly SerialQueue _steps = new();
    private readonly SerialQueue _preparations = new();
    private bool _isRestarting;

    private IServiceManager Manager => cluster.Node.ServiceManager;

    public void Map(RpcRoutes routes)
    {
        routes.Map(NodeRpcs.CheckService, async (request, _) => new ServiceFitness(
            await Manager.UnfitnessAsync(
                request with { Definition = ServiceRequest.Plain(request.Definition) })));
        routes.MapOrder(NodeRpcs.PrepareFilesystem, async request =>
        {
            string volume = request.Volume.Volume;
            _ = RequestRules.Volume(volume);

            // Two simultaneous creations would both find the volume blank, and format it.
            if (await _preparations.RunAsync(volume, () => PrepareAsync(request)) is { } problem)
            {
                throw CommandException.Unchanged(problem);
            }
        });
    }

    public async Task RunAsync(CancellationToken ending)
    {
        foreach (string left in Manager.Installed)
        {
            _runners[left] = new ServiceRunner(left, cluster, Manager);
        }

        Task changed = Task.CompletedTask;
        while (true)
        {
            ending.ThrowIfCancellationRequested();
            if (changed.IsCompleted)
            {
                changed = cluster.Metadata.ChangedAsync(cluster.Metadata.State.Revision, ending);
            }

            _ = await Task.WhenAny([changed, .. await _steps.RunAsync(() => StepAsync(ending))]);
        }
    }

    /// <summary>
    /// Prepares the daemon's stop. If the host shuts down, its services go to other nodes. Otherwise they
    /// keep running, and keep their addresses for as long as the cluster waits for the next daemon.
    /// </summary>
    public async Task LeaveAsync(CancellationToken ending)
    {
        if (!await _steps.RunAsync(() => Task.FromResult(_runners.Values.Any(one => one.IsBusy))))
        {
            return;
        }

        bool isShuttingDown = await Manager.IsShuttingDownAsync();
        _ = await Polling.AskAsync(
            () => _steps.RunAsync(async () =>
            {
                _isRestarting = !isShuttingDown;
                foreach (ServiceRunner runner in _runners.Values)
                {
                    runner.IsShuttingDown |= isShuttingDown;
                }

                _ = await StepAsync(ending);
                return _runners.Values.Any(one => one.IsLeaving);
            }),
            isLeaving => isLeaving, s_busyPause, s_leaveLimit, cluster.Time, ending);
    }

    // A volume is still blank if it has had only one attachment, and nobody was allowed to use that.
    private async Task<string?> PrepareAsync(PeerFilesystemRequest request)
    {
        string volume = request.Volume.Volume;
        bool isBlank = request.BlankId is not null &&
            (await cluster.Metadata.ReadAsync()).Volume(volume) is
                { Epoch: ClusterRules.EpochsAtOnce, Attachment.Service: null, Sharing: null } &&
            cluster.Node.FindServed(volume) is { IsForService: true } served && served.Id == request.BlankId;
        return await Manager.PrepareAsync(request.Volume, isBlank);
    }

    // Returns the tasks after each of which another step is due.
    private async Task<Task[]> StepAsync(CancellationToken ending)
    {
        foreach (ServiceRecord service in cluster.Metadata.State.Services.Where(
            one => !_runners.ContainsKey(one.Name)))
        {
            _runners[service.Name] = new ServiceRunner(service.Name, cluster, Manager);
        }

        await Task.WhenAll(_runners.Values.Select(runner => runner.StepAsync(_isRestarting, ending)));
        foreach (string done in _runners.Where(one => one.Value.IsDone).Select(one => one.Key).ToArray())
        {
            _ = _runners.Remove(done);
        }

        ServiceStatus[] news = [.. _runners.Values.Select(one => one.Status).OfType<ServiceStatus>()];
        cluster.Node.Work.Services = news.Length == 0 ? null : news;
        return _runners.Count == 0 ? [] :
        [
            Task.Delay(_runners.Values.Min(PauseOf), cluster.Time, ending),
            .. _runners.Values.Select(one => one.Pending).OfType<Task>(),
        ];
    }

    private static TimeSpan PauseOf(ServiceRunner runner) => runner switch
    {
        { IsBusy: false } => s_idlePause,
        { IsEager: true } => s_busyPause,
        _ => s_runningPause,
    };
}
