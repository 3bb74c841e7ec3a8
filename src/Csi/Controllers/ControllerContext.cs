using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Client;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Controllers;

/// <summary>What the control loops share. Any thread.</summary>
internal sealed class ControllerContext(AdminClient daemon, KubeClient api, ILogger log, TimeProvider time)
{
    private readonly Informer<KubeNode> _nodes = new(KubeKind.Nodes, _ => true);
    private readonly Informer<Pod> _pods = new(KubeKind.Pods, pod => pod.Claims().Any());
    private readonly Informer<Claim> _claims = new(KubeKind.Claims, _ => true);
    private readonly Informer<PersistentVolume> _volumes = new(KubeKind.Volumes, _ => true);
    private readonly Informer<StorageClass> _classes =
        new(KubeKind.Classes, one => one.Provisioner == DriverNames.Driver);

    private readonly Informer<SnapshotContent> _contents =
        new(KubeKind.Contents, one => one.Spec.Driver == DriverNames.Driver);

    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public AdminClient Daemon => daemon;

    public KubeClient Api => api;

    public ILogger Log => log;

    public TimeProvider Time => time;

    public EventRecorder Events { get; } = new(api, log, time);

    public KubeState State => new(_nodes.Items, _pods.Items, _claims.Items, _volumes.Items);

    /// <summary>The driver's own.</summary>
    public IReadOnlyDictionary<string, StorageClass> Classes => _classes.Items;

    /// <summary>The driver's own.</summary>
    public IEnumerable<SnapshotContent> Contents => _contents.Items.Values;

    /// <summary>Completes at the next change in Kubernetes.</summary>
    public Task Changed => Volatile.Read(ref _changed).Task;

    /// <summary>Completes when all kinds are known. Before that, a missing object proves nothing.</summary>
    public Task Listed => Task.WhenAll(
        _nodes.Listed, _pods.Listed, _claims.Listed, _volumes.Listed, _classes.Listed, _contents.Listed);

    /// <summary>Starts the watches. One ends only at the end, or by a bug.</summary>
    public Task[] Watch(CancellationToken ending)
    {
        return [Run(_nodes), Run(_pods), Run(_claims), Run(_volumes), Run(_classes), Run(_contents)];

        Task Run<T>(Informer<T> informer) where T : KubeObject =>
            informer.RunAsync(api, OnChange, log, time, ending);
        void OnChange() => Interlocked
            .Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
    }
}
