namespace Ublk.ControlPlane.Contracts;

/// <summary>What the loss of a node would do to a volume, most severe last.</summary>
internal enum WhatIfOutcome
{
    /// <summary>Nobody uses it.</summary>
    Detached,
    StaysWritable,
    /// <summary>It pauses, and another node takes it over without an operator.</summary>
    FailsOver,
    Stops,
}

/// <summary>What would happen if a node died now.</summary>
/// <param name="IsSafe">Whether no volume would stop, apart from those that only need a takeover.</param>
/// <param name="Losses">One answer for each node that was asked about.</param>
internal sealed record WhatIfView(bool IsSafe, IReadOnlyList<NodeLossView> Losses)
{
    /// <summary>One answer for each disk of those nodes that have added disks; null for none.</summary>
    public IReadOnlyList<DiskLossView>? Disks { get; init; }
}

/// <summary>What would happen if this disk failed now, and its node went on.</summary>
/// <param name="Node">The name of its node.</param>
/// <param name="Disk">Its name.</param>
/// <param name="Volumes">The volumes that it stores.</param>
internal sealed record DiskLossView(string Node, string Disk, IReadOnlyList<VolumeFateView> Volumes);

/// <summary>What would happen if this node died now.</summary>
/// <param name="Node">Its name.</param>
/// <param name="KeepsMetadata">Whether the metadata would keep its majority.</param>
/// <param name="Volumes">The volumes that it serves or stores, and those that stand still already.</param>
internal sealed record NodeLossView(string Node, bool KeepsMetadata, IReadOnlyList<VolumeFateView> Volumes);

/// <summary>What would happen to one volume.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Outcome">The outcome.</param>
/// <param name="Text">The outcome and its reason, human-readable.</param>
internal sealed record VolumeFateView(string Volume, WhatIfOutcome Outcome, string Text)
{
    /// <summary>The service that shares its fate; absent for none.</summary>
    public string? Service { get; init; }

    /// <summary>The node that would take it over; null if none would.</summary>
    public string? NextNode { get; init; }

    /// <summary>About how long its I/O would pause for that; null without a failover.</summary>
    public int? PauseSeconds { get; init; }

    /// <summary>Whether it would go on with one replica, the others being excluded.</summary>
    public bool? IsAlone { get; init; }

    /// <summary>
    /// True if it stops only because its failover is manual, and an operator could take it over with every
    /// acknowledged write; else absent.
    /// </summary>
    public bool? NeedsTakeover { get; init; }

    /// <summary>True if it stands still already, without a further loss; else absent.</summary>
    public bool? HasStopped { get; init; }

    /// <summary>True if its writes would be slower until a resync ends; else absent.</summary>
    public bool? IsSlower { get; init; }

    /// <summary>Whether a detached volume could still be attached.</summary>
    public bool? CanAttach { get; init; }

    /// <summary>The command that prevents the stop, or else ends it; null for none.</summary>
    public string? Command { get; init; }

    /// <summary>Whether it stops, and a takeover would not help.</summary>
    public bool IsUnsafe() => Outcome == WhatIfOutcome.Stops && NeedsTakeover != true;
}
