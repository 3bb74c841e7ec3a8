using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Why a replica's files are, or recently were, closed. The numeric value is sent to other nodes.
/// </summary>
public enum ReplicaFault
{
    /// <summary>The files are open, or the reason is not listed here.</summary>
    None,
    /// <summary>Its image or its metadata file is not there, or the image was replaced or emptied.</summary>
    FileMissing,
    /// <summary>Its disk answered a read, a write or a sync with an error.</summary>
    DiskFailed,
    /// <summary>There is no space for what it has to write.</summary>
    NoSpace,
    /// <summary>Its metadata is corrupt, so it is quarantined.</summary>
    StoreDamaged,
    /// <summary>The files belong to another replica, or have a newer format.</summary>
    WrongReplica,
}

/// <summary>Maps failures to faults.</summary>
internal static class ReplicaFaults
{
    /// <summary>Files could not be opened.</summary>
    public static ReplicaFault Of(Exception failure) => failure switch
    {
        _ when ResourceShortage.Of(failure) is not null => ReplicaFault.None,
        ReplicaStoreException { Error: ReplicaStoreError.WrongSize, OffsetBytes: < 0 } =>
            ReplicaFault.FileMissing,
        ReplicaStoreException store => Of(store.Error),
        BlockImageException { Error: BlockImageError.Missing } => ReplicaFault.FileMissing,
        BlockImageException { Error: BlockImageError.NoSpace } => ReplicaFault.NoSpace,
        BlockImageException { Error: BlockImageError.Failed } => ReplicaFault.DiskFailed,
        BlockImageException { IsReadOnly: true } => ReplicaFault.DiskFailed,
        BlockImageException or UnauthorizedAccessException => ReplicaFault.None,
        _ => ReplicaFault.DiskFailed,
    };

    /// <summary>An I/O operation of the replica failed.</summary>
    /// <param name="result">−errno.</param>
    public static ReplicaFault Of(int result) =>
        result is -Errno.ENOSPC or -Errno.EDQUOT ? ReplicaFault.NoSpace : ReplicaFault.DiskFailed;

    private static ReplicaFault Of(ReplicaStoreError error) => error switch
    {
        ReplicaStoreError.Missing or ReplicaStoreError.WrongImage => ReplicaFault.FileMissing,
        ReplicaStoreError.NoSpace => ReplicaFault.NoSpace,
        ReplicaStoreError.WrongReplica or ReplicaStoreError.Newer => ReplicaFault.WrongReplica,
        ReplicaStoreError.Busy => ReplicaFault.None,
        ReplicaStoreError.Failed => ReplicaFault.DiskFailed,
        _ => ReplicaFault.StoreDamaged,
    };
}
