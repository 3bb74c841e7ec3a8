using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>Where a segment has data, and the objects that hold it.</summary>
/// <param name="Objects">Null if an index is lost. The data is then all that this index covers.</param>
internal sealed record SegmentOutline(
    long Number, IEnumerable<ByteRange> Data, IEnumerable<ChunkName>? Objects);

/// <summary>Some of the objects that a backup needs.</summary>
/// <param name="Index">The index that lists them, which backups may share; null for none.</param>
/// <param name="ReadAsync">Fails with a <see cref="DamageException"/> if that index is lost.</param>
internal sealed record ObjectList(
    Blob? Index, Func<CancellationToken, Task<IEnumerable<ChunkName>>> ReadAsync);

/// <summary>Where the bytes of a backup lie. Each format has its own.</summary>
internal interface IBackupLayout
{
    int Format { get; }

    /// <summary>What messages call its objects.</summary>
    string ObjectsWord { get; }

    /// <summary>The bytes of all whole MiB that are not holes.</summary>
    long DataBytes { get; }

    /// <summary>The segments that have data, in ascending order.</summary>
    IAsyncEnumerable<SegmentOutline> OutlineAsync(IndexReader indexes, CancellationToken ended);

    /// <exception cref="DamageException">An index is missing or damaged.</exception>
    Task<SegmentIndex> SegmentAsync(long number, IndexReader indexes, CancellationToken ended);

    /// <summary>All objects that it needs. Reading them notes no damage.</summary>
    IEnumerable<ObjectList> Needs(BackupRepository repository, long sizeBytes);
}
