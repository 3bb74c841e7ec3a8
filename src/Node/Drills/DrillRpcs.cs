using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills.Faults;
using Ublk.Node.Drills.History;

namespace Ublk.Node.Drills;

/// <summary>
/// The requests of a drill. The coordinator sends them to a node's daemon, which passes those about the load
/// and about the agent's faults on to its agent.
/// </summary>
internal static class DrillRpcs
{
    private static readonly DrillJson s_json = DrillJson.Default;
    private static readonly TimeSpan s_long = TimeSpan.FromSeconds(60);

    /// <summary>For the metadata leader.</summary>
    public static Rpc<PeerWhatIfRequest, WhatIfView> WhatIf { get; } =
        new("v1/drill/what-if", s_json.PeerWhatIfRequest, s_json.WhatIfView) { Limit = s_long };

    /// <summary>Whether the node can take part. Changes nothing.</summary>
    public static Rpc<PeerDrillRequest, Readiness> Ready { get; } =
        new("v1/drill/ready", s_json.PeerDrillRequest, s_json.Readiness) { Limit = s_long / 4 };

    public static Rpc<Nothing, long> Clock { get; } =
        new("v1/drill/clock", s_json.Nothing, s_json.Int64);

    public static Rpc<PeerDrillRequest, Nothing> StartLoad { get; } = Told("start-load");

    /// <summary>Fixes the fault's deadline, and sets up what ends it.</summary>
    public static Rpc<PeerDrillRequest, Nothing> Arm { get; } = Told("arm") with { Limit = s_long / 4 };

    public static Rpc<PeerDrillRequest, Nothing> Begin { get; } = Told("begin") with { Limit = s_long / 30 };

    /// <summary>Returns news, and tells the node that the coordinator lives.</summary>
    public static Rpc<PeerObservationRequest, NodeObservation> Look { get; } =
        new("v1/drill/look", s_json.PeerObservationRequest, s_json.NodeObservation) { Limit = s_long / 20 };

    public static Rpc<PeerDrillRequest, Nothing> StopLoad { get; } =
        Told("stop-load") with { Limit = s_long / 6 };

    /// <summary>Reads every block of the load once more.</summary>
    public static Rpc<PeerDrillRequest, Nothing> Sweep { get; } = Told("sweep");

    /// <summary>Lets go of the drill volume.</summary>
    public static Rpc<PeerDrillRequest, Nothing> Close { get; } = Told("close") with { Limit = s_long / 3 };

    /// <summary>Lets go of the drill volume, whichever drill has left it.</summary>
    public static Rpc<Nothing, Nothing> Release { get; } =
        new("v1/drill/release", s_json.Nothing, s_json.Nothing) { Limit = s_long / 3 };

    /// <summary>A digest of the node's image of the drill volume.</summary>
    public static Rpc<PeerDrillRequest, string> Digest { get; } =
        new("v1/drill/digest", s_json.PeerDrillRequest, s_json.String) { Limit = s_long };

    /// <summary>Puts a verdict and its report's hash into the node's audit log.</summary>
    public static Rpc<VerdictNote, Nothing> Note { get; } =
        new("v1/drill/note", s_json.VerdictNote, s_json.Nothing);

    public static Rpc<DrillStop, Nothing> Stop { get; } =
        new("v1/drill/stop", s_json.DrillStop, s_json.Nothing);

    public static Rpc<Nothing, Nothing> Allow { get; } =
        new("v1/drill/allow", s_json.Nothing, s_json.Nothing);

    public static Rpc<Nothing, DrillsView> List { get; } =
        new("v1/drill/list", s_json.Nothing, s_json.DrillsView) { Limit = s_long / 30 };

    public static Rpc<PeerFileRequest, FilePart> File { get; } =
        new("v1/drill/file", s_json.PeerFileRequest, s_json.FilePart);

    private static Rpc<PeerDrillRequest, Nothing> Told(string name) =>
        new($"v1/drill/{name}", s_json.PeerDrillRequest, s_json.Nothing) { Limit = s_long };
}

/// <summary>All that a node must know of a drill.</summary>
internal sealed record PeerDrillRequest(string Drill, DrillRequest Request, DrillRoles Roles, string VolumeId)
{
    /// <summary>The definition of the service that the request names.</summary>
    public ServiceDefinition? Service { get; init; }

    /// <summary>What the daemon adds for its agent; it never takes this from a peer.</summary>
    public LocalFacts? Local { get; init; }

    /// <summary>
    /// How the named volume was attached before a move; the holder notes it for its successor.
    /// </summary>
    public PeerAttachRequest? Former { get; init; }

    [JsonIgnore]
    public Scenario Scenario => Scenarios.Named(Request.Scenario);

    /// <summary>The NQN of the drill's NVMe host, which no stranger can guess.</summary>
    [JsonIgnore]
    public string NvmeHost => $"nqn.2014-08.org.nvmexpress:drill:{VolumeId}";

    /// <summary>The time from arming to the fault's deadline.</summary>
    [JsonIgnore]
    public long FaultNs => (Scenario.IsOneAct ? Scenario.MaxSeconds : Request.Seconds) * DrillRules.Second;
}

/// <summary>What an agent cannot find out by itself.</summary>
internal sealed record LocalFacts
{
    public required uint Node { get; init; }

    public required string Name { get; init; }

    public required HostProcess Daemon { get; init; }

    public required string Data { get; init; }

    public required IReadOnlyList<string> Addresses { get; init; }

    public required IReadOnlyList<string> PeerAddresses { get; init; }

    /// <summary>Where the nodes serve NVMe/TCP.</summary>
    public IReadOnlyList<string>? NvmeAddresses { get; init; }

    /// <summary>This node's image of the drill volume; null if it has none.</summary>
    public string? Image { get; init; }

    /// <summary>When the fault ends; 0 except in the order to arm it.</summary>
    public long DeadlineNs { get; init; }
}

/// <summary>Whether a node can take part in a drill.</summary>
/// <param name="Problem">Why not; null if it can.</param>
/// <param name="AuditSeq">The last record of its audit log.</param>
internal sealed record Readiness(string? Problem, ulong AuditSeq = 0);

/// <summary>A request for a node's news.</summary>
/// <param name="From">
/// The first line of the node's history to return; null if the asker is not the coordinator.
/// </param>
/// <param name="EndsFault">Whether the fault must end now, or never begin.</param>
internal sealed record PeerObservationRequest(PeerDrillRequest Order, int? From, bool EndsFault);

/// <summary>A node's news of a drill.</summary>
internal sealed record NodeObservation
{
    public string? BootId { get; init; }

    /// <summary>Identifies the run of its daemon.</summary>
    public ulong Nonce { get; init; }

    /// <summary>Why the drill must be aborted; null if the node knows no reason.</summary>
    public string? Problem { get; init; }

    public IReadOnlyList<HistoryEvent> Events { get; set; } = [];

    /// <summary>The length of its history; null if its agent has none.</summary>
    public int? Count { get; init; }

    public FaultState? Fault { get; init; }

    /// <summary>What shows that the drill's filesystem is still mounted; null if nothing does.</summary>
    public string? Mount { get; init; }

    /// <summary>When its host had the address of the drill's service; null without a service.</summary>
    public IReadOnlyList<HeldSpan>? Address { get; init; }
}

internal sealed record PeerWhatIfRequest(uint? Without);

internal sealed record VerdictNote(string Drill, string Text);

internal sealed record PeerFileRequest(string Drill, string Name, ulong Offset);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, UseStringEnumConverter = true)]
[JsonSerializable(typeof(Nothing))]
[JsonSerializable(typeof(Readiness))]
[JsonSerializable(typeof(PeerObservationRequest))]
[JsonSerializable(typeof(NodeObservation))]
[JsonSerializable(typeof(VerdictNote))]
[JsonSerializable(typeof(DrillStop))]
[JsonSerializable(typeof(DrillsView))]
[JsonSerializable(typeof(PeerFileRequest))]
[JsonSerializable(typeof(FilePart))]
[JsonSerializable(typeof(OpenDrill))]
[JsonSerializable(typeof(PeerWhatIfRequest))]
[JsonSerializable(typeof(WhatIfView))]
internal sealed partial class DrillJson : JsonSerializerContext;
