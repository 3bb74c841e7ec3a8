using Ublk.ControlPlane.Contracts;
using Ublk.Node.Drills.History;

namespace Ublk.Node.Drills.Reports;

/// <summary>The content of report.json. A time named "second" counts from <see cref="BeganAt"/>.</summary>
internal sealed record DrillReport
{
    /// <summary>Names the drill, and sorts by time: 20261225-170102-3fa9.</summary>
    public required string Id { get; init; }

    /// <summary>Version of this format.</summary>
    public int Schema { get; set; } = 1;

    public required string Cluster { get; init; }

    /// <summary>The node that ran the drill and signed the report.</summary>
    public required string Coordinator { get; init; }

    public required DateTimeOffset BeganAt { get; init; }

    public DateTimeOffset EndedAt { get; init; }

    public required string Scenario { get; init; }

    /// <summary>What the scenario does, in a sentence.</summary>
    public required string Summary { get; init; }

    public required int Level { get; init; }

    public required Caller StartedBy { get; init; }

    public required DrillRequest Parameters { get; init; }

    public required IReadOnlyList<AffectedVolume> Affected { get; init; }

    public required IReadOnlyList<Precheck> Prechecks { get; init; }

    public required Verdict Verdict { get; init; }

    /// <summary>Why the verdict is not PASS.</summary>
    public IReadOnlyList<string> Reasons { get; set; } = [];

    /// <summary>What this run has proven.</summary>
    public IReadOnlyList<string> Shown { get; set; } = [];

    /// <summary>What this drill does not prove.</summary>
    public IReadOnlyList<string> NotShown { get; set; } = [];

    /// <summary>What was seen of the operator's own volumes and probe; not part of the verdict.</summary>
    public IReadOnlyList<string> Observations { get; set; } = [];

    public IReadOnlyList<PlantedError> SelfTest { get; set; } = [];

    /// <summary>Why the drill was aborted; null if it was not.</summary>
    public string? Abort { get; init; }

    /// <summary>Null if no fault began.</summary>
    public FaultReport? Fault { get; init; }

    /// <summary>Null if no fault began.</summary>
    public SteadyState? SteadyState { get; init; }

    /// <summary>The longest pause of writes that counts against the objective; null if unknown.</summary>
    public double? RecoverySeconds { get; init; }

    /// <summary>The longest time without an acknowledged write; null if unknown.</summary>
    public double? LongestStallSeconds { get; init; }

    /// <summary>From the end of the fault until all replicas were in sync; null if unknown.</summary>
    public double? ResyncSeconds { get; init; }

    /// <summary>The most that the drill volume's replicas were seen to miss; null if none was seen.</summary>
    public long? ResyncBytes { get; init; }

    /// <summary>What the scenario site has served; null if it has not come so far.</summary>
    public ServedPoint? Point { get; init; }

    /// <summary>Null if the drill names no service, or no fault began.</summary>
    public ServiceReport? Service { get; init; }

    public IReadOnlyList<LatencySlice> Latency { get; set; } = [];

    public IReadOnlyList<ReportNode> Nodes { get; set; } = [];

    public IReadOnlyList<TimelineEntry> Timeline { get; set; } = [];

    /// <summary>The other files of the report, but for its signature.</summary>
    public IReadOnlyList<ReportFile> Files { get; set; } = [];

    /// <summary>SHA-256 of the coordinator's report.json before this one; null for its first.</summary>
    public string? PreviousReportSha256 { get; init; }

    /// <summary>The coordinator's certificate, PEM; null until the report is signed.</summary>
    public string? Certificate { get; init; }

    /// <summary>The cluster's authorities, PEM; null until the report is signed.</summary>
    public string? Authority { get; init; }
}

/// <summary>A standby's point, as a drill has served it.</summary>
/// <param name="Snapshots">As VOLUME@NAME.</param>
/// <param name="At">It has every write that the source had acknowledged before this time.</param>
/// <param name="AgeSeconds">How old it was when the drill took it.</param>
/// <param name="ServeSeconds">From then until all clones were served.</param>
internal sealed record ServedPoint(
    IReadOnlyList<string> Snapshots, DateTimeOffset At, double AgeSeconds, double ServeSeconds);

/// <summary>A service during a drill.</summary>
/// <param name="Port">Where the coordinator connected; null if any answer of the address counted.</param>
/// <param name="IsUp">Whether it answered at the end.</param>
/// <param name="OutageSeconds">The longest time without an answer.</param>
/// <param name="OverlapSeconds">The longest time in which two hosts had the address.</param>
/// <param name="Hosts">The nodes that had the address, in order.</param>
internal sealed record ServiceReport(
    string Name, string Address, bool IsUp, double OutageSeconds, double OverlapSeconds,
    IReadOnlyList<string> Hosts, int? Port = null);

/// <summary>A file that the signature covers.</summary>
internal sealed record ReportFile(string Name, string Sha256);

/// <summary>A drill's fault as it happened.</summary>
/// <param name="Node">The node that it hit.</param>
/// <param name="Means">How it was made.</param>
/// <param name="BeginSecond">When it began.</param>
/// <param name="DeadlineSecond">When it had to end.</param>
/// <param name="EndSecond">When it ended; null if unknown.</param>
/// <param name="Proof">What shows that it took effect.</param>
/// <param name="UndoConfirmedBy">What shows that it is gone; null if nothing does.</param>
internal sealed record FaultReport(
    string Node, string Means, double BeginSecond, double DeadlineSecond, double? EndSecond,
    IReadOnlyList<string> Proof, string? UndoConfirmedBy);

/// <summary>The load before, during and after the fault.</summary>
internal sealed record SteadyState(LoadFigures Before, LoadFigures During, LoadFigures After);

/// <summary>A node that took part.</summary>
/// <param name="Version">Version of its program.</param>
/// <param name="ClockUncertaintyMs">How far its times may be from the coordinator's.</param>
/// <param name="Audit">The head of its audit log at the end; null if it did not answer.</param>
internal sealed record ReportNode(string Name, string Version, double ClockUncertaintyMs, AuditHead? Audit);

/// <summary>An event of a node, on the coordinator's clock.</summary>
internal sealed record TimelineEntry(
    double Second, string Node, string Kind, string Subject, string Text, double ClockUncertaintyMs);
