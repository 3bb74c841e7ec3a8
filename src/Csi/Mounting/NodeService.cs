using System.Globalization;
using Grpc.Core;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Protocol;
using Ublk.Uring;
using Ublk.Uring.Native;
using Capability = Ublk.Csi.Protocol.NodeServiceCapability.Types.RPC.Types.Type;
using Mode = Ublk.Csi.Protocol.VolumeCapability.Types.AccessMode.Types.Mode;
using Unit = Ublk.Csi.Protocol.VolumeUsage.Types.Unit;

namespace Ublk.Csi.Mounting;

/// <summary>The Node service of the CSI. Its state is in the kernel and in the cluster's metadata.</summary>
internal sealed class NodeService : Protocol.Node.NodeBase
{
    private static readonly TimeSpan s_growthLimit = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);
    private static readonly Capability[] s_capabilities =
    [
        Capability.StageUnstageVolume, Capability.GetVolumeStats, Capability.ExpandVolume,
        Capability.VolumeCondition, Capability.SingleNodeMultiWriter,
    ];

    private readonly CallGate _gate = new();
    private readonly AdminClient _daemon;
    private readonly NodeView _node;
    private readonly KubeletDirectory _kubelet;
    private readonly TimeProvider _time;
    private readonly SystemPrograms _programs;
    private readonly VolumeAttacher _attacher;
    private readonly VolumeStager _stager;

    public NodeService(
        AdminClient daemon, NodeView node, KubeletDirectory kubelet, ILogger log, TimeProvider time)
    {
        (_daemon, _node, _time, _programs) = (daemon, node, time, new SystemPrograms(time));
        _kubelet = kubelet;
        _attacher = new VolumeAttacher(daemon, node.Name, time);
        var checker = new FilesystemChecker(daemon, _programs, log, time);
        _stager = new VolumeStager(daemon, _attacher, checker, _programs, log);
        Trimmer = new FilesystemTrimmer(daemon, _stager, _gate, log, time);
    }

    public FilesystemTrimmer Trimmer { get; }

    public override Task<NodeGetCapabilitiesResponse> NodeGetCapabilities(
        NodeGetCapabilitiesRequest request, ServerCallContext context) =>
        Task.FromResult(new NodeGetCapabilitiesResponse
        {
            Capabilities =
            {
                s_capabilities.Select(one => new NodeServiceCapability { Rpc = new() { Type = one } }),
            },
        });

    public override Task<NodeGetInfoResponse> NodeGetInfo(
        NodeGetInfoRequest request, ServerCallContext context) =>
        Task.FromResult(new NodeGetInfoResponse
        {
            NodeId = _node.Name,
            MaxVolumesPerNode = KernelModules.DeviceLimit(),
            AccessibleTopology = new()
            {
                Segments =
                {
                    [DriverNames.NodeKey] = _node.Name,
                    [DriverNames.AttachableKey] = _node.IsWitness ? "false" : "true",
                },
            },
        });

    public override Task<NodeStageVolumeResponse> NodeStageVolume(
        NodeStageVolumeRequest request, ServerCallContext context)
    {
        string path = PathOf(request.StagingTargetPath);
        var use = VolumeUse.Of(request.VolumeCapability);
        return _gate.RunAsync(CsiErrors.VolumeOf(request.VolumeId), async () =>
        {
            _kubelet.RequireShared(path, _node.Name);
            _ = await _stager.StageAsync(
                request.VolumeId, path, use, request.Secrets, context.CancellationToken);
            return new NodeStageVolumeResponse();
        });
    }

    public override Task<NodeUnstageVolumeResponse> NodeUnstageVolume(
        NodeUnstageVolumeRequest request, ServerCallContext context)
    {
        string path = PathOf(request.StagingTargetPath);
        return _gate.RunAsync(CsiErrors.VolumeOf(request.VolumeId), async () =>
        {
            await _stager.UnstageAsync(request.VolumeId, path, context.CancellationToken);
            return new NodeUnstageVolumeResponse();
        });
    }

    public override Task<NodePublishVolumeResponse> NodePublishVolume(
        NodePublishVolumeRequest request, ServerCallContext context)
    {
        (string target, VolumeUse use) = (PathOf(request.TargetPath), VolumeUse.Of(request.VolumeCapability));
        return _gate.RunAsync(CsiErrors.VolumeOf(request.VolumeId), async () =>
        {
            string staged = request.StagingTargetPath != "" ? PathOf(request.StagingTargetPath)
                : throw CsiErrors.Fail(StatusCode.FailedPrecondition, "the request lacks a staging path");
            _kubelet.RequireShared(target, _node.Name);

            // The kubelet skips the staging if it believes in a mount from before a boot or a failover.
            string device = await _stager.StageAsync(
                request.VolumeId, staged, use, request.Secrets, context.CancellationToken);
            await PublishAsync(
                device, staged, target, use, request.Readonly || use.Mode == Mode.SingleNodeReaderOnly);
            return new NodePublishVolumeResponse();
        });
    }

    public override Task<NodeUnpublishVolumeResponse> NodeUnpublishVolume(
        NodeUnpublishVolumeRequest request, ServerCallContext context)
    {
        string target = PathOf(request.TargetPath);
        return _gate.RunAsync(CsiErrors.Required(request.VolumeId, "a volume"), async () =>
        {
            await Mount.RemoveAsync(target, _programs);
            if (Directory.Exists(target))
            {
                Directory.Delete(target);
            }
            else if (File.Exists(target))
            {
                File.Delete(target);
            }

            return new NodeUnpublishVolumeResponse();
        });
    }

    public override Task<NodeExpandVolumeResponse> NodeExpandVolume(
        NodeExpandVolumeRequest request, ServerCallContext context)
    {
        string path = CsiErrors.Required(request.VolumePath, "a path");
        return _gate.RunAsync(CsiErrors.VolumeOf(request.VolumeId), async () =>
        {
            VolumeView volume = await GrownAsync(request, context.CancellationToken);
            string? device = _stager.DeviceOf(volume);
            Mount? mount = Mount.At(path);
            if (device is null || (mount is not null && !VolumeStager.Shows(mount, device)) ||
                !Path.Exists(path))
            {
                throw CsiErrors.Fail(StatusCode.NotFound, $"volume {volume.Name} is not at {path}");
            }

            if (_stager.LuksOf(volume) is { } luks)
            {
                await luks.GrowAsync();
            }

            if (mount is not null && Directory.Exists(path))
            {
                await _stager.GrowAsync(mount, device);
            }

            return new NodeExpandVolumeResponse { CapacityBytes = volume.SizeBytes };
        });
    }

    public override async Task<NodeGetVolumeStatsResponse> NodeGetVolumeStats(
        NodeGetVolumeStatsRequest request, ServerCallContext context)
    {
        string path = CsiErrors.Required(request.VolumePath, "a path");
        CancellationToken ended = context.CancellationToken;
        VolumeView volume = await _daemon.VolumeAsync(request.VolumeId, ended);
        Mount mount = Mount.At(path) ??
            throw CsiErrors.Fail(StatusCode.NotFound, $"nothing is mounted at {path}");

        // While a restarted daemon recovers the volume, it names no device, and the mount only waits.
        if (!_attacher.IsHere(volume) || (_attacher.DeviceOf(volume) is not null &&
            !(_stager.DeviceOf(volume) is { } device && VolumeStager.Shows(mount, device))))
        {
            return new() { VolumeCondition = await ReportFailureAsync(volume, path, ended) };
        }

        VolumeCondition condition = await _daemon.ConditionAsync(volume, ended);
        return new() { Usage = { UsageAt(path) }, VolumeCondition = condition };
    }

    private static string PathOf(string path) => CsiErrors.Required(path, "a path") is ['/', ..] ? path
        : throw CsiErrors.Invalid($"'{path}' is not an absolute path");

    private static long SizeOf(string device) => 512 * long.Parse(
        File.ReadAllText($"/sys/dev/block/{PathStatus.BlockDeviceAt(device)}/size"),
        CultureInfo.InvariantCulture);

    private static VolumeUsage[] UsageAt(string path)
    {
        if (PathStatus.BlockDeviceAt(path) is not null)
        {
            return [new() { Unit = Unit.Bytes, Total = SizeOf(path) }];
        }

        var usage = FilesystemUsage.Of(path);
        return [Of(usage.Bytes, Unit.Bytes), Of(usage.Inodes, Unit.Inodes)];

        static VolumeUsage Of(UsageCount count, Unit unit) =>
            new() { Unit = unit, Total = count.Total, Used = count.Used, Available = count.Available };
    }

    private async Task PublishAsync(
        string device, string staged, string target, VolumeUse use, bool isReadOnly)
    {
        if (Mount.At(target) is { } published && VolumeStager.Shows(published, device))
        {
            if (published.IsReadOnly != (isReadOnly || Mount.At(staged)?.IsReadOnly == true))
            {
                throw CsiErrors.Fail(StatusCode.AlreadyExists, $"{target} has the volume with other options");
            }

            return;
        }

        await Mount.RemoveAsync(target, _programs);
        string? own = Mount.At(staged)?.Target, number = PathStatus.BlockDeviceAt(device);
        bool IsPublished(Mount other) =>
            other.Target != own && (other.Device == number || $"/dev{other.Root}" == device);
        if (use.Mode == Mode.SingleNodeSingleWriter && Mount.All().FirstOrDefault(IsPublished) is { } first)
        {
            throw CsiErrors.Fail(
                StatusCode.FailedPrecondition,
                $"the volume is for one pod at a time, and {first.Target} has it");
        }

        if (use.Filesystem is null)
        {
            await File.AppendAllTextAsync(target, "");
        }
        else
        {
            _ = Directory.CreateDirectory(target);
        }

        string source = use.Filesystem is null ? device : staged;
        await _programs.RunAsync(["mount", "-o", isReadOnly ? "bind,ro" : "bind", source, target]);
    }

    // The daemon grows the device a moment after the volume.
    private async Task<VolumeView> GrownAsync(NodeExpandVolumeRequest request, CancellationToken ended)
    {
        for (long began = _time.GetTimestamp(); ; await Task.Delay(s_pause, _time, ended))
        {
            VolumeView volume = await _daemon.VolumeAsync(request.VolumeId, ended);
            long wanted = Math.Max(volume.SizeBytes, request.CapacityRange?.RequiredBytes ?? 0);
            if (_attacher.DeviceOf(volume) is not { } device || SizeOf(device) >= wanted)
            {
                return volume;
            }

            if (volume.Attachment?.DeviceSizeBytes is not null)
            {
                throw CsiErrors.Fail(StatusCode.FailedPrecondition,
                    $"this kernel cannot grow {device} in use, as Linux 6.16 can; restart the pod to finish");
            }

            if (_time.GetElapsedTime(began) > s_growthLimit)
            {
                throw CsiErrors.Fail(StatusCode.Unavailable,
                    $"{device} has not grown to {Sizes.Format(wanted)}; see 'qublk volume explain " +
                    $"{volume.Name}'");
            }
        }
    }

    // The plugin has no rights in Kubernetes, so the label tells the controller which pod to replace.
    private async Task<VolumeCondition> ReportFailureAsync(
        VolumeView volume, string path, CancellationToken ended)
    {
        if (path.Split('/').LastOrDefault(part => Guid.TryParseExact(part, "D", out _)) is { } pod)
        {
            _ = await _daemon.LabelAsync(volume.Name, DriverNames.FailedPodLabel, pod, expected: null, ended);
        }

        return new VolumeCondition
        {
            Abnormal = true,
            Message =
                $"the mount of volume {volume.Name} on node {_node.Name} has failed; it needs a new pod",
        };
    }
}
