using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Membership;

/// <summary>Tells which Nodes are deleted, perhaps all at once, before their data is elsewhere.</summary>
internal static class NodeLifetime
{
    /// <summary>The label with which an operator accepts that for a Node.</summary>
    public const string StoreAnyway = $"{DriverNames.Driver}/store-anyway";

    private static readonly (string Key, string Value)[] s_spotLabels =
    [
        ("karpenter.sh/capacity-type", "spot"), ("eks.amazonaws.com/capacityType", "SPOT"),
        ("cloud.google.com/gke-spot", "true"), ("cloud.google.com/gke-preemptible", "true"),
        ("kubernetes.azure.com/scalesetpriority", "spot"),
    ];

    /// <summary>Why data is not safe on a Node, and what to set; null if it is, or may be lost.</summary>
    /// <param name="isGuarded">Whether the chart's drain guard is on.</param>
    public static async Task<string?> RiskOfAsync(
        KubeClient api, KubeNode host, bool isGuarded, CancellationToken ended)
    {
        Reference? owner = host.Metadata.OwnerReferences?.FirstOrDefault(
            one => one.Kind == KubeKind.NodeClaims.Kind);
        NodeClaim? claim =
            owner?.Name is { } name ? await api.GetAsync(KubeKind.NodeClaims, name, ended) : null;
        return RiskOf(host, claim?.Spec, isGuarded);
    }

    /// <summary>
    /// Karpenter's expiry ignores the annotations of a Node, but its drain waits for the guard's budget,
    /// unless a grace period ends that. Its other deletions of a healthy Node heed the annotations.
    /// </summary>
    public static string? RiskOf(KubeNode host, NodeClaimSpec? claim, bool isGuarded)
    {
        const string Accept = $"or accept the risk with the label {StoreAnyway}=true";
        if (host.Label(StoreAnyway) == "true")
        {
            return null;
        }

        if (s_spotLabels.Any(label => host.Label(label.Key) == label.Value))
        {
            return $"it is a spot instance, which can vanish together with others; use other nodes, {Accept}";
        }

        if (claim is not { ExpireAfter: { } life and not "Never" })
        {
            return null;
        }

        string expiry = $"Karpenter deletes it {life} after its creation";
        if (claim.TerminationGracePeriod is { } grace)
        {
            return $"{expiry}, and waits only {grace} for its data to move; give its NodePool " +
                $"'expireAfter: Never' or no terminationGracePeriod and replace the node, {Accept}";
        }

        return isGuarded ? null : $"{expiry}, and no drain guard makes it wait for its data to move; give " +
            $"its NodePool 'expireAfter: Never' and replace the node, set drainGuard=true, {Accept}";
    }
}
