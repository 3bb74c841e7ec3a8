using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>Finds the accesses of whose end an operator is warned.</summary>
internal static class AccessExpiry
{
    private static readonly TimeSpan s_notice = TimeSpan.FromDays(14);

    /// <summary>Only a voter knows the accesses that this cluster's standbys use.</summary>
    public static IEnumerable<ExpiringAccess> In(ClusterState state, DateTimeOffset now)
    {
        long nowMs = now.ToUnixTimeMilliseconds();
        foreach (AccessRecord access in state.Accesses)
        {
            // A short access is meant to end, so it gets a short notice, and none afterwards.
            if (access.ExpiresAtMs is { } endMs && (nowMs < endMs || access.Role == AccessRole.Standby) &&
                endMs - nowMs <= Math.Min(s_notice.TotalMilliseconds, (endMs - access.CreatedAtMs) / 3.0))
            {
                yield return new(access.Name, DateTimeOffset.FromUnixTimeMilliseconds(endMs));
            }
        }

        foreach (StandbyRecord standby in state.Standbys)
        {
            if (AccessFile.Peek(standby.Access) is { ExpiresAt: { } end } file && end - now <= s_notice)
            {
                yield return new(file.Name, end, standby.VolumesIn(state)[0].Name);
            }
        }
    }
}
