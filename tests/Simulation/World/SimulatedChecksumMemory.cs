using Ublk.Replication.Checksums;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Tests.Simulation.World;

/// <summary>
/// The memory of a replica's cached checksums: it outlives the process, but not a loss of power.
/// </summary>
internal sealed class SimulatedChecksumMemory : IChecksumMemory, INodeWatcher
{
    private readonly MemoryMapping _mapping;
    private readonly int _maxBytes;

    public SimulatedChecksumMemory(SimulatedNode node, WorldPools pools, int maxPages)
    {
        _mapping = pools.RentChecksums();
        _maxBytes = LiveChecksums.HeadBytes + maxPages * ChecksumFile.PageBytes;
        node.Watch(this);
    }

    public IoBuffer Bytes { get; private set; }

    public bool TryGrow()
    {
        int before = Bytes.LengthBytes;
        if (before == _maxBytes)
        {
            return false;
        }

        Bytes = _mapping.Slice(0, Math.Max(before, LiveChecksums.HeadBytes) + ChecksumFile.PageBytes);
        Bytes.Span[before..].Clear();
        return true;
    }

    public void Release() => Bytes = default;

    public void OnProcessKilled()
    {
    }

    public void OnPowerLost() => Release();
}
