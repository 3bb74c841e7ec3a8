using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>Shows a volume's policies. A value that is the default is left out.</summary>
internal static class PolicyViews
{
    public static VolumeView WithPolicies(this VolumeView view, VolumeRecord volume, DateTimeOffset now)
    {
        long nowMs = now.ToUnixTimeMilliseconds();
        return volume.StoredPolicies is not { } policies ? view : view with
        {
            WantedReplicas = policies.Goal?.Replicas,
            WantedReplicasQuorum = policies.Goal?.WriteQuorum,
            Local = UnlessDefault(policies.Local),
            Class = policies.Class,
            ScrubSeconds = policies.Scrub?.EverySeconds,
            ScrubDueAt = policies.Scrub is { } scrub
                ? DateTimeOffset.FromUnixTimeMilliseconds(scrub.DueMs(volume.Id, nowMs)) : null,
            IsScrubOverdue = UnlessDefault(policies.Scrub?.IsOverdue(volume.Id, nowMs) == true),
            LimitIops = UnlessDefault(policies.Limits.Iops),
            LimitBytesPerSecond = UnlessDefault(policies.Limits.BytesPerSecond),
            LimitBurstSeconds = UnlessDefault(policies.Limits.BurstSeconds),
            IsProtected = UnlessDefault(policies.IsProtected),
            Labels = policies.Labels,
        };
    }

    private static T? UnlessDefault<T>(T value) where T : struct => value.Equals(default(T)) ? null : value;
}
