using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Services.Host;

namespace Ublk.Node.Services;

/// <summary>Keeps a <see cref="ServiceRunner"/> going for each service, and reports their news.</summary>
internal sealed class ServiceLoop(ClusterAccess cluster)
{
    private readonly Lock _lock = new();
    private readonly SortedDictionary<string, ServiceRunner> _runners = new(StringComparer.Ordinal);
    private readonly SerialQueue _preparations = new();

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

            // A command that has lost its reservation may still be formatting the volume.
            if (await _preparations.RunAsync(volume, () => PrepareAsync(request)) is { } problem)
            {
                throw CommandException.Unchanged(problem);
            }
        });
    }

    public async Task RunAsync(CancellationToken ending)
    {
        SortedDictionary<string, Task> loops = new(StringComparer.Ordinal);
        Task changed = Task.CompletedTask;
        for (IEnumerable<string> left = [.. Manager.Installed]; ; left = [])
        {
            ClusterState state = cluster.Metadata.State;
            changed = changed.IsCompleted ? cluster.Metadata.ChangedAsync(state.Revision, ending) : changed;
            foreach (string name in left.Concat(state.Services.Select(service => service.Name))
                .Where(name => !loops.ContainsKey(name)))
            {
                loops[name] = FollowAsync(name, ending);
            }

            await await Task.WhenAny([changed, .. loops.Values]);
            foreach ((string name, Task loop) in loops.Where(one => one.Value.IsCompleted).ToArray())
            {
                await loop;
                _ = loops.Remove(name);
            }
        }
    }

    /// <summary>
    /// Prepares the daemon's stop. If the host shuts down, its services go to other nodes. Otherwise they
    /// keep running, and keep their addresses for as long as the cluster waits for the next daemon.
    /// </summary>
    public async Task LeaveAsync(CancellationToken ending)
    {
        ServiceRunner[] busy;
        lock (_lock)
        {
            busy = [.. _runners.Values.Where(runner => runner.IsBusy)];
        }

        bool isShuttingDown = busy is not [] && await Manager.IsShuttingDownAsync();
        await Task.WhenAll(busy.Select(runner => runner.LeaveAsync(isShuttingDown, ending)));
    }

    // A volume is still blank if it has had only one attachment, and nobody was allowed to use that.
    private async Task<string?> PrepareAsync(PeerFilesystemRequest request)
    {
        string volume = request.Volume.Volume;
        bool isBlank = request.BlankId is not null &&
            (await cluster.Metadata.ReadAsync()).Volume(volume) is
                { Epoch: ClusterRules.EpochsAtOnce, Attachment.Service: null, Sharing: null } &&
            cluster.Node.FindServed(volume) is { IsForService: true } served && served.Id == request.BlankId;
        return await Manager.PrepareAsync(request.Volume, request.Options, isBlank);
    }

    private async Task FollowAsync(string name, CancellationToken ending)
    {
        var runner = new ServiceRunner(name, cluster, Report);
        lock (_lock)
        {
            _runners[name] = runner;
        }

        await runner.RunAsync(ending);
        lock (_lock)
        {
            _ = _runners.Remove(name);
        }
    }

    private void Report()
    {
        lock (_lock)
        {
            ServiceStatus[] news = [.. _runners.Values.Select(one => one.Status).OfType<ServiceStatus>()];
            cluster.Node.Work.Services = news.Length == 0 ? null : news;
        }
    }
}
