using System.Text.Json.Serialization;
using Ublk.Replication.Runtime;

namespace Ublk.Local;

/// <summary>A device as JSON: the output of attach, list and show.</summary>
internal sealed record DeviceReport
{
    public required int Id { get; init; }
    public required string Path { get; init; }
    public required string State { get; init; }
    public required long SizeBytes { get; init; }
    public required int BlockBytes { get; init; }
    public required int Queues { get; init; }
    public required int Depth { get; init; }
    /// <summary>Process of the server; null when there is none.</summary>
    public int? Pid { get; init; }
    /// <summary>Whether this program made the device.</summary>
    public required bool IsOurs { get; init; }
    /// <summary>auto-buffers, explicit-buffers, user-copy or plain-copy.</summary>
    public required string DataPath { get; init; }
    public string? Target { get; init; }
    public string? Image { get; init; }
    /// <summary>The replicas of a mirror; null for other targets.</summary>
    public IReadOnlyList<ReplicaLine>? Replicas { get; init; }
    /// <summary>The last scrub of a mirror; null before any, and for other targets.</summary>
    public ScrubLine? Scrub { get; init; }
    /// <summary>URI of the device's NBD export; null if it has none.</summary>
    public string? Nbd { get; init; }
    public required IReadOnlyList<string> Flags { get; init; }
    public bool HasVolatileCache { get; init; }
    public bool IsReadOnly { get; init; }
    public IReadOnlyDictionary<string, long>? Counters { get; init; }
    /// <summary>Reads and writes that each serving loop has ended; null without counters.</summary>
    public IReadOnlyList<long>? RequestsByLoop { get; init; }
    /// <summary>Whether the command has changed the device; null if it only shows it.</summary>
    public bool? Changed { get; init; }
}

/// <summary>An export as JSON: 'local export' prints a list of them once it listens.</summary>
internal sealed record ExportReport
{
    public required string Uri { get; init; }
    public required string Name { get; init; }
    public required string Serves { get; init; }
    public required long SizeBytes { get; init; }
    public required int BlockBytes { get; init; }
    public required bool IsReadOnly { get; init; }
    public required int Pid { get; init; }
}

/// <summary>One replica of a mirror, as its server sees it.</summary>
/// <param name="Stage">Null if the server has not reported it.</param>
/// <param name="MissingRegions">Regions of 1 MiB that it misses.</param>
/// <param name="HasChecksums">Whether every read is verified, so that none is zero-copy.</param>
/// <param name="Problem">Why it is not in sync; null when it is, or nothing is known.</param>
/// <param name="Damage">Corruption found on its disk; null if none is known.</param>
internal sealed record ReplicaLine(
    string Image,
    [property: JsonConverter(typeof(MirrorStageConverter))]
    [property: JsonIgnore(Condition = JsonIgnoreCondition.Never)] ReplicaStage? Stage,
    int MissingRegions, bool HasChecksums, string? Problem, string? Damage);

/// <summary>What the last scrub of a mirror has found.</summary>
internal sealed record ScrubLine
{
    public required DateTimeOffset EndedAt { get; init; }

    /// <summary>Regions of 1 MiB.</summary>
    public required long RegionsCompared { get; init; }

    public required long RegionsNotCompared { get; init; }

    /// <summary>Blocks of 4 KiB.</summary>
    public required long BlocksRepaired { get; init; }

    public required long BlocksNotRepaired { get; init; }

    /// <summary>The volume was released before the scrub finished.</summary>
    public bool IsBrokenOff { get; init; }

    /// <summary>The first 100 differences between replicas, with their outcomes.</summary>
    public required IReadOnlyList<string> Differences { get; init; }
}

[JsonSourceGenerationOptions(WriteIndented = true,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(DeviceReport))]
[JsonSerializable(typeof(List<DeviceReport>))]
[JsonSerializable(typeof(List<ExportReport>))]
internal sealed partial class LocalReportJson : JsonSerializerContext;
