using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Why a replica's files are not open, or were not just before. Other nodes are told the number.
/// </summary>
public enum ReplicaFault
{
    /// <summary>They are, or it is another reason.</summary>
    None,
    /// <summary>Its image or its metadata file is not there.</summary>
    FileMissing,
    /// <summary>Its disk answered a read, a write or a sync with an error.</summary>
    DiskFailed,
    /// <summary>There is no space for what it has to write.</summary>
    NoSpace,
    /// <summary>Its metadata are damaged: it is quarantined.</summary>
    StoreDamaged,
    /// <summary>What lies there is another replica, or a later format of it.</summary>
    WrongReplica,
}

/// <summary>Tells faults by what has failed.</summary>
internal static class ReplicaFaults
{
    /// <summary>Files could not be opened.</summary>
    /// <param name="failure">What opening them has thrown.</param>
    public static ReplicaFault Of(Exception failure) => failure switch
    {
        ReplicaStoreException store => Of(store.Error),
        BlockImageException { Error: BlockImageError.Missing } => ReplicaFault.FileMissing,
        BlockImageException { Error: BlockImageError.NoSpace } => ReplicaFault.NoSpace,
        BlockImageException { Error: BlockImageError.Failed } => ReplicaFault.DiskFailed,
        BlockImageException { IsReadOnly: true } => ReplicaFault.DiskFailed,
        BlockImageException or UnauthorizedAccessException => ReplicaFault.None,
        _ => ReplicaFault.DiskFailed,
    };

    /// <summary>The kernel has failed what the replica asked for.</summary>
    /// <param name="result">−errno.</param>
    public static ReplicaFault Of(int result) =>
        result is -Errno.ENOSPC or -Errno.EDQUOT ? ReplicaFault.NoSpace : ReplicaFault.DiskFailed;

    private static ReplicaFault Of(ReplicaStoreError error) => error switch
    {
        ReplicaStoreError.Missing => ReplicaFault.FileMissing,
        ReplicaStoreError.NoSpace => ReplicaFault.NoSpace,
        ReplicaStoreError.WrongReplica or ReplicaStoreError.Newer => ReplicaFault.WrongReplica,
        ReplicaStoreError.Busy => ReplicaFault.None,
        ReplicaStoreError.Failed => ReplicaFault.DiskFailed,
        _ => ReplicaFault.StoreDamaged,
    };
}
