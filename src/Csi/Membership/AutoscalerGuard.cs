using System.Net;
using System.Text.Json.Nodes;
using Ublk.Csi.Controllers;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Membership;

/// <summary>
/// Keeps autoscalers from the Nodes that the storage cluster needs. A disruption budget cannot do that for a
/// Node that is shut down, because its guard has ended.
/// </summary>
internal sealed class AutoscalerGuard(ControllerContext context)
{
    // The annotations that a controller has set. Those of an operator are never removed.
    private const string OwnKeys = $"{DriverNames.Driver}/scale-down-guard";

    private static readonly string[] s_keys =
        ["cluster-autoscaler.kubernetes.io/scale-down-disabled", "karpenter.sh/do-not-disrupt"];

    private static readonly TimeSpan s_expiryPeriod = TimeSpan.FromMinutes(10);

    private long? _expiryCheckedAt;

    /// <summary>The annotations to patch; empty if the Node has the right ones.</summary>
    public static JsonObject ChangesOf(KubeNode host, bool isNeeded)
    {
        string[] had = (host.Annotation(OwnKeys) ?? "").Split(' ');
        string[] wanted =
            Array.FindAll(s_keys, key => isNeeded && (had.Contains(key) || host.Annotation(key) is null));
        JsonObject changes = [];
        foreach (string key in s_keys.Where(one => had.Contains(one) || wanted.Contains(one)))
        {
            Set(key, wanted.Contains(key) ? "true" : null);
        }

        Set(OwnKeys, wanted is [] ? null : string.Join(' ', wanted));
        return changes;

        void Set(string key, string? value)
        {
            if (host.Annotation(key) != value)
            {
                changes[key] = value;
            }
        }
    }

    /// <param name="needed">The names of the Nodes that must stay.</param>
    public async Task GuardAsync(IEnumerable<KubeNode> hosts, HashSet<string> needed, CancellationToken ended)
    {
        bool checksExpiry =
            _expiryCheckedAt is not { } at || context.Time.GetElapsedTime(at) >= s_expiryPeriod;
        _expiryCheckedAt = checksExpiry ? context.Time.GetTimestamp() : _expiryCheckedAt;
        foreach (KubeNode host in hosts)
        {
            try
            {
                JsonObject changes = ChangesOf(host, needed.Contains(host.Name));
                bool isChanged = changes.Count > 0;
                if (isChanged)
                {
                    JsonObject patch = KubeClient.At(["metadata", "annotations"], changes);
                    _ = await context.Api.PatchAsync(KubeKind.Nodes, host, patch, ended);
                }

                if (needed.Contains(host.Name) && (checksExpiry || isChanged))
                {
                    await WarnOfExpiryAsync(host, ended);
                }
            }
            catch (KubeException old) when (old.Status is HttpStatusCode.Conflict or HttpStatusCode.NotFound)
            {
                // The Node has changed since it was read, which causes another round.
            }
            catch (KubeException failure)
            {
                await context.Events.TellAsync(
                    KubeKind.Nodes, host, "AutoscalerGuardFailed", failure.Message, ended);
            }
        }
    }

    // Its daemon's pod gives up its disks, but data may have nowhere to go, or the host may run the daemon.
    private async Task WarnOfExpiryAsync(KubeNode host, CancellationToken ended)
    {
        if (await NodeLifetime.RiskOfAsync(context.Api, host, isGuarded: true, ended) is { } risk)
        {
            await context.Events.TellAsync(KubeKind.Nodes, host, "StorageNodeExpires",
                $"this node has a disk or a vote, but {risk}", ended);
        }
    }
}
