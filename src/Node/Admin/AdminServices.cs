using Ublk.Node.Audit;

namespace Ublk.Node.Admin;

/// <summary>What answers the admin API.</summary>
internal sealed record AdminServices(AdminRoutes Routes, AuditLog Audit)
{
    /// <summary>Cancelled when the daemon begins to stop its parts, which is before its servers.</summary>
    public CancellationToken Stopping { get; init; }
}
