using Ublk.Uring;

namespace Ublk.Replication.Checksums;

/// <summary>
/// Memory for a replica's cached checksums that outlives its process, as the live page does. It is empty
/// until it is needed, and its address does not change while it grows.
/// </summary>
public interface IChecksumMemory
{
    /// <summary>All of it, as the last process left it: empty, or a head and whole pages.</summary>
    IoBuffer Bytes { get; }

    /// <summary>Adds at least one page, and a head of zeros if it was empty; false if it cannot.</summary>
    bool TryGrow();

    /// <summary>Makes it empty.</summary>
    void Release();
}
