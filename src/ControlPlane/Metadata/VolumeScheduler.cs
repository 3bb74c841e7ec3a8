using System.Text.RegularExpressions;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Recognizes the volumes whose host another system chooses, together with their users'.</summary>
internal static partial class VolumeScheduler
{
    public static string? Of(VolumeRecord volume) => Of(volume.Name, volume.Policies.Labels, volume.Failover);

    /// <summary>The name of that system, for a sentence; null if an operator chooses.</summary>
    public static string? Of(string name, IReadOnlyDictionary<string, string>? labels, FailoverPolicy policy)
    {
        if (labels?.Keys.Any(ClaimLabels.IsOfDriver) == true)
        {
            return "Kubernetes";
        }

        if (ProxmoxDisk().IsMatch(name))
        {
            return "Proxmox VE";
        }

        return policy == FailoverPolicy.Release ? "its scheduler" : null;
    }

    // The storage plugin calls a guest's disk STORAGE.vm-VMID-NAME, and a template's STORAGE.base-VMID-NAME.
    [GeneratedRegex(@"\.(?:vm|base)-[0-9]+-", RegexOptions.None, matchTimeoutMilliseconds: 1000)]
    private static partial Regex ProxmoxDisk();
}
