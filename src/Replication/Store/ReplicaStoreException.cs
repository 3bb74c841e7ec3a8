namespace Ublk.Replication.Store;

/// <summary>Why a replica cannot be formatted or used.</summary>
public enum ReplicaStoreError : byte
{
    /// <summary>Another failure; the message includes the system's error text.</summary>
    Failed,
    /// <summary>The image or its metadata file does not exist.</summary>
    Missing,
    /// <summary>The metadata file is empty or was never completed.</summary>
    NotFormatted,
    /// <summary>There is a replica already; it is not overwritten.</summary>
    AlreadyFormatted,
    /// <summary>The file is not replica metadata.</summary>
    NotOurs,
    /// <summary>It is not the requested replica.</summary>
    WrongReplica,
    /// <summary>A later version of the program wrote it.</summary>
    Newer,
    /// <summary>It is damaged: quarantine it.</summary>
    Damaged,
    /// <summary>The sizes of image and metadata do not match, or a size is invalid.</summary>
    WrongSize,
    /// <summary>The image exists, and the caller did not say how to treat its data.</summary>
    HasContent,
    /// <summary>Another process uses it.</summary>
    Busy,
    /// <summary>There is no space for it; nothing was changed.</summary>
    NoSpace,
    /// <summary>A whole mirror is older than this boot remembers; the operator can accept that.</summary>
    RolledBack,
    /// <summary>The image is not the one that the metadata describes: it was replaced or emptied.</summary>
    WrongImage,
}

/// <summary>
/// A replica cannot be formatted or used; the message gives the problem, its location and the remedy.
/// </summary>
/// <param name="offsetBytes">Offset in the metadata file; −1 if not applicable.</param>
public sealed class ReplicaStoreException(ReplicaStoreError error, string message, long offsetBytes = -1)
    : IOException(message)
{
    /// <summary>Kind.</summary>
    public ReplicaStoreError Error { get; } = error;

    /// <summary>Offset in the metadata file; −1 if not applicable.</summary>
    public long OffsetBytes { get; } = offsetBytes;

    /// <summary>The message without any advice to format the replica by hand.</summary>
    internal string WithoutFormatAdvice { get; private init; } = message;

    /// <summary>A problem that 'qublk replica format' solves, but only outside a cluster.</summary>
    internal static ReplicaStoreException NeedsFormat(
        ReplicaStoreError error, string problem, string advice, long offsetBytes = -1) =>
        new(error, $"{problem}; {advice}", offsetBytes) { WithoutFormatAdvice = problem };
}
