using Ublk.Replication.Changes;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Finds the only blocks of a region in which a resync's target can differ from the source: those that either
/// has changed since the target had the volume's bytes (docs/internals/replication.md, rule 33).
/// </summary>
internal sealed class ChangeQuery(RegionCopies owner, int target)
{
    private BlockSet _atTarget;

    public bool HasBegun { get; private set; }

    /// <summary>The blocks that may differ, at least one; null if any may, or before the answers.</summary>
    public BlockSet? Blocks { get; private set; }

    /// <summary>The position after which those blocks have changed.</summary>
    public Sequence Since { get; private set; }

    public void Begin(RegionCopy copy)
    {
        HasBegun = true;
        owner.AskChanges(copy, target, Sequence.None);
    }

    /// <summary>The target has answered, or after it the source.</summary>
    public void OnAnswer(RegionCopy copy, int place, in ChangedBlocks answer)
    {
        BlockSet all = BlockSet.Of(0, copy.Blocks);
        BlockSet blocks = (new BlockSet(answer.Lower, answer.Upper) | _atTarget) & all;
        if (blocks != all && place == target)
        {
            (_atTarget, Since) = (blocks, answer.Since);
            owner.AskChanges(copy, copy.Source, Since);
            return;
        }

        if (blocks != all)
        {
            // The source's answer to a request for blocks also brings the region's version.
            Blocks = blocks.IsEmpty ? blocks.With(0) : blocks;
        }

        copy.Continue();
    }
}
