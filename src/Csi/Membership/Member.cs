using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Membership;

/// <summary>What a drain would meet on a Node.</summary>
internal enum GuardState
{
    /// <summary>No guard runs, so a drain has returned, or would return.</summary>
    None,

    /// <summary>A guard runs, and its budget forbids its eviction.</summary>
    Holding,

    /// <summary>A guard runs without a budget.</summary>
    Yielding,

    /// <summary>It holds further drains, but an earlier one may have returned.</summary>
    Late,
}

/// <summary>A node of the storage cluster, with what Kubernetes knows of it.</summary>
/// <param name="Host">Null if its Node is deleted, or it has never had one.</param>
internal sealed record Member(NodeView View, KubeNode? Host)
{
    public string Name => View.Name;

    public GuardState Guard { get; init; }

    /// <summary>How long ago its guard last began to yield.</summary>
    public TimeSpan SinceTurn { get; init; } = TimeSpan.MaxValue;

    /// <summary>Whether the chart ran its daemon on a Node that no longer exists.</summary>
    public bool IsDeleted { get; init; }

    /// <summary>Whether it is to hand over all that it has, and leave the storage cluster.</summary>
    public bool IsLeaving { get; init; }

    /// <summary>Whether it is silent, and its Node was deleted and is in service again.</summary>
    public bool HasNewHost { get; init; }

    /// <summary>Whether a controller, and no operator, has cordoned it in the storage cluster.</summary>
    public bool HasOurCordon { get; init; }

    public bool IsCordoned => Host?.IsCordoned == true;

    /// <summary>Whether its drain, removal or replacement is to be decided.</summary>
    public bool IsGoing => IsCordoned || IsLeaving || HasNewHost;

    public bool NeedsGuard => View.IsVoter || View.AllDisks().Count > 0;

    /// <summary>Whether it is off, or may be switched off at any moment.</summary>
    public bool IsAway => !View.IsReachable || View.MaintenanceSince is not null || IsDeleted ||
        (IsCordoned && Guard != GuardState.Holding);
}
