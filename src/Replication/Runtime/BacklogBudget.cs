using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The memory by which the write windows of a node may grow, all together. A volume gets more only while it
/// has less than stays free, so it cannot take the others' share. Any thread.
/// </summary>
/// <param name="bytes">The budget. It is only a limit: nothing is allocated before it is used.</param>
public sealed class BacklogBudget(long bytes)
{
    private const int UnitBytes = PayloadPool.MaxBlockBytes;

    private readonly Lock _gate = new();
    private long _freeUnits = bytes / UnitBytes;

    /// <summary>Sets what a pool may rent beyond its capacity, and returns how much it has got.</summary>
    /// <param name="pool">The volume's pool; the caller is its thread.</param>
    public long Lend(PayloadPool pool, long wantedBytes)
    {
        long more = (wantedBytes + UnitBytes - 1) / UnitBytes - pool.ExtraUnits;
        if (more != 0)
        {
            lock (_gate)
            {
                more = Math.Min(more, Math.Max(0, _freeUnits - pool.ExtraUnits) / 2);
                _freeUnits -= more;
            }

            pool.Extend((int)more);
        }

        return Math.Min(wantedBytes, (long)pool.ExtraUnits * UnitBytes);
    }
}
