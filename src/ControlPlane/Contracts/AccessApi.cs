using System.Net;
using Ublk.ControlPlane.Metadata;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Clients of this API over HTTPS.</summary>
internal static class AccessApi
{
    /// <summary>What a remote client needs to reach and verify the nodes</summary>
    /// <value>Addresses and authorities</value>
    public static Endpoint<Nothing, RemoteView> Remote { get; } =
        new($"GET /v1/remote") { IsForStandby = true };

    /// <summary>All clients that may use this API over HTTPS</summary>
    /// <value>The accesses</value>
    public static Endpoint<Nothing, IReadOnlyList<AccessView>> Accesses { get; } =
        new($"GET /v1/accesses") { Role = AccessRole.Administer };

    /// <summary>
    /// Admit a remote client by the hash of its key; a repeat with the same key and role succeeds
    /// </summary>
    /// <value>The access</value>
    public static Endpoint<AccessRequest, AccessView> CreateAccess { get; } =
        new($"POST /v1/accesses", AccessRequest.Checked) { Status = HttpStatusCode.Created };

    /// <summary>Revoke an access</summary>
    /// <value>The access is revoked</value>
    public static Endpoint<Nothing, Nothing> RevokeAccess { get; } = new($"DELETE /v1/accesses/{AccessName}");
}
