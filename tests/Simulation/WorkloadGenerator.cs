using Ublk.Replication.Store;
using Ublk.Tests.Simulation.World;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Simulation;

/// <summary>A request that the host will submit.</summary>
/// <param name="IsDurable">A change that is to be on stable media when it is answered (FUA).</param>
/// <param name="Block">First block; 0 for flush.</param>
/// <param name="Count">Blocks; 0 for flush.</param>
/// <param name="PauseNs">The pause before the request.</param>
internal readonly record struct PlannedRequest(
    BlockOperation Operation, bool IsDurable, int Block, int Count, long PauseNs);

/// <summary>
/// Generates the host's requests. Ranges overlap, are adjacent and return to a hot spot, because ordering
/// bugs show there.
/// </summary>
/// <param name="blockBytes">Bytes of a logical block.</param>
internal sealed class WorkloadGenerator(WorkloadOptions options, int blockBytes, SimulationRandom random)
{
    private int _hotSpot = -1;
    private int _lastBlock;
    private int _lastCount = 1;

    /// <summary>Whether it uses only the start of each region, and often discards all of that.</summary>
    public bool IsThin { get; init; }

    /// <summary>Requests so far.</summary>
    public int Count { get; private set; }

    /// <summary>Whether all requests have been generated.</summary>
    public bool IsDone => Count >= options.Operations;

    /// <summary>Starts the workload again.</summary>
    public void Restart() => Count = 0;

    /// <summary>The next request.</summary>
    /// <param name="blocks">Blocks of the volume now.</param>
    public PlannedRequest Next(int blocks)
    {
        Count++;
        long pause = random.Below(options.MaxPauseNs);
        BlockOperation operation = Operation();
        if (operation == BlockOperation.Flush)
        {
            return new PlannedRequest(operation, false, 0, 0, pause);
        }

        int count = Math.Min(Length(), blocks);
        int block = Math.Min(Place(blocks), blocks - count);
        _lastBlock = block;
        _lastCount = count;
        bool isDurable = operation != BlockOperation.Read && random.Chance(options.DurablePermille);
        var request = new PlannedRequest(operation, isDurable, block, count, pause);
        return IsThin ? Thinned(request) : request;
    }

    private PlannedRequest Thinned(PlannedRequest request)
    {
        int used = (16 << 10) / blockBytes, within = request.Block % used;
        int start = request.Block - request.Block % (StoreFormat.RegionBytes / blockBytes);
        return request.Operation != BlockOperation.Read && random.Chance(450)
            ? request with { Operation = BlockOperation.Discard, Block = start, Count = used }
            : request with { Block = start + within, Count = Math.Min(request.Count, used - within) };
    }

    private BlockOperation Operation()
    {
        int choice = random.Below(1000);
        if ((choice -= options.ReadPermille) < 0)
        {
            return BlockOperation.Read;
        }

        if ((choice -= options.FlushPermille) < 0)
        {
            return BlockOperation.Flush;
        }

        if ((choice -= options.ZeroPermille) < 0)
        {
            return BlockOperation.WriteZeroes;
        }

        return choice < options.DiscardPermille ? BlockOperation.Discard : BlockOperation.Write;
    }

    private int Length()
    {
        int longest = Math.Max(1, options.MaxBytes / blockBytes);
        if (random.Chance(options.SinglePermille))
        {
            return 1;
        }

        // Log-uniform lengths: long requests cost much and find little.
        while (longest > 2 && random.Chance(600))
        {
            longest /= 2;
        }

        return random.Between(1, longest);
    }

    private int Place(int blocks)
    {
        if (_hotSpot < 0 || random.Chance(5))
        {
            _hotSpot = random.Below(blocks);
        }

        if (random.Chance(options.AdjacentPermille))
        {
            return (_lastBlock + _lastCount) % blocks;
        }

        if (random.Chance(options.OverlappingPermille))
        {
            return _lastBlock + random.Below(_lastCount);
        }

        return random.Chance(options.HotPermille)
            ? Math.Min(blocks - 1, _hotSpot + random.Below(options.HotBlocks))
            : random.Below(blocks);
    }
}
