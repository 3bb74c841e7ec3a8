namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to run a drill.</summary>
internal sealed record DrillRequest
{
    /// <summary>Name of the scenario.</summary>
    public required string Scenario { get; init; }

    /// <summary>The volume to drill on (level 2); null for the drill volume alone.</summary>
    public string? Volume { get; init; }

    /// <summary>The service whose host the fault hits, and whose address is watched; null for none.</summary>
    public string? Service { get; init; }

    /// <summary>The node that the fault hits; null lets the drill choose, below level 3.</summary>
    public string? Node { get; init; }

    /// <summary>The name of that volume or service (level 2) or node (level 3) again, as consent.</summary>
    public string? Confirm { get; init; }

    /// <summary>Volumes whose users may get I/O errors.</summary>
    public IReadOnlyList<string> AcceptIoErrors { get; set; } = [];

    /// <summary>Why the drill runs, for the report.</summary>
    public string? Reason { get; init; }

    /// <summary>How long the fault lasts, or the check of the scenario site may take.</summary>
    public int Seconds { get; set; } = 10;

    /// <summary>How long the load must be steady before the fault, and after it.</summary>
    public int SteadySeconds { get; set; } = 30;

    /// <summary>Requests per second on the drill volume.</summary>
    public int Rate { get; set; } = 200;

    /// <summary>The drill is aborted if no write is acknowledged for this long.</summary>
    public int MaxStallSeconds { get; set; } = 30;

    /// <summary>The drill fails if writes pause for longer.</summary>
    public int MaxRecoverySeconds { get; set; } = 8;

    /// <summary>The drill fails if replicas need longer after the fault to be in sync.</summary>
    public int MaxResyncSeconds { get; set; } = 300;

    /// <summary>Whether a fault of a link ends with a reset, instead of with late bytes.</summary>
    public bool Resets { get; init; }

    /// <summary>Whether the client reports a health check; the drill is aborted if reports stop.</summary>
    public bool HasHealthCheck { get; init; }

    /// <summary>For the scenario site: the command that the client runs on the clones.</summary>
    public string? Check { get; init; }

    /// <summary>Whether to run the prechecks only.</summary>
    public bool IsDryRun { get; init; }
}

/// <summary>The result of a drill.</summary>
internal enum Verdict
{
    Pass,
    Fail,
    Inconclusive,
}

/// <summary>A condition for a drill.</summary>
/// <param name="Name">Identifies the condition, in kebab-case.</param>
/// <param name="Holds">Whether it holds.</param>
/// <param name="Text">The condition if it holds; otherwise what is wrong and how to mend it.</param>
internal sealed record Precheck(string Name, bool Holds, string Text);

/// <summary>A volume that a drill's fault reaches.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Effect">What is expected to happen to it.</param>
internal sealed record AffectedVolume(string Volume, string Effect);
