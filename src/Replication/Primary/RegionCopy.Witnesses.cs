using Ublk.Replication.Changes;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <content>
/// A block that only the source has, and that its checksum does not vouch for, may have rotted. If a replica
/// that could be the source just as well has sound bytes there, those are taken instead
/// (docs/internals/replication.md, rule 36).
/// </content>
internal sealed partial class RegionCopy
{
    private int _unreadWitnesses;

    /// <summary>The targets whose claim allows them to be the source too.</summary>
    public ReplicaMask Witnesses { get; set; }

    /// <inheritdoc cref="RegionDigests.UnverifiedAt"/>
    public BlockSet UnverifiedAt(int place) => _digests.UnverifiedAt(place);

    // Each witness is used once, and the region is then compared as if for the first time.
    private bool TryOutvote()
    {
        foreach (int witness in _rounds == 1 && MayOutvote() ? Witnesses : default)
        {
            // A read error may pass, and all that the witness knows would be overwritten.
            if (_digests.IsUnread(witness) && ++_unreadWitnesses < MaxReadings)
            {
                _rounds = 0;
                Compare();
                return true;
            }

            BlockSet blocks = _digests.Outvoted(Source, witness, Targets.With(Source), Witnesses);
            if (!blocks.IsEmpty)
            {
                Witnesses = Witnesses.Without(witness);
                (_step, _rounds, _blocksLeft) = (CopyStep.Outvoting, 0, blocks.Count);
                _owner.AskBlocks(this, witness, blocks);
                return true;
            }
        }

        return false;
    }

    // While the volume is served, a source that is a hole may become whole elsewhere without a copy.
    private bool MayOutvote() =>
        !UnverifiedAt(Source).IsEmpty && (_position == Sequence.None || !_digests.IsUniform(Source));

    private void OnWitnessChunk(in CopyChunk chunk, in IoBuffer payload)
    {
        _blocksLeft -= (chunk.LengthBytes + Block - 1) / Block;
        _pushes += _owner.Push(this, chunk, payload, ReplicaMask.Of(Source));
        if (_blocksLeft == 0)
        {
            _owner.EndBlocks(this);
        }

        StepWhenDone();
    }
}
