using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>Shows a volume's policies. A value that means none is left out.</summary>
internal static class PolicyViews
{
    public static VolumeView WithPolicies(this VolumeView view, VolumeRecord volume, DateTimeOffset now)
    {
        long nowMs = now.ToUnixTimeMilliseconds();
        VolumePolicies policies = volume.Policies;
        return view with
        {
            WantedReplicas = policies.Goal?.Replicas,
            WantedReplicasQuorum = policies.Goal?.WriteQuorum,
            Local = UnlessDefault(policies.Local),
            Class = policies.Class,
            ScrubSeconds = UnlessDefault(policies.Scrub?.EverySeconds ?? ScrubSchedule.UsualSeconds),
            ScrubDueAt = policies.Scrub?.DueMs(volume.Id, nowMs) is { } dueMs
                ? DateTimeOffset.FromUnixTimeMilliseconds(dueMs) : null,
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
