using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Controllers;

/// <summary>
/// What a controller knows of Kubernetes at one moment, each kind by <see cref="KubeObject.Key"/>.
/// </summary>
/// <param name="Pods">Those that have a claim.</param>
internal sealed record KubeState(
    IReadOnlyDictionary<string, KubeNode> Nodes, IReadOnlyDictionary<string, Pod> Pods,
    IReadOnlyDictionary<string, Claim> Claims, IReadOnlyDictionary<string, PersistentVolume> Volumes)
{
    /// <summary>The pods that have not ended, by the key of each of their claims.</summary>
    public ILookup<string, Pod> Users => field ??= Pods.Values.Where(pod => !pod.HasEnded)
        .SelectMany(pod => pod.Claims(), (pod, claim) => (claim.Key, pod))
        .ToLookup(use => use.Key, use => use.pod, StringComparer.Ordinal);

    /// <summary>The pods that use a volume's claim, and not a later claim of the same name.</summary>
    public IEnumerable<Pod> UsersOf(PersistentVolume volume)
    {
        Reference? bound = volume.Spec.ClaimRef;
        string key = KubeObject.KeyOf(bound?.Namespace, bound?.Name ?? "");
        return Claims.TryGetValue(key, out Claim? claim) && claim.Metadata.Uid != bound?.Uid
            ? [] : Users[key];
    }

    /// <summary>The volume of a claim; null if it has none.</summary>
    public PersistentVolume? VolumeOf(string claim) =>
        Claims.GetValueOrDefault(claim)?.Spec.VolumeName is { } name ? Volumes.GetValueOrDefault(name) : null;
}
