using System.Security.Cryptography;
using System.Text;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Protocol;

namespace Ublk.Csi;

/// <summary>The names that the driver leaves in Kubernetes and on volumes. They never change.</summary>
internal static class DriverNames
{
    public const string Driver = "qublk.csi";

    /// <summary>The topology key, and so the label of a Node, that has its name in the cluster.</summary>
    public const string NodeKey = $"{Driver}/node";

    /// <summary>The topology key that is "true" on each node that can attach volumes.</summary>
    public const string AttachableKey = $"{Driver}/attachable";

    /// <summary>Annotates a new Node whose daemon may take the place of the member of its name.</summary>
    public const string MayReplace = $"{Driver}/may-replace";

    /// <summary>Annotates the drain guards' template with the chart's value drainGuard.</summary>
    public const string GuardEnabled = $"{Driver}/enabled";

    /// <summary>Marks a volume that the driver has made, with a digest of the request.</summary>
    public const string RequestLabel = $"{Driver}/request";

    /// <summary>The ID of the storage cluster, so that a backup tells where it was made.</summary>
    public const string ClusterLabel = $"{Driver}/cluster";

    /// <summary>Only a volume with this label is ever formatted.</summary>
    public const string UnformattedLabel = $"{Driver}/unformatted";

    /// <summary>The value of that label until a node begins to format.</summary>
    public const string Untouched = "new";

    /// <summary>The volume that a clone was made from.</summary>
    public const string SourceLabel = $"{Driver}/source";

    public const string EncryptionLabel = $"{Driver}/encryption";
    public const string Luks = "luks2";

    /// <summary>The UID of a pod whose mount of the volume has failed for good.</summary>
    public const string FailedPodLabel = $"{Driver}/failed-pod";

    /// <summary>When the volume's filesystem has failed lately: Unix times with dashes between.</summary>
    public const string FailuresLabel = $"{Driver}/failures";

    /// <summary>An operator's order to repair the filesystem before its next mount.</summary>
    public const string RepairLabel = $"{Driver}/repair";

    /// <summary>The Unix time of the last trim.</summary>
    public const string TrimmedLabel = $"{Driver}/trimmed";

    /// <summary>Marks a volume whose failover the driver has made manual, and will set back.</summary>
    public const string PinnedLabel = $"{Driver}/pinned";

    /// <summary>A name for a volume, snapshot or node: the given one if the cluster allows it.</summary>
    public static string Allowed(string name)
    {
        if (ClusterRules.ProblemOfName(name) is null)
        {
            return name;
        }

        if (ClusterRules.ProblemOfName($"n-{name}") is null && char.IsAsciiDigit(name[0]))
        {
            return $"n-{name}";
        }

        return $"csi-{DigestOf(name)}";
    }

    public static string DigestOf(string text) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)).AsSpan(0, 16));

    /// <summary>The value of a label; null if it is absent.</summary>
    public static string? Label(this VolumeView volume, string key) => volume.Labels?.GetValueOrDefault(key);

    /// <summary>The topology from which every volume can be used.</summary>
    public static Topology Anywhere() => new() { Segments = { [AttachableKey] = "true" } };
}
