namespace Ublk.Node.Services;

/// <summary>
/// Keeps a floating address on one host. A host has it for a little longer than the leases of the service's
/// volumes. The next host serves the volumes only after those have ended, and then waits for that little, and
/// a margin.
/// </summary>
internal sealed class AddressLease
{
    /// <summary>How much longer. With a fresh lease of 2 s, the address gets a lifetime of 3 s.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromSeconds(1.5);

    /// <summary>The next host's wait. The kernel removes an expired address up to a second late.</summary>
    public static readonly TimeSpan Wait = Grace + TimeSpan.FromSeconds(1.25);

    // Since when this node has served the volumes of a placement.
    private (ulong PlacedAt, TimeSpan At)? _served;

    /// <summary>Whether the address of every earlier host has expired.</summary>
    public bool IsFree { get; private set; }

    /// <summary>For how long this host may have the address from now on; null for no renewal.</summary>
    public TimeSpan? Renew(ServiceFacts facts)
    {
        if (facts.Own is not { } own)
        {
            (_served, IsFree) = (null, false);
            return null;
        }

        if (_served?.PlacedAt != own.PlacedAt)
        {
            _served = facts.HasLease ? (own.PlacedAt, facts.Now) : null;
            IsFree = own.HasLeftInOrder;
        }

        // The units keep the address while they stop, so that they can take leave of their clients.
        bool isHeld = facts.Start is { HasVolumes: true, HasAddress: true };
        IsFree |= (isHeld && !facts.MustStop) || (_served is var (_, at) && facts.Now - at >= Wait);
        bool mayTake = IsFree && facts is { Start: not null, MustStop: false } &&
            own.Definition.Address is not null;
        return facts.HasLease && (isHeld || mayTake) ? facts.Lease + Grace : null;
    }
}
