namespace Ublk.Node.Services.Host;

/// <summary>
/// The times that keep a floating address on one host. A host has it for a little longer than the leases of
/// the service's volumes. The next host serves the volumes only after those have ended, and then waits for
/// that little, and a margin.
/// </summary>
internal static class AddressLease
{
    /// <summary>How much longer. With a fresh lease of 2 s, the address gets a lifetime of 3 s.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromSeconds(1.5);

    /// <summary>The next host's wait. The kernel removes an expired address up to a second late.</summary>
    public static readonly TimeSpan Wait = Grace + TimeSpan.FromSeconds(1.25);
}
