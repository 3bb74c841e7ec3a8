using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>What is stored about a snapshot. Its file makes the snapshot exist.</summary>
internal sealed record SnapshotRecord
{
    /// <summary>The format that this release writes, and the only one that it reads.</summary>
    public const int CurrentFormat = 1;

    public required int Format { get; init; }

    /// <summary>The name that its volume had when it was taken.</summary>
    public required string Volume { get; init; }

    /// <summary>The replica that took it. Its volume ID decides whose snapshot it is.</summary>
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

    /// <summary>The record with the name that its volume has now; null is a volume that is gone.</summary>
    public SnapshotRecord Of(VolumeRecord? volume) => this with { Volume = volume?.Name ?? Volume };

    /// <summary>VOLUME@NAME.</summary>
    public override string ToString() => $"{Volume}@{Name}";
}
