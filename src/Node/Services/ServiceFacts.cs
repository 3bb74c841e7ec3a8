using Ublk.ControlPlane.Metadata;
using Ublk.Node.Services.Host;

namespace Ublk.Node.Services;

/// <summary>What a node knows of one service at one moment.</summary>
/// <param name="Revision">That of the node's metadata.</param>
/// <param name="Service">Null if it is deleted.</param>
/// <param name="Own">The same if this node is its host; otherwise null.</param>
/// <param name="Lease">The shortest lease of its volumes here; not positive if one has none.</param>
internal sealed record ServiceFacts(
    TimeSpan Now, ulong Revision, ServiceRecord? Service, ServiceRecord? Own, LocalStart? Start,
    TimeSpan Lease)
{
    /// <summary>Whether this node is among the service's hosts.</summary>
    public bool IsAllowed { get; init; }

    public bool IsBusy => Own is not null || Start is not null;

    public bool HasLease => Lease > TimeSpan.Zero;

    /// <summary>A daemon that has just started may have older metadata than the one before it.</summary>
    public bool IsOutdated => Start?.PlacedAt > Revision;

    /// <summary>Whether what was started here may not go on.</summary>
    public bool MustStop => Start switch
    {
        null => false,
        { HasVolumes: false } => true,
        _ when IsOutdated => false,
        _ => Own is not { Departure: null } || Own.PlacedAt != Start.PlacedAt,
    };
}

/// <summary>What a host does for a service, one thing at a time.</summary>
internal enum ServiceWork
{
    None,
    /// <summary>Finds out whether it could run the service, and writes or removes the units.</summary>
    Install,
    Start,
    Check,
    /// <summary>Stops the operator's units, and leaves the filesystems mounted.</summary>
    StopUnits,
    Stop,
    /// <summary>Asks the cluster to take the service away.</summary>
    Leave,
}

/// <summary>How a piece of work has ended. The default is a success.</summary>
/// <param name="Trouble">What a check has found.</param>
/// <param name="IsShuttingDown">Whether the host's shutdown explains the failure.</param>
internal readonly record struct ServiceResult(
    string? Problem = null, ServiceTrouble? Trouble = null, bool IsShuttingDown = false);

/// <summary>What a <see cref="ServiceMachine"/> wants now.</summary>
/// <param name="Work">The work to begin.</param>
/// <param name="Cancels">Whether the work that runs is no longer wanted.</param>
/// <param name="Kills">Whether the units that do not stop are killed.</param>
/// <param name="UnitLease">For how long the units may run without this daemon; null for no renewal.</param>
/// <param name="AddressLease">For how long the host may have the addresses; null for no renewal.</param>
internal readonly record struct ServiceOrders(
    ServiceWork Work, bool Cancels, bool Kills, TimeSpan? UnitLease, TimeSpan? AddressLease);
