using Ublk.Common;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Controllers;

/// <summary>Refuses the removal of the chart. It needs no daemon, so a broken installation can go.</summary>
internal static class UninstallGuard
{
    private const int MostNames = 10;

    /// <exception cref="CommandException">Pods use volumes of the driver.</exception>
    public static async Task RequireUnusedAsync(CancellationToken ended)
    {
        using var api = KubeClient.OfPod();
        (List<PersistentVolume> volumes, _) = await api.ListAsync(KubeKind.Volumes, null, ended);
        (List<Pod> pods, _) = await api.ListAsync(KubeKind.Pods, null, ended);
        HashSet<string> claims =
        [
            .. from volume in volumes
               where volume is { Handle: not null, Status.Phase: "Bound", Spec.ClaimRef: not null }
               select KubeObject.KeyOf(volume.Spec.ClaimRef!.Namespace, volume.Spec.ClaimRef.Name!),
        ];
        List<Pod> users = pods.FindAll(pod => pod is { HasEnded: false, Spec.NodeName: not null } &&
            pod.Claims().Any(claim => claims.Contains(claim.Key)));
        if (users.Count > 0)
        {
            string names = string.Join(", ", users.Take(MostNames).Select(pod => pod.Key));
            string more = users.Count > MostNames ? $" and {users.Count - MostNames} more" : "";
            throw new CommandException(ExitCode.Busy, $"volumes are in use by these pods: {names}{more}",
                "stop them, and run 'helm uninstall' again");
        }
    }
}
