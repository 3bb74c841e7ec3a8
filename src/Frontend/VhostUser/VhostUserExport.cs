using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.VhostUser;

/// <summary>What a <see cref="VhostUserServer"/> serves.</summary>
/// <param name="Target">
/// Takes <see cref="VhostUserServer.TargetRequests"/> at once. If it has a volatile cache, it can force unit
/// access.
/// </param>
/// <param name="Pool">Memory for writes, and for reads that cannot go straight into the guest's.</param>
/// <param name="Serial">The guest sees its first 20 bytes as the disk's serial number.</param>
/// <param name="Warn">Is told why a guest was stopped or refused; on any thread.</param>
public sealed record VhostUserExport(
    IBlockTarget Target, PayloadPool Pool, string Serial, Action<string> Warn)
{
    /// <summary>
    /// The same for all daemons of one attachment. A guest that comes from another one gets only errors,
    /// because others may have written meanwhile.
    /// </summary>
    public ulong Generation { get; init; }

    /// <summary>
    /// Whether the kernel may read straight into the guest's memory. Such reads can outlive a killed daemon,
    /// so the next one must be able to wait for them.
    /// </summary>
    public bool MayReadDirectly { get; init; }

    /// <summary>Whether the last daemon's reads have ended; no guest is served before. Any thread.</summary>
    public Func<bool> IsQuiet { get; init; } = () => true;
}
