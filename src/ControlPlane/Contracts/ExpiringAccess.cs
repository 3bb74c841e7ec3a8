using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>An access that expires soon, or a standby's that has expired.</summary>
/// <param name="Name">The name of the access, in the cluster that has created it.</param>
/// <param name="ExpiresAt">When it expires.</param>
/// <param name="Standby">This cluster's standby that uses it; absent for an access to this cluster.</param>
internal sealed record ExpiringAccess(string Name, DateTimeOffset ExpiresAt, string? Standby = null)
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

    /// <summary>The warning, with its remedy.</summary>
    public string Describe() => Standby is null
        ? $"access {Name} is valid only until {ExpiresAt:u}; give its client a new one ('qublk access " +
            $"create --help'), and then run: qublk access revoke {Name}"
        : $"the access of standby {Standby} is valid only until {ExpiresAt:u}; create a new one in the " +
            $"source cluster, and then run: qublk standby set {Standby} --from ACCESS";
}
