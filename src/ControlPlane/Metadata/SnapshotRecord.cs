using System.Text.Json.Serialization;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Where a copy of a snapshot lies: beside a replica, which may have left its volume since.
/// </summary>
internal readonly record struct CopyPlace(uint Node, uint Replica)
{
    public static CopyPlace Of(ReplicaRecord replica) => new(replica.Node, replica.Id);
}

/// <summary>A snapshot of a volume.</summary>
internal sealed record SnapshotRecord
{
    /// <summary>Most snapshots of one volume, and of a cluster; every node keeps all records.</summary>
    public const int MaxOfVolume = 1000, MaxOfCluster = 20_000;

    /// <summary>
    /// From this many deleted records on, a deletion no longer waits for absent replicas that are not known
    /// to have a copy. If one was just finishing a copy, the snapshot reappears when it returns.
    /// </summary>
    public const int MaxUnconfirmed = 100;

    /// <summary>For how long the snapshot stays that undoes a rollback.</summary>
    public const int UndoDays = 7;

    /// <summary>32 hexadecimal digits.</summary>
    public required string Id { get; init; }

    /// <summary>If an adopted snapshot has the name of another, the name means the newer one.</summary>
    public required string Name { get; init; }

    public required DateTimeOffset TakenAt { get; init; }

    public required long SizeBytes { get; init; }

    public required string Mark { get; init; }

    /// <summary>The digest of its checksums, which every copy must have.</summary>
    public required string Digest { get; init; }

    /// <summary>The copies that are durable, as their nodes have told.</summary>
    public required IReadOnlyList<CopyPlace> Copies { get; init; }

    /// <summary>Null for one beside each replica.</summary>
    public int? WantedCopies { get; init; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsFrozen { get; init; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsScheduled { get; init; }

    /// <summary>
    /// The rules for which it was taken, each with the number of snapshots that it should hold by then; null
    /// if they are unknown.
    /// </summary>
    public IReadOnlyList<RetentionRule>? Rules { get; init; }

    /// <summary>When the leader deletes it, if it undoes a rollback; null if it stays.</summary>
    public DateTimeOffset? ExpiresAt { get; init; }

    /// <summary>All volumes that were cut at the same moment; null for a single volume.</summary>
    public IReadOnlyList<string>? Group { get; init; }

    /// <summary>
    /// Whether it is deleted. Its record stays until each place of <see cref="Copies"/> has confirmed that
    /// it has no files, because files without a record are adopted.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsDeleted { get; init; }

    /// <summary>A name that is made from a time.</summary>
    public static string FreeName(string prefix, DateTimeOffset time, Func<string, bool> isTaken)
    {
        string stem = $"{prefix}-{time:yyyyMMdd-HHmmss}";
        return Enumerable.Range(1, int.MaxValue).Select(count => count == 1 ? stem : $"{stem}-{count}")
            .First(name => !isTaken(name));
    }
}

/// <summary>A snapshot, by its ID and that of its volume.</summary>
internal readonly record struct SnapshotKey(string Volume, string Snapshot);

/// <summary>
/// The snapshot whose bytes a volume is getting, in a rollback or as a clone. Until it has all of them, the
/// volume gets no frontend and is not cut.
/// </summary>
/// <param name="Id">Tells this restore from later ones.</param>
/// <param name="Title">The snapshot as VOLUME@NAME, or the backup.</param>
internal sealed record RestoreRecord(string Id, SnapshotKey Source, string Title)
{
    public const string Cancelled = JobRecord.Cancelled + " by an operator";

    /// <summary>The name of the snapshot that has the volume as it was before; null for none.</summary>
    public string? Undo { get; init; }

    /// <summary>The same in all restores that began together; null for a single one.</summary>
    public string? Group { get; init; }

    /// <summary>No earlier epoch has any of its writes.</summary>
    public ulong? FirstEpoch { get; init; }

    /// <summary>Whether all data of every replica is compared, also what was not written since.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsFull { get; init; }

    /// <summary>Why it cannot be finished; null while it can.</summary>
    public string? Problem { get; init; }

    /// <summary>
    /// Whether a client writes a backup's bytes. Its source then is no snapshot, and it has a problem from
    /// the start, because the cluster cannot finish it.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsOfBackup { get; init; }

    /// <summary>Its source in messages.</summary>
    [JsonIgnore]
    public string What => $"{(IsOfBackup ? "backup" : "snapshot")} {Title}";

    public static RestoreRecord OfBackup(VolumeRecord volume, string backup)
    {
        string id = HexIds.NextText();
        return new(id, new(volume.Id, id), backup)
        {
            IsOfBackup = true, Problem = "'backup recover --in-place' is still running, or was interrupted",
        };
    }
}

/// <param name="Volume">The ID of its volume.</param>
internal sealed record NewSnapshot(string Volume, SnapshotRecord Snapshot);

/// <summary>Records all of some snapshots, or none. One that is known only gains the copies.</summary>
/// <param name="IsAdoption">Whether their files were found, so that a name may be in use.</param>
internal sealed record RecordSnapshots(IReadOnlyList<NewSnapshot> Snapshots, bool IsAdoption)
    : ClusterCommand
{
    /// <summary>Whether the records of deleted snapshots are left out of the cluster's limit.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IgnoresDeleted { get; init; }
}

/// <summary>A node tells which snapshots have a copy at one place now, and which have none.</summary>
/// <param name="Owner">The ID of their volume.</param>
internal sealed record ReportCopies(
    string Owner, CopyPlace Place, IReadOnlyList<string> Held, IReadOnlyList<string> Gone) : ClusterCommand;

internal sealed record DeleteSnapshot(SnapshotKey Snapshot) : ClusterCommand
{
    /// <summary>The replicas that must confirm it only if they have a recorded copy; null for none.</summary>
    public IReadOnlyList<uint>? Absent { get; init; }

    /// <summary>It is deleted only if it still expires then; null for a deletion without that.</summary>
    public DateTimeOffset? ExpiresAt { get; init; }
}

/// <summary>Changes when a snapshot expires.</summary>
/// <param name="From">It must have this time, unless it is to stay.</param>
/// <param name="To">Null if it is to stay.</param>
internal sealed record ChangeExpiry(SnapshotKey Snapshot, DateTimeOffset? From, DateTimeOffset? To)
    : ClusterCommand;

/// <summary>One volume of <see cref="BeginRollback"/>.</summary>
/// <param name="UndoEpoch">The epoch of the snapshot that undoes it; null for none.</param>
internal sealed record Rollback(RestoreRecord Restore, ulong? UndoEpoch);

/// <summary>Begins to roll all of some volumes back, or none. It replaces an unfinished rollback.</summary>
internal sealed record BeginRollback(IReadOnlyList<Rollback> Volumes) : ClusterCommand;

/// <summary>A restore is complete and durable, or cannot be finished.</summary>
/// <param name="Restore">Its ID.</param>
/// <param name="Problem">Null on success.</param>
internal sealed record EndRestore(string Restore, string? Problem) : ClusterCommand;
