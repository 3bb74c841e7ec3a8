namespace Ublk.ControlPlane.Contracts;

/// <summary>An access that expires soon, or a standby's that has expired.</summary>
/// <param name="Name">The name of the access, in the cluster that has created it.</param>
/// <param name="ExpiresAt">When it expires.</param>
/// <param name="Standby">This cluster's standby that uses it; absent for an access to this cluster.</param>
internal sealed record ExpiringAccess(string Name, DateTimeOffset ExpiresAt, string? Standby = null)
{
    /// <summary>The warning, with its remedy.</summary>
    public string Describe() => Standby is null
        ? $"access {Name} is valid only until {ExpiresAt:u}; give its client a new one ('qublk access " +
            $"create --help'), and then run: qublk access revoke {Name}"
        : $"the access of standby {Standby} is valid only until {ExpiresAt:u}; create a new one in the " +
            $"source cluster, and then run: qublk standby set {Standby} --from ACCESS";
}
