using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Metadata;

/// <summary>What a remote client may do. Administer includes operate, which includes read.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<AccessRole>))]
internal enum AccessRole
{
    /// <summary>Look at the cluster.</summary>
    Read,
    /// <summary>Attach, move and check volumes, run drills, and maintain nodes.</summary>
    Operate,
    /// <summary>Everything.</summary>
    Administer,
    /// <summary>Only what a standby in another cluster needs, and only for the access's volumes.</summary>
    Standby = -1,
}

/// <summary>A client that may use the admin API over HTTPS. Only the client has its key.</summary>
/// <param name="Name">Its unique name.</param>
/// <param name="Role">What it may do.</param>
/// <param name="KeyHash">SHA-256 of its public key, 64 hexadecimal digits; unique.</param>
/// <param name="CreatedAtMs">When it was created, as Unix time in milliseconds.</param>
/// <param name="ExpiresAtMs">When it expires; null for never.</param>
internal sealed record AccessRecord(
    string Name, AccessRole Role, string KeyHash, long CreatedAtMs, long? ExpiresAtMs = null)
{
    /// <summary>Maximum number of accesses at once.</summary>
    public const int MaxCount = 1000;

    /// <summary>The IDs of the volumes that the role standby may read; null for the other roles.</summary>
    public IReadOnlyList<string>? Volumes { get; init; }
}

/// <summary>Adds an access.</summary>
internal sealed record AddAccess(AccessRecord Access) : ClusterCommand;

/// <summary>Revokes an access.</summary>
internal sealed record RevokeAccess(string Access) : ClusterCommand;
