namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// Keeps the garbage of holds from piling up, as it stays locked. Their lists of ranges are large objects,
/// which the runtime collects only when the heap has grown by a share of its size, and records of changed
/// blocks make that size large. The store's lock guards it.
/// </summary>
internal sealed class HeapWatch
{
    // About three snapshots of a volume with 16384 separate ranges. Small volumes seldom get there.
    private const long GrowthBytes = 16 << 20;

    private long _lowestBytes = long.MaxValue;

    /// <summary>The collection runs in the background, and compacts nothing.</summary>
    public void CollectIfGrown()
    {
        long bytes = GC.GetTotalMemory(forceFullCollection: false);
        _lowestBytes = Math.Min(_lowestBytes, bytes);
        if (bytes - _lowestBytes > GrowthBytes)
        {
            _lowestBytes = bytes;
            GC.Collect(GC.MaxGeneration, GCCollectionMode.Forced, blocking: false);
        }
    }
}
