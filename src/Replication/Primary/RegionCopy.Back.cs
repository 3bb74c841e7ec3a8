using Ublk.Replication.Changes;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <content>
/// Pushed blocks are read back on the targets only, and checked against the source's digests. As long as no
/// operation has touched the region since, that equals a second full comparison, because the other blocks did
/// not differ. So a region that is new to its target needs no other comparison.
/// </content>
internal sealed partial class RegionCopy
{
    private int _firstPushed;
    private BlockSet _unread;
    private bool _isInDoubt;

    /// <summary>
    /// Falls back to a normal comparison if the source finds a corrupt block in a new region.
    /// </summary>
    /// <returns>Whether the copy goes on.</returns>
    public bool TryWithoutAll(AnswerStatus status)
    {
        if (status != AnswerStatus.Corrupt || _step != CopyStep.PushingAll)
        {
            return false;
        }

        _owner.EndBlocks(this);
        (_blocksLeft, _unfetched) = (0, default);
        _rounds = 0;
        _step = CopyStep.Mending;
        StepWhenDone();
        return true;
    }

    // The digest request makes the target track the blocks that operations touch. Without it, the target
    // accepts no piece.
    private void PushAll()
    {
        _rounds++;
        _step = CopyStep.PushingAll;
        _position = _owner.Position();
        _digests[Source] = new byte[Blocks * Digest.SizeBytes];
        _wanted = Changes?.Blocks ?? BlockSet.Of(0, Blocks);
        foreach (int target in Targets)
        {
            _lacks[target] = _wanted;
        }

        Ask(Targets, OffsetBytes, Math.Min(Block, LengthBytes));
        Fetch();
    }

    // The region was not compared, so the source's digests are computed from the data as it passes.
    private void NoteNew(in CopyChunk chunk, in IoBuffer payload)
    {
        if (_step != CopyStep.PushingAll)
        {
            return;
        }

        ReadOnlySpan<byte> bytes = chunk.PayloadBytes > 0 ? payload.Span : new byte[chunk.LengthBytes];
        Span<byte> digests = _digests[Source];
        int block = (int)((chunk.OffsetBytes - OffsetBytes) / Block);
        for (int at = 0; at < bytes.Length; at += Block, block++)
        {
            BlockDigest.Put(
                bytes.Slice(at, Math.Min(Block, bytes.Length - at)),
                digests.Slice(block * Digest.SizeBytes, Digest.SizeBytes));
        }
    }

    // After a comparison, one long read is cheaper. Changed blocks are few, and are read run by run.
    private void ReadBack(BlockSet unread)
    {
        BlockSet blocks = Changes?.Blocks is null ? unread : unread.FirstRun;
        _step = CopyStep.ReadingBack;
        (_firstPushed, _unread, _isInDoubt) = (blocks.First, unread.Without(blocks), false);
        int start = _firstPushed * Block;
        int end = Math.Min(LengthBytes, blocks.End * Block);
        ReplicaMask pushed = default;
        foreach (int target in Targets)
        {
            pushed = pushed.Set(target, !_lacks[target].IsEmpty);
        }

        Ask(pushed, OffsetBytes + start, end - start);
    }

    private void OnReadBack(int place, ulong issued, ReadOnlySpan<byte> digests)
    {
        _asked--;
        if (_step == CopyStep.ReadingBack)
        {
            // Before the epoch has started, only copies write.
            bool isTouched = _position != Sequence.None && issued > _position.Value;
            bool isSame = !digests.IsEmpty &&
                _digests[Source].AsSpan(_firstPushed * Digest.SizeBytes).StartsWith(digests);
            if (!isTouched && !isSame && !digests.IsEmpty)
            {
                _owner.NoteDifference(this, place);
            }

            _isInDoubt |= isTouched || !isSame;
            if (_asked == 0 && !_isInDoubt)
            {
                OnRunConfirmed();
                return;
            }
        }

        StepWhenDone();
    }

    private void OnRunConfirmed()
    {
        if (_unread.IsEmpty)
        {
            _owner.Finish(this);
        }
        else
        {
            ReadBack(_unread);
        }
    }
}
