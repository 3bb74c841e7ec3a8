using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlPlane.Contracts;

/// <summary>
/// How a snapshot holds its bytes: it shares unchanged blocks with the replica's image, or is a sparse copy.
/// </summary>
internal enum SnapshotMethod
{
    /// <summary>It shares unchanged blocks with the replica's image.</summary>
    Reflink,

    /// <summary>It is a sparse copy.</summary>
    Copy,
}

/// <summary>
/// The state of the volume's filesystem: as after a power cut, or frozen by the volume hook.
/// </summary>
internal enum SnapshotConsistency
{
    /// <summary>As after a power cut.</summary>
    Crash,

    /// <summary>Frozen by the volume hook.</summary>
    Frozen,
}

/// <summary>A request to take a snapshot of one volume, or of several at one moment.</summary>
internal sealed record SnapshotRequest
{
    /// <summary>The most volumes in a group.</summary>
    public const int MaxVolumes = ClusterRules.MaxGroupVolumes;

    /// <summary>Names of 1 to 16 volumes.</summary>
    public required IReadOnlyList<string> Volumes { get; init; }

    /// <summary>Name of the snapshot; null for one made from the time.</summary>
    public string? Name { get; init; }

    /// <summary>Whether the volume hook freezes the filesystem around the cut.</summary>
    public bool Freeze { get; init; }

    /// <summary>It has no effect on a snapshot that is kept.</summary>
    public bool Local { get; init; }

    /// <summary>A node whose replica takes it; null lets the cluster choose.</summary>
    public string? Node { get; init; }

    /// <summary>How many replicas keep a copy; null for all.</summary>
    public int? Copies { get; init; }
}

/// <summary>What a snapshot's copies promise.</summary>
internal enum SnapshotState
{
    /// <summary>As many replicas have it as a write needs, or as were asked for.</summary>
    Safe,

    /// <summary>It has fewer copies, or a damaged one.</summary>
    AtRisk,

    /// <summary>No node has a copy.</summary>
    Lost,
}

/// <summary>One copy of a snapshot.</summary>
/// <param name="Node">The node that has it.</param>
/// <param name="Replica">The replica beside which it lies.</param>
/// <param name="OwnBytes">
/// Space that neither the volume nor a newer snapshot has; null if the node does not answer.
/// </param>
internal sealed record SnapshotCopyView(string Node, uint Replica, long? OwnBytes = null)
{
    /// <summary>True if it is known to be damaged; otherwise null.</summary>
    public bool? IsDamaged { get; init; }
}

/// <summary>A kept snapshot of one volume.</summary>
internal sealed record SnapshotView
{
    /// <summary>Name of the volume.</summary>
    public required string Volume { get; init; }

    /// <summary>Name of the snapshot.</summary>
    public required string Name { get; init; }

    /// <summary>Only in the reply to its creation: what it has found wrong with the volume.</summary>
    public string? Warning { get; init; }

    /// <summary>The node of its first copy, if possible one that answers; empty if it is lost.</summary>
    public required string Node { get; init; }

    /// <summary>When it was taken.</summary>
    public required DateTimeOffset TakenAt { get; init; }

    /// <summary>The volume's size at that time.</summary>
    public required long SizeBytes { get; init; }

    /// <summary>Names its moment, to ask a later reading what has changed: 80 hexadecimal digits.</summary>
    public required string Mark { get; init; }

    /// <summary>How that copy holds its bytes.</summary>
    public required SnapshotMethod Method { get; init; }

    /// <summary>The state of its filesystem.</summary>
    public required SnapshotConsistency Consistency { get; init; }

    /// <summary>Space on the node's disk that neither the volume nor a newer snapshot has.</summary>
    public required long OwnBytes { get; init; }

    /// <summary>Whether a schedule took it, so that it expires.</summary>
    public required bool IsScheduled { get; init; }

    /// <summary>When it is deleted, if it undoes a rollback and is not kept; otherwise absent.</summary>
    public DateTimeOffset? ExpiresAt { get; init; }

    /// <summary>The counts of schedules that it was taken for; only these can delete it.</summary>
    public IReadOnlyList<SnapshotRuleView>? Rules { get; init; }

    /// <summary>All volumes that were cut at the same moment; null for a single volume.</summary>
    public IReadOnlyList<string>? Group { get; init; }

    /// <summary>Whether it has enough copies.</summary>
    public SnapshotState? State { get; init; }

    /// <summary>All its copies.</summary>
    public IReadOnlyList<SnapshotCopyView>? Copies { get; init; }

    /// <summary>The digest of its checksums, which all copies have; null if it has none yet.</summary>
    public string? Digest { get; init; }
}

/// <summary>One count of a snapshot schedule, such as that of its daily snapshots.</summary>
/// <param name="Schedule">The schedule's name; empty for a volume's own.</param>
/// <param name="Period">It keeps one snapshot for each such period.</param>
internal sealed record SnapshotRuleView(string Schedule, Period Period);

/// <summary>Snapshots, as far as their nodes have answered.</summary>
/// <param name="Snapshots">By volume, then oldest first.</param>
/// <param name="Unanswered">The nodes that did not answer, and may have more.</param>
internal sealed record SnapshotsView(IReadOnlyList<SnapshotView> Snapshots, IReadOnlyList<string> Unanswered);

/// <summary>
/// A request to read a kept snapshot, or a volume as it is at this moment. freeze, local and node are only
/// for the latter.
/// </summary>
internal sealed record ReadingRequest
{
    /// <summary>Name of the volume.</summary>
    public required string Volume { get; init; }

    /// <summary>Name of the snapshot; null for a temporary cut, which ends with the reading.</summary>
    public string? Snapshot { get; init; }

    /// <summary>Whether the volume hook freezes the filesystem around the cut.</summary>
    public bool Freeze { get; init; }

    /// <summary>Whether the replica on the volume's own host may take it.</summary>
    public bool Local { get; init; }

    /// <summary>The node whose replica takes it; null lets the cluster choose.</summary>
    public string? Node { get; init; }
}

/// <summary>
/// Asks for temporary cuts of several volumes at one moment, which end with their readings.
/// </summary>
/// <param name="Volumes">Names of 1 to 16 volumes.</param>
/// <param name="Freeze">Whether the volume hook freezes the filesystems around the cut.</param>
/// <param name="Local">Whether the replica on a volume's own host may take it.</param>
/// <param name="Node">The node whose replicas take it; null lets the cluster choose.</param>
internal sealed record GroupReadingRequest(
    IReadOnlyList<string> Volumes, bool Freeze = false, bool Local = false, string? Node = null);

/// <summary>An open reading.</summary>
internal sealed record ReadingView
{
    /// <summary>Names it in later requests.</summary>
    public required string Id { get; init; }

    /// <summary>Name of the volume.</summary>
    public required string Volume { get; init; }

    /// <summary>Name of the snapshot; null for a temporary cut.</summary>
    public string? Snapshot { get; init; }

    /// <summary>The node that has the bytes.</summary>
    public required string Node { get; init; }

    /// <summary>The moment that it holds.</summary>
    public required DateTimeOffset TakenAt { get; init; }

    /// <summary>The volume's size at that moment.</summary>
    public required long SizeBytes { get; init; }

    /// <summary>The volume's logical block.</summary>
    public required int BlockBytes { get; init; }

    /// <summary>Names its moment, to ask a later reading what has changed: 80 hexadecimal digits.</summary>
    public required string Mark { get; init; }

    /// <summary>The state of its filesystem.</summary>
    public required SnapshotConsistency Consistency { get; init; }

    /// <summary>It ends if it is not renewed for this long.</summary>
    public required int LeaseSeconds { get; init; }

    /// <summary>The ID of the volume's cluster; absent from release 0.5.</summary>
    public string? Cluster { get; init; }
}

/// <summary>A request for one page of a reading's ranges.</summary>
/// <param name="Since">A mark, for what has changed since; null for what may hold data.</param>
/// <param name="FromBytes">0, or nextBytes of the page before.</param>
internal sealed record RangeRequest(string? Since = null, long FromBytes = 0);

/// <summary>Up to 16384 ranges of an ascending list.</summary>
/// <param name="IsKnown">False if the mark is not in this image's past: anything may have changed.</param>
/// <param name="Ranges">Offset and length in bytes of the first range, then of the second, and so on.</param>
/// <param name="NextBytes">Where the next page begins; null on the last one.</param>
internal sealed record RangePage(bool IsKnown, IReadOnlyList<long> Ranges, long? NextBytes = null)
{
    /// <summary>The most ranges on a page; its JSON stays below 1 MiB.</summary>
    public const int MaxRanges = 16384;

    /// <summary>True if a cut's volume has lost writes that it had at the mark; else absent.</summary>
    public bool? IsLost { get; init; }

    /// <summary>The page with the ranges that begin at or after an offset.</summary>
    /// <param name="all">The whole list; null for an unknown mark.</param>
    /// <param name="fromBytes">The offset.</param>
    public static RangePage Of(IReadOnlyList<ByteRange>? all, long fromBytes)
    {
        if (all is null)
        {
            return new RangePage(IsKnown: false, []);
        }

        int first = 0;
        for (int end = all.Count; first < end;)
        {
            int middle = first + ((end - first) / 2);
            (first, end) = all[middle].OffsetBytes < fromBytes ? (middle + 1, end) : (first, middle);
        }

        int count = Math.Min(MaxRanges, all.Count - first);
        long[] numbers = new long[2 * count];
        for (int index = 0; index < count; index++)
        {
            (numbers[2 * index], numbers[(2 * index) + 1]) = all[first + index];
        }

        return new RangePage(
            IsKnown: true, numbers, first + count < all.Count ? all[first + count].OffsetBytes : null);
    }

    /// <summary>The ranges of all pages; null if the mark is not known.</summary>
    /// <param name="ask">Asks for the page that begins at an offset.</param>
    /// <exception cref="CommandException">The pages do not continue each other.</exception>
    public static async Task<IReadOnlyList<ByteRange>?> CollectAsync(Func<long, Task<RangePage>> ask)
    {
        List<ByteRange> all = [];
        for (long? next = 0; next is { } from;)
        {
            RangePage page = await ask(from);
            if (!page.IsKnown)
            {
                return null;
            }

            next = page.TryAppendTo(all, from) ? page.NextBytes
                : throw new CommandException(ExitCode.Failure, "the daemon's list of ranges is out of order");
        }

        return all;
    }

    /// <summary>Adds its ranges to those of the pages before; false if it does not continue them.</summary>
    /// <param name="all">The ranges so far.</param>
    /// <param name="fromBytes">Where it was asked to begin.</param>
    public bool TryAppendTo(IList<ByteRange> all, long fromBytes)
    {
        long endBytes = fromBytes;
        for (int index = 0; index + 1 < Ranges.Count; index += 2)
        {
            var range = new ByteRange(Ranges[index], Ranges[index + 1]);
            if (range.OffsetBytes < endBytes || range.LengthBytes <= 0 || range.EndBytes < 0)
            {
                return false;
            }

            ByteRange.Append(all, range);
            endBytes = range.EndBytes;
        }

        return Ranges.Count % 2 == 0 &&
        (NextBytes is null || (NextBytes >= endBytes && NextBytes > fromBytes));
    }
}

/// <summary>A request to move everything off a node.</summary>
/// <param name="DropSnapshots">Whether its snapshots may be lost, so that nothing waits for copies.</param>
internal sealed record DrainRequest(bool DropSnapshots = false);

/// <summary>A request to roll detached volumes back.</summary>
/// <param name="Snapshots">VOLUME@NAME for each of 1 to 16 volumes.</param>
internal sealed record RollbackRequest(IReadOnlyList<string> Snapshots)
{
    /// <summary>Whether no snapshot is taken first, so that the present contents are lost.</summary>
    public bool SkipsUndo { get; init; }

    /// <summary>Whether all data of every replica is compared, as it is anyway if damage is known.</summary>
    public bool? IsFull { get; init; }
}

/// <summary>A volume's snapshots in short.</summary>
/// <param name="Count">How many it has, with the lost ones.</param>
/// <param name="AtRisk">How many of them have too few copies.</param>
/// <param name="Lost">How many have none.</param>
/// <param name="NewestAt">When the newest was taken.</param>
/// <param name="OwnBytes">The space that their copies take on the nodes that answer.</param>
internal sealed record SnapshotSummary(
    int Count, int AtRisk, int Lost, DateTimeOffset NewestAt, long OwnBytes)
{
    /// <summary>How many of those at risk have a damaged copy; null for none.</summary>
    public int? Damaged { get; init; }
}

/// <summary>A rollback or a clone that has not ended.</summary>
/// <param name="Snapshot">Its source, as VOLUME@NAME.</param>
/// <param name="Job">The job that does it; null if none runs.</param>
/// <param name="Undo">The name of the snapshot that has the former contents; null for none.</param>
/// <param name="Problem">Why it cannot be finished; null while it can.</param>
internal sealed record RestoreView(
    string Snapshot, ulong? Job = null, string? Undo = null, string? Problem = null)
{
    /// <summary>True if the source is a backup, which has no job; else absent.</summary>
    public bool? IsOfBackup { get; init; }
}
