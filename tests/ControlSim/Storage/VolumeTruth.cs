namespace Ublk.ControlSim;

/// <summary>The writes that a volume has acknowledged.</summary>
internal sealed class VolumeTruth
{
    /// <summary>Of each block; 0 for zeros.</summary>
    public long[] Stamps { get; } = new long[Block.Most];

    /// <summary>Whether its next writer decides what it holds: it is a clone, or has lost writes.</summary>
    public bool IsOpen { get; set; }

    /// <summary>Whether its next recovery must take it that writes are lost which were not flushed.</summary>
    public bool HasLostUnflushed { get; set; }

    public void Write(int block, long stamp) => Stamps[block] = stamp;

    public void Adopt(ModelReplica replica)
    {
        IsOpen = false;
        for (int block = 0; block < Block.Most; block++)
        {
            Write(block, replica.Blocks[block]?.Stamp ?? 0);
        }
    }

    /// <summary>Whether a replica has every write, rotten or not.</summary>
    public bool IsIn(ModelReplica replica) => replica.IsWhole &&
        (IsOpen || replica.Blocks.Select(block => block?.Stamp ?? 0).SequenceEqual(Stamps));
}
