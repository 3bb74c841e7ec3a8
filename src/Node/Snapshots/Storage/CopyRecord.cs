using System.Text.Json.Serialization;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// What is stored with a copy of a snapshot. Its file makes the copy exist, and has all that the metadata
/// needs to adopt it.
/// </summary>
internal sealed record CopyRecord
{
    /// <summary>The format that this release writes, and the only one that it reads.</summary>
    public const int CurrentFormat = 1;

    public required int Format { get; init; }

    /// <summary>The name that its volume had when it was taken.</summary>
    public required string Volume { get; init; }

    /// <summary>The replica beside which it lies. Its volume ID decides whose snapshot it is.</summary>
    public required ReplicaName Replica { get; init; }

    public required string Name { get; init; }

    public required DateTimeOffset TakenAt { get; init; }

    public required long SizeBytes { get; init; }

    public required string Mark { get; init; }

    public required SnapshotMethod Method { get; init; }

    public required SnapshotConsistency Consistency { get; init; }

    public required bool IsScheduled { get; init; }

    /// <summary>All volumes that were cut at the same moment; null for a single volume.</summary>
    public IReadOnlyList<string>? Group { get; init; }

    /// <summary>The ID that all copies share; null in a file of release 0.2, whose name is the ID.</summary>
    public string? Snapshot { get; init; }

    /// <inheritdoc cref="SnapshotRecord.Digest"/>
    public string? Digest { get; init; }

    /// <inheritdoc cref="SnapshotRecord.WantedCopies"/>
    public int? WantedCopies { get; init; }

    /// <summary>Whether a read has found damage that no scrub has repaired since.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsDamaged { get; init; }

    /// <summary>The record of a new copy.</summary>
    public static CopyRecord Of(
        SnapshotRecord snapshot, VolumeRecord volume, uint replica, SaveMethod method) => new()
    {
        Format = CurrentFormat, Volume = volume.Name, Replica = new ReplicaName(volume.Id, replica),
        Name = snapshot.Name, TakenAt = snapshot.TakenAt, SizeBytes = snapshot.SizeBytes,
        Mark = snapshot.Mark, Method = MethodOf(method), IsScheduled = snapshot.IsScheduled,
        Consistency = snapshot.IsFrozen ? SnapshotConsistency.Frozen : SnapshotConsistency.Crash,
        Group = snapshot.Group, Snapshot = snapshot.Id, Digest = snapshot.Digest,
        WantedCopies = snapshot.WantedCopies,
    };

    public static SnapshotMethod MethodOf(SaveMethod method) =>
        method == SaveMethod.Reflink ? SnapshotMethod.Reflink : SnapshotMethod.Copy;

    /// <summary>The snapshot as the metadata keeps it.</summary>
    public SnapshotRecord ToSnapshot(string id, IReadOnlyList<CopyPlace> copies) => new()
    {
        Id = id, Name = Name, TakenAt = TakenAt, SizeBytes = SizeBytes, Mark = Mark, Digest = Digest ?? "",
        Copies = copies, WantedCopies = WantedCopies, IsFrozen = Consistency == SnapshotConsistency.Frozen,
        IsScheduled = IsScheduled, Group = Group,
    };

    /// <summary>With the name that its volume has in a state.</summary>
    public CopyRecord In(ClusterState state) => Of(state.VolumeWithId(Replica.Volume));

    /// <summary>The record with the name that its volume has now; null is a volume that is gone.</summary>
    public CopyRecord Of(VolumeRecord? volume) => this with { Volume = volume?.Name ?? Volume };

    /// <summary>VOLUME@NAME.</summary>
    public override string ToString() => $"{Volume}@{Name}";
}
