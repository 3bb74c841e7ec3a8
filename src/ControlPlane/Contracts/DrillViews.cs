namespace Ublk.ControlPlane.Contracts;

/// <summary>Where a drill stands.</summary>
internal enum DrillStage
{
    /// <summary>A dry run whose prechecks hold.</summary>
    Planned,
    Refused,
    Preparing,
    Baseline,
    Arming,
    Active,
    Ending,
    Recovering,
    Judging,
    Done,
}

/// <summary>A drill that is planned, running or over.</summary>
internal sealed record DrillView
{
    /// <summary>Names the drill.</summary>
    public required string Id { get; init; }

    /// <summary>Name of the scenario.</summary>
    public required string Scenario { get; init; }

    /// <summary>The reach of its fault, 0 to 3.</summary>
    public required int Level { get; init; }

    /// <summary>The node that runs it, and keeps its report.</summary>
    public required string Coordinator { get; init; }

    /// <summary>The node that the fault hits; null if none is known.</summary>
    public string? Node { get; init; }

    /// <summary>Where it stands.</summary>
    public required DrillStage Stage { get; init; }

    /// <summary>The operator's volumes that the fault reaches.</summary>
    public required IReadOnlyList<AffectedVolume> Affected { get; init; }

    /// <summary>The conditions for it.</summary>
    public required IReadOnlyList<Precheck> Prechecks { get; init; }

    /// <summary>What has happened so far, human-readable.</summary>
    public IReadOnlyList<string> Steps { get; set; } = [];

    /// <summary>
    /// While the scenario site waits for its check: the device of each clone, or else its NBD URI.
    /// </summary>
    public IReadOnlyList<string>? Clones { get; init; }

    /// <summary>Null until it is done.</summary>
    public Verdict? Verdict { get; init; }

    /// <summary>The directory of its report on the coordinator; null while there is none.</summary>
    public string? Directory { get; init; }
}

/// <summary>The drills of the cluster.</summary>
/// <param name="Drills">The running drill and each node's last reports, oldest first.</param>
/// <param name="ForbiddenOn">The nodes that refuse drills until they are allowed again.</param>
/// <param name="Unreached">The nodes that did not answer.</param>
internal sealed record DrillsView(
    IReadOnlyList<DrillView> Drills, IReadOnlyList<string> ForbiddenOn, IReadOnlyList<string> Unreached);

/// <summary>A request to stop the running drill.</summary>
/// <param name="Forbids">Whether to forbid new drills too.</param>
internal sealed record DrillStop(bool Forbids = false);

/// <summary>The result of a program that the operator's client has run.</summary>
/// <param name="IsHealthCheck">Whether a failure aborts the drill; otherwise it is only reported.</param>
/// <param name="Problem">How the program failed; null if it succeeded.</param>
internal sealed record ProbeResult(bool IsHealthCheck, string? Problem = null);

/// <summary>A part of a report's file.</summary>
/// <param name="Base64">Up to 1 MiB from the given offset; empty at the end of the file.</param>
internal sealed record FilePart(string Base64);
