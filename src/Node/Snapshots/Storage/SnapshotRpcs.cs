using System.Text.Json.Serialization;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// The requests of a snapshot's coordinator to the volume's writer, and to the source replica: the node whose
/// replica is cut. A cut or a reading at the source replica is a hold, which ends unless a request names it
/// within its lease.
/// </summary>
internal static class SnapshotRpcs
{
    /// <summary>The path for the bytes of a hold.</summary>
    public const string Read = "v1/readings/bytes";

    /// <summary>The path for the bytes of the file of versions, of a hold that reads a snapshot.</summary>
    public const string ReadVersions = "v1/readings/versions";

    private static readonly SnapshotJson s_json = SnapshotJson.Default;

    // Longer than the 10 s that a hook or a confirmation may take, and shorter than a lease.
    private static readonly TimeSpan s_long = TimeSpan.FromSeconds(15);

    public static TimeSpan Lease { get; } = TimeSpan.FromSeconds(30);

    public static Rpc<VolumeName, Nothing> Sync { get; } =
        new("v1/cuts/sync", s_json.VolumeName, s_json.Nothing) { Limit = FilesystemSync.Limit + s_long };

    public static Rpc<PeerFreezeRequest, Nothing> Freeze { get; } =
        new("v1/cuts/freeze", s_json.PeerFreezeRequest, s_json.Nothing) { Limit = s_long };

    /// <summary>Answers whether the filesystem was still frozen.</summary>
    public static Rpc<PeerFreezeRequest, bool> Thaw { get; } =
        new("v1/cuts/thaw", s_json.PeerFreezeRequest, s_json.Boolean) { Limit = s_long };

    public static Rpc<PeerPositionRequest, StreamPoint> Position { get; } =
        new("v1/cuts/position", s_json.PeerPositionRequest, s_json.StreamPoint);

    /// <summary>Answers whether the writer still held its writes back.</summary>
    public static Rpc<PeerPointRequest, bool> Release { get; } =
        new("v1/cuts/release", s_json.PeerPointRequest, s_json.Boolean);

    public static Rpc<PeerPointRequest, Nothing> Confirm { get; } =
        new("v1/cuts/confirm", s_json.PeerPointRequest, s_json.Nothing) { Limit = s_long };

    public static Rpc<PeerCutRequest, HoldFacts> Cut { get; } =
        new("v1/cuts/cut", s_json.PeerCutRequest, s_json.HoldFacts) { Limit = s_long };

    /// <summary>Begins to save a confirmed cut, or waits a little for that; true when it is saved.</summary>
    public static Rpc<string, bool> Save { get; } =
        new("v1/snapshots/save", s_json.String, s_json.Boolean) { Limit = s_long };

    /// <summary>The digest of a saved cut.</summary>
    public static Rpc<string, string> Digest { get; } =
        new("v1/snapshots/digest", s_json.String, s_json.String);

    /// <summary>Makes a saved cut a snapshot.</summary>
    public static Rpc<PeerKeepRequest, StoredSnapshot> Keep { get; } =
        new("v1/snapshots/keep", s_json.PeerKeepRequest, s_json.StoredSnapshot) { Limit = s_long };

    /// <summary>Ends a hold, and deletes the snapshot that it may have become.</summary>
    public static Rpc<string, Nothing> Discard { get; } =
        new("v1/snapshots/discard", s_json.String, s_json.Nothing);

    public static Rpc<PeerListRequest, SnapshotStoreReport> List { get; } =
        new("v1/snapshots/list", s_json.PeerListRequest, s_json.SnapshotStoreReport);

    public static Rpc<PeerDeleteRequest, Nothing> Delete { get; } =
        new("v1/snapshots/delete", s_json.PeerDeleteRequest, s_json.Nothing) { Limit = 6 * s_long };

    /// <summary>Opens a reading of a copy, which takes damaged blocks from other copies.</summary>
    public static Rpc<string, HoldFacts> Open { get; } =
        new("v1/snapshots/open", s_json.String, s_json.HoldFacts) { Limit = s_long };

    /// <summary>Opens a reading of one copy alone.</summary>
    public static Rpc<PeerCopyRequest, HoldFacts> OpenCopy { get; } =
        new("v1/snapshots/open-copy", s_json.PeerCopyRequest, s_json.HoldFacts) { Limit = s_long };

    /// <summary>How many steps a node can still do for the snapshots of the volume with an ID.</summary>
    public static Rpc<string, int> Pending { get; } =
        new("v1/snapshots/pending", s_json.String, s_json.Int32) { Limit = s_long };

    /// <summary>Begins to verify a node's copies, or waits a little for that.</summary>
    public static Rpc<PeerCopyScrubRequest, CopyScrubReport> Scrub { get; } =
        new("v1/snapshots/scrub", s_json.PeerCopyScrubRequest, s_json.CopyScrubReport);

    /// <summary>Reads the blocks of a copy that its replica does not share, and repairs them.</summary>
    public static Rpc<string, Nothing> Verify { get; } =
        new("v1/snapshots/verify", s_json.String, s_json.Nothing) { Limit = 2 * s_long };

    public static Rpc<PeerSpaceQuery, ReplicaSpace> Space { get; } =
        new("v1/snapshots/space", s_json.PeerSpaceQuery, s_json.ReplicaSpace) { Limit = 4 * s_long };

    /// <summary>Has a writer begin its volume's restore, or waits a little; answers the part done.</summary>
    public static Rpc<VolumeName, double> Restore { get; } =
        new("v1/snapshots/restore", s_json.VolumeName, s_json.Double) { Limit = s_long };

    public static Rpc<string, Nothing> Renew { get; } =
        new("v1/readings/renew", s_json.String, s_json.Nothing);

    /// <summary>The ID of the volume that a hold shows.</summary>
    public static Rpc<string, string> VolumeOf { get; } =
        new("v1/readings/volume", s_json.String, s_json.String);

    public static Rpc<string, Nothing> Close { get; } =
        new("v1/readings/close", s_json.String, s_json.Nothing);

    public static Rpc<PeerRangesRequest, RangePage> Ranges { get; } =
        new("v1/readings/ranges", s_json.PeerRangesRequest, s_json.RangePage) { Limit = 8 * s_long };
}

/// <summary>Names a volume to its writer. A later volume may have the same name.</summary>
internal sealed record VolumeName(string Name, string Id);

/// <summary>A request to freeze or thaw a volume's filesystem.</summary>
/// <param name="Id">Names this freeze, so that a late thaw does not end the next one.</param>
internal sealed record PeerFreezeRequest(VolumeName Volume, string Id);

/// <summary>A request for a writer's position.</summary>
/// <param name="Holds">Whether it holds new writes back until it is released.</param>
internal sealed record PeerPositionRequest(VolumeName Volume, bool Holds);

internal sealed record PeerPointRequest(VolumeName Volume, StreamPoint Point);

/// <summary>A request to cut a replica.</summary>
/// <param name="Id">Names the hold, and the snapshot's files.</param>
/// <param name="After">The earliest point.</param>
/// <param name="Name">The snapshot's name; null for a temporary cut.</param>
internal sealed record PeerCutRequest(
    string Id, string Volume, ReplicaName Replica, StreamPoint After, string? Name = null);

/// <summary>What a hold shows.</summary>
internal sealed record HoldFacts(string Id, StreamPoint Point, long SizeBytes, int BlockBytes, string Mark)
{
    /// <summary>The length of its file of versions; 0 for a cut.</summary>
    public int VersionsBytes { get; init; }

    public static HoldFacts Of(string id, IFrozenImage image, string mark) =>
        new(id, default, image.SizeBytes, image.BlockBytes, mark);

    public static HoldFacts Of(string id, ReplicaCut cut) =>
        Of(id, cut, $"{cut.Mark}") with { Point = cut.Point };
}

/// <summary>What only the coordinator knows of a snapshot.</summary>
internal sealed record PeerKeepRequest(
    string Id, DateTimeOffset TakenAt, SnapshotConsistency Consistency, bool IsScheduled,
    IReadOnlyList<string>? Group = null)
{
    /// <inheritdoc cref="CopyRecord.Snapshot"/>
    public string? Snapshot { get; init; }

    public int? WantedCopies { get; init; }
}

internal sealed record PeerCopyRequest(SnapshotKey Snapshot, uint Replica);

/// <param name="Backup">
/// One that the schedule has made, which tells its repository from another at the same path; null for none.
/// </param>
internal sealed record BackupProbe(BackupScheduleRecord Schedule, string? Backup);

/// <param name="Volume">The ID of the volume.</param>
/// <param name="Run">Tells this scrub from earlier ones.</param>
internal sealed record PeerCopyScrubRequest(string Volume, string Run);

/// <param name="Checked">The copies that were verified.</param>
/// <param name="Repaired">
/// Of these, the ones that were damaged, and are repaired or will be made anew.
/// </param>
/// <param name="Damaged">The names of those that stay damaged.</param>
internal sealed record CopyScrubReport(bool IsDone, int Checked, int Repaired, IReadOnlyList<string> Damaged);

/// <summary>A request for a node's snapshots.</summary>
/// <param name="Volume">The ID of their volume; null for all.</param>
internal sealed record PeerListRequest(string? Volume = null);

/// <summary>A request to delete a snapshot.</summary>
/// <param name="SparesRead">Whether it is refused while somebody reads the snapshot.</param>
internal sealed record PeerDeleteRequest(string Id, bool SparesRead);

internal sealed record PeerRangesRequest(string Id, RangeRequest Request);

/// <summary>A copy of a snapshot as its node reports it.</summary>
/// <param name="Id">The name of its files.</param>
internal sealed record StoredSnapshot(string Id, CopyRecord Record, long OwnBytes)
{
    /// <summary>Whether somebody reads it.</summary>
    public bool IsRead { get; init; }

    /// <summary>The room of all its blocks, shared or not.</summary>
    public long DataBytes { get; init; }

    [JsonIgnore]
    public string Snapshot => Record.Snapshot ?? Id;
}

/// <summary>A node's snapshots.</summary>
/// <param name="Snapshots">In no order.</param>
/// <param name="RoomBytes">What a new one may take.</param>
internal sealed record SnapshotStoreReport(IReadOnlyList<StoredSnapshot> Snapshots, long RoomBytes)
{
    /// <summary>Why that is nothing; null if there is room.</summary>
    public string? Shortage { get; init; }

    /// <inheritdoc cref="SnapshotQuota.IsDiskFull"/>
    public bool IsDiskFull { get; init; }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, UseStringEnumConverter = true,
    RespectNullableAnnotations = true)]
[JsonSerializable(typeof(Nothing))]
[JsonSerializable(typeof(PeerFreezeRequest))]
[JsonSerializable(typeof(PeerPositionRequest))]
[JsonSerializable(typeof(PeerPointRequest))]
[JsonSerializable(typeof(PeerCutRequest))]
[JsonSerializable(typeof(HoldFacts))]
[JsonSerializable(typeof(PeerKeepRequest))]
[JsonSerializable(typeof(PeerListRequest))]
[JsonSerializable(typeof(PeerDeleteRequest))]
[JsonSerializable(typeof(PeerRangesRequest))]
[JsonSerializable(typeof(PeerCopyRequest))]
[JsonSerializable(typeof(PeerCopyScrubRequest))]
[JsonSerializable(typeof(CopyScrubReport))]
[JsonSerializable(typeof(PeerSpaceQuery))]
[JsonSerializable(typeof(ReplicaSpace))]
[JsonSerializable(typeof(double))]
[JsonSerializable(typeof(BackupProbe))]
[JsonSerializable(typeof(RangePage))]
[JsonSerializable(typeof(SnapshotStoreReport))]
internal sealed partial class SnapshotJson : JsonSerializerContext;
