using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Controllers;

/// <summary>A pod that has lost a volume.</summary>
/// <param name="IsForced">Whether its node is silent, so that no kubelet will confirm its end.</param>
/// <param name="Obstacle">Why it is left alone; null if it is to be deleted.</param>
internal sealed record Eviction(Pod Pod, string Cause, bool IsForced, string? Obstacle);

/// <summary>A volume that is attached to a node on which no pod will use it again.</summary>
/// <param name="Host">That node in Kubernetes; null if it is deleted there.</param>
/// <param name="IsForced">False if the daemon is to refuse it while the device is in use.</param>
/// <param name="IsShared">Whether another node has the volume too, and keeps it.</param>
internal sealed record Detachment(
    string Volume, string Node, KubeNode? Host, bool IsForced, bool IsShared = false);

/// <summary>A volume that is to wait for its node from now on, or to fail over again.</summary>
internal sealed record Pin(string Volume, bool IsSet);

/// <summary>A node that is to lose the label that attracts pods with volumes, or to get it back.</summary>
/// <param name="Obstacle">Why it can attach no volume; null if it can.</param>
internal sealed record Relabelling(KubeNode Host, string? Obstacle);

/// <summary>
/// Decides which pods to replace and which nodes to taint. Whether a node is dead is the storage cluster's
/// word alone: a silent kubelet changes nothing. No data depends on it, because the replicas fence an old
/// writer. No threads, clocks or I/O.
/// </summary>
internal sealed class FailoverPlan
{
    public const string Taint = $"{DriverNames.Driver}/fenced";
    public const string OutOfService = "node.kubernetes.io/out-of-service";

    private const string OptOut = $"{DriverNames.Driver}/failover";

    private readonly KubeState _state;
    private readonly Dictionary<string, VolumeView> _volumes;
    private readonly HashSet<string> _silent;
    private readonly IReadOnlySet<string> _dead;

    /// <param name="dead">The nodes that have been silent for long. One late answer proves nothing.</param>
    public FailoverPlan(KubeState state, ClusterView cluster, IReadOnlySet<string> dead)
    {
        (_state, _dead) = (state, dead);
        _volumes = cluster.Volumes.ToDictionary(volume => volume.Name, StringComparer.Ordinal);
        _silent = [.. cluster.Nodes.Where(node => !node.IsRunning()).Select(node => node.Name)];

        // Without a leader, this node may be the one that is cut off.
        if (cluster.Leader is not null)
        {
            Evictions = [.. state.Pods.Values.Select(EvictionOf).OfType<Eviction>()];
            Detachments = [.. state.Volumes.Values.GroupBy(one => one.Handle ?? "", StringComparer.Ordinal)
                .Select(DetachmentOf).OfType<Detachment>()];
            ToTaint = [.. state.Nodes.Values.Where(node => !node.HasTaint(Taint) && Evictions.Any(
                one => one is { IsForced: true, Obstacle: null } && one.Pod.Spec.NodeName == node.Name))];
            ToUntaint = [.. state.Nodes.Values.Where(node => node.HasTaint(Taint) && !IsSilent(node) &&
                node.Status?.IsReady == true)];
            ILookup<string?, Pod> users = state.Volumes.Values
                .SelectMany(state.UsersOf, (volume, pod) => (volume.Handle, pod))
                .ToLookup(use => use.Handle, use => use.pod, StringComparer.Ordinal);
            Pins = [.. cluster.Volumes.Select(volume => PinOf(volume, users)).OfType<Pin>()];
            Relabellings = [.. cluster.Nodes.Select(RelabellingOf).OfType<Relabelling>()];
        }
    }

    /// <summary>They are tainted first, or the scheduler would put the next pod there too.</summary>
    public IReadOnlyList<KubeNode> ToTaint { get; } = [];

    public IReadOnlyList<KubeNode> ToUntaint { get; } = [];

    public IReadOnlyList<Eviction> Evictions { get; } = [];

    public IReadOnlyList<Detachment> Detachments { get; } = [];

    public IReadOnlyList<Pin> Pins { get; } = [];

    public IReadOnlyList<Relabelling> Relabellings { get; } = [];

    public bool IsEmpty => this is
    {
        ToTaint: [], ToUntaint: [], Evictions: [], Detachments: [], Pins: [], Relabellings: [],
    };

    private static bool IsPinned(VolumeView volume) => volume.Label(DriverNames.PinnedLabel) is not null;

    private bool IsSilent(KubeNode node) => _silent.Contains(node.StorageName ?? "");

    private KubeNode? HostOf(string node) =>
        _state.Nodes.Values.FirstOrDefault(one => one.StorageName == node);

    private VolumeView[] VolumesOf(Pod pod) => [.. pod.Claims()
        .Select(claim => _volumes.GetValueOrDefault(_state.VolumeOf(claim.Key)?.Handle ?? ""))
        .OfType<VolumeView>()];

    // The label is removed instead of changed, because a kubelet refuses a driver that reports another value.
    private Relabelling? RelabellingOf(NodeView node)
    {
        if (node.IsWitness || !node.IsReachable || HostOf(node.Name) is not { } host)
        {
            return null;
        }

        string? obstacle = node switch
        {
            { HasDevices: false } => "its daemon has found neither the module ublk_drv nor nbd; install " +
                "one, and restart the daemon",

            // A kubelet that restarts needs the label for the pods that it has, so it stays where it can.
            { Standing: not NodeStanding.Active } when !host.IsCordoned =>
                "it is cordoned in the storage cluster; see 'qublk node list'",
            _ => null,
        };
        bool isLabelled = host.Label(DriverNames.AttachableKey) is not null;
        return isLabelled == (obstacle is null) ? null : new Relabelling(host, obstacle);
    }

    // A release that no new pod follows would only turn a pause of the old pod's I/O into errors.
    private Pin? PinOf(VolumeView volume, ILookup<string?, Pod> users)
    {
        if (IsOptedOut(volume) || (PodsAt(volume) is [_, ..] here && here.All(Stays)))
        {
            return volume.Failover == FailoverPolicy.Release ? new Pin(volume.Name, IsSet: true) : null;
        }

        return IsPinned(volume) ? new Pin(volume.Name, IsSet: false) : null;

        Pod[] PodsAt(VolumeView one) =>
            [.. users[one.Name].Where(pod => one is { Sharing: null, Attachment.Node: var node } &&
                _state.Nodes.GetValueOrDefault(pod.Spec.NodeName ?? "")?.StorageName == node)];

        bool IsOptedOut(VolumeView one) => PodsAt(one).Any(pod => pod.Annotation(OptOut) == "false");

        // A pin is no reason by itself, or two volumes of a pod would keep each other pinned.
        bool Stays(Pod pod) => ObstacleOf(pod, isForced: true, held: null) is not null || VolumesOf(pod)
            .Any(one => IsOptedOut(one) || (one.Failover == FailoverPolicy.Manual && !IsPinned(one)));
    }

    private Eviction? EvictionOf(Pod pod)
    {
        if (pod.HasEnded ||
            _state.Nodes.GetValueOrDefault(pod.Spec.NodeName ?? "") is not { StorageName: { } node } host)
        {
            return null;
        }

        VolumeView[] volumes = VolumesOf(pod);

        // A pod that has come to a returned node after the release is not the one that lost the volume.
        bool isSilent = IsSilent(host);
        VolumeView? released = Array.Find(volumes, one => one.Released?.Node == node &&
            !one.IsAttachedTo(node) &&
            (isSilent || pod.Metadata.CreationTimestamp?.AddSeconds(1) < one.Released.At));
        VolumeView? failed =
            Array.Find(volumes, one => one.Label(DriverNames.FailedPodLabel) == pod.Metadata.Uid);

        if (released is null && _dead.Contains(node) &&
            Array.Find(volumes, one => IsPinned(one) && one.IsAttachedTo(node)) is { } pinned)
        {
            return new Eviction(pod, $"node {node} is silent, and volume {pinned.Name} waits for it",
                IsForced: true, ObstacleOf(pod, isForced: true, pinned));
        }

        // The scheduler chooses a dead node until its kubelet is missed. No release names that node.
        bool isStranded = _dead.Contains(node) && pod.Status?.Phase == "Pending" && volumes.Length > 0 &&
            !volumes.Any(one => one.IsAttachedTo(node));
        string? cause = null;
        if (released is not null)
        {
            cause = $"node {node} was silent, and has lost volume {released.Name}";
        }
        else if (isStranded)
        {
            cause = $"node {node} is silent, and cannot attach volume {volumes[0].Name}";
        }
        else if (failed is not null)
        {
            cause = $"the mount of volume {failed.Name} has failed";
        }

        bool isForced = isStranded || (isSilent && released is not null);
        return cause is null || (pod.IsDeleted && !isForced) ? null
            : new Eviction(pod, cause, isForced,
                ObstacleOf(
                    pod, isForced, isForced ? Array.Find(volumes, one => one.IsAttachedTo(node)) : null));
    }

    private string? ObstacleOf(Pod pod, bool isForced, VolumeView? held)
    {
        if (pod.Annotation(OptOut) == "false")
        {
            return $"it has the annotation {OptOut}: \"false\"";
        }

        if (!pod.IsDeleted && pod.Metadata.OwnerReferences is null or [])
        {
            return "no controller would create it again";
        }

        if (isForced && pod.Metadata.OwnerReferences?.Any(owner => owner.Kind == "DaemonSet") == true)
        {
            return "it belongs to its node";
        }

        if (isForced && HasForeignVolume(pod))
        {
            return "it may still write to a volume of another driver";
        }

        return held is null ? null : $"its node still has volume {held.Name}";
    }

    private bool HasForeignVolume(Pod pod) =>
        pod.Claims().Any(claim => !claim.IsReadOnly && _state.VolumeOf(claim.Key)?.Handle is null) ||
        (pod.Spec.Volumes ?? [])
            .Any(volume => (volume.Csi ?? volume.Nfs ?? volume.Iscsi ?? volume.Fc) is { ReadOnly: not true });

    // Takes all the PersistentVolumes that name one volume.
    private Detachment? DetachmentOf(IGrouping<string, PersistentVolume> volume)
    {
        if (_volumes.GetValueOrDefault(volume.Key) is not
            { Attachment: { Requested.Ublk: true, Node: var node }, Sharing: var both })
        {
            return null;
        }

        // An operator's attachment stays for as long as nobody else wants the volume.
        Pod[] users = [.. volume.SelectMany(_state.UsersOf).Where(pod => pod.Spec.NodeName is not null)];
        bool isWanted = users.Length > 0 || volume.All(ClaimController.DeletesVolume);
        foreach (string holder in both is null ? [node] : (string[])[both.Source.Node, both.Destination.Node])
        {
            if (HostOf(holder)?.HasTaint(OutOfService) ?? (isWanted && _dead.Contains(holder)))
            {
                return new(volume.Key, holder, HostOf(holder), IsForced: true, both is not null);
            }
        }

        // A kubelet forgets to unstage if its pod went while the host was down.
        return both is null && HostOf(node) is { } host && !IsSilent(host) && isWanted &&
            users.All(pod => pod.Spec.NodeName != host.Name)
            ? new Detachment(volume.Key, node, host, IsForced: false) : null;
    }
}
