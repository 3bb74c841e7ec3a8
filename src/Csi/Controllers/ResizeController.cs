using System.Text.Json.Nodes;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Protocol;
using Ublk.Csi.Provisioning;
using static Ublk.Csi.Kubernetes.KubeClient;

namespace Ublk.Csi.Controllers;

/// <summary>Grows the volumes of claims that ask for more, and hands the rest to the kubelet.</summary>
internal sealed class ResizeController(ControllerContext context, VolumeProvisioner volumes)
{
    public IEnumerable<WorkItem> List(KubeState state) =>
        from claim in state.Claims.Values
        where claim.Status?.Phase == "Bound" && Quantity.Bytes(claim.Spec.Resources.Requests) >
            Math.Max(Quantity.Bytes(claim.Status.Capacity), Quantity.Bytes(claim.Status.AllocatedResources))
        let volume = state.VolumeOf(claim.Key)
        where volume?.Handle is not null
        select new WorkItem($"growth of {claim.Key}", ended => GrowAsync(claim, volume, ended))
        {
            Failure = (KubeKind.Claims, claim, "VolumeResizeFailed"),
        };

    private async Task GrowAsync(Claim claim, PersistentVolume volume, CancellationToken ended)
    {
        var request = new ControllerExpandVolumeRequest
        {
            VolumeId = volume.Handle,
            CapacityRange = new() { RequiredBytes = Quantity.Bytes(claim.Spec.Resources.Requests) },
        };
        string size = Quantity.Of((await volumes.ExpandAsync(request, ended)).CapacityBytes);
        KubeClient api = context.Api;
        _ = await api.PatchAsync(KubeKind.Volumes, volume, At(["spec", "capacity", "storage"], size), ended);
        var status = new JsonObject
        {
            ["allocatedResources"] = At(["storage"], size),
            ["allocatedResourceStatuses"] = At(["storage"], "NodeResizePending"),
            ["conditions"] = JsonNode.Parse("""[{"type": "FileSystemResizePending", "status": "True"}]"""),
        };
        _ = await api.PatchAsync(KubeKind.Claims, claim, At(["status"], status), ended, "/status");

        // The kubelet looks at a pod's claims only each minute, or when the pod changes.
        foreach (Pod pod in context.State.Users[claim.Key])
        {
            _ = await api.AnnotateAsync(
                KubeKind.Pods, pod, $"{DriverNames.Driver}/grown", $"{claim.Name}={size}", ended);
        }
    }
}
