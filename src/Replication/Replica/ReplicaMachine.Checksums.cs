using Ublk.Replication.Checksums;
using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Replication.Replica;

/// <content>What a driver does with the replica's checksums.</content>
public sealed partial class ReplicaMachine
{
    internal ReplicaChecksums Checksums => _context.Checksums;

    /// <summary>
    /// Whether the writer of this process may read a range directly into a buffer of its host.
    /// </summary>
    public bool TryBeginHostRead(long offsetBytes, in IoBuffer buffer, long now)
    {
        _context.Now = now;
        return Checksums.HostReads.TryBegin(offsetBytes, buffer);
    }

    /// <summary>
    /// Verifies such a read; ends with <see cref="IReplicaEffects.HostReadEnded"/>, maybe at once.
    /// </summary>
    /// <param name="result">Bytes, or −errno.</param>
    public void OnHostRead(in HostRead read, int result, long now)
    {
        _context.Now = now;
        Checksums.HostReads.OnRead(read, result);
    }

    /// <summary>
    /// Takes up a checksum file that the ring does not name yet, while the replica is in use.
    /// </summary>
    public void AdoptChecksums(ChecksumsEntry entry, long now)
    {
        _context.Now = now;
        Checksums.Adopt(entry);
        Settle();
    }

    /// <inheritdoc cref="ChecksumSync.WhenSynced"/>
    internal void WhenChecksumsAreSynced(Action then, long now)
    {
        _context.Now = now;
        Checksums.Sync.WhenSynced(then);
        Settle();
    }
}
