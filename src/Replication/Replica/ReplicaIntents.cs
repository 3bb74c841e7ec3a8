using Ublk.Replication.Store;

namespace Ublk.Replication.Replica;

/// <summary>
/// Intents of this replica, in the ring: marks before anything is written in place, and their clearing once
/// everything in them is durable here and on W (docs/internals/replication.md, section 3 and rule 4).
/// </summary>
internal sealed class ReplicaIntents
{
    private readonly ReplicaContext _context;
    private readonly IntentPolicy _policy;

    /// <summary>Starts from the intents in the ring.</summary>
    public ReplicaIntents(ReplicaContext context)
    {
        _context = context;
        _policy = new IntentPolicy(
            context.State, region => context.Live.Version(region), context.Options.Intents)
        {
            MayBeCold = region => !IsHeld && context.Checksums.AreDurable(region),
        };
    }

    /// <summary>Whether marks are wanted and there is no room: a flush and clearing are due.</summary>
    public bool IsCrowded => _policy.IsCrowded;

    /// <summary>Whether nothing is cleared, because the image changes without an operation.</summary>
    public bool IsHeld { get; set; }

    /// <summary>Regions with intents.</summary>
    public int HotRegions => _policy.HotRegions;

    /// <summary>Ensures that a range has intents, either queued or already durable.</summary>
    /// <param name="isForced">Whether to ignore the limit of hot grains.</param>
    /// <returns>
    /// Ready: all are durable. Mark or Wait: they are durable once the ticket is. Full: there is no room now.
    /// </returns>
    public IntentNeed Mark(long offsetBytes, long lengthBytes, bool isForced)
    {
        IntentNeed need = _policy.Prepare(offsetBytes, lengthBytes, isForced);
        if (need.Step != IntentStep.Mark)
        {
            return need;
        }

        var entry = new IntentAddEntry((uint)need.First, (uint)need.Count);
        ulong token = ReplicaContext.Name(ReplicaIo.Mark, need.Ticket);
        if (_context.Log.Append(entry, token) != AppendResult.Queued)
        {
            return need with { Step = IntentStep.Full };
        }

        _policy.Confirm(need);
        return need;
    }

    /// <summary>A mark is durable.</summary>
    public void OnMarked(ulong ticket) => _policy.MarkDurable(ticket);

    /// <summary>The volume has grown.</summary>
    public void Grow() => _policy.Grow();

    /// <summary>Lets intents age.</summary>
    public void OnTick() => _policy.OnTick(_context.Now);

    /// <summary>Clears what may be cleared (the I-rule).</summary>
    /// <param name="committed">C.</param>
    /// <param name="isIdle">Whether to clear recently written regions too.</param>
    /// <param name="budget">Maximum number of regions to examine.</param>
    public void Clear(ulong committed, bool isIdle, int budget)
    {
        ulong bound = Math.Min(_context.Durable, committed);
        _context.Live.Clearable = Math.Max(_context.Live.Clearable, bound);
        while (_policy.TryFindClearable(bound, isIdle, ref budget, out IntentClearing clearing))
        {
            var version = new RegionVersionRunEntry((uint)clearing.Region, 1, clearing.Version);
            var clear = new IntentClearEntry((uint)clearing.First, (uint)clearing.Count);
            if (_context.Log.Append(version, MetadataLog.NoToken) != AppendResult.Queued ||
                _context.Log.Append(clear, MetadataLog.NoToken) != AppendResult.Queued)
            {
                _policy.Kept(clearing);
                return;
            }

            _policy.Cleared(clearing);
        }
    }
}
