using Ublk.Replication.Changes;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Makes one region identical on several replicas. When reconciling, operations that other replicas applied
/// beyond the source's claim (overlays) are first written to the source and to each target that lacks them,
/// so that the copy never overwrites them. Then digests of 4 KiB blocks are compared; while the volume
/// serves, all are taken at one stream position. Blocks that differ are read from the source, pushed to the
/// replicas that lack them, and read back before they count. Blocks that are corrupt on the source are first
/// looked for on other replicas.
/// </summary>
internal sealed partial class RegionCopy
{
    private const int Block = MessageLimits.CopyBlockBytes;
    private const int MaxRounds = 8;

    private readonly RegionCopies _owner;
    private readonly RegionDigests _digests = new();
    private readonly BlockSet[] _lacks = new BlockSet[ReplicaMask.Places];
    private readonly IReadOnlyList<Overlay> _overlays;
    private readonly ReplicaMask _failed;
    private readonly bool _mendsSource;
    private BlockSet _wanted;
    private BlockSet _unfetched;
    private bool _waitsForTurn;
    private CopyStep _step;
    private Sequence _position;
    private int _asked;
    private int _pushes;
    private int _blocksLeft;
    private int _nextOverlay;
    private int _rounds;

    /// <summary>Copies a region, or a part of it at the volume's end.</summary>
    /// <param name="failed">
    /// Replicas that failed to bring data to stable media. What they read may be only in the cache yet marked
    /// clean, so every block is rewritten, even if it is equal, and even on the source.
    /// </param>
    /// <param name="overlays">Operations from other replicas to lay over the source, in this order.</param>
    /// <param name="mendsSource">Whether rescued blocks may be written to the source too.</param>
    public RegionCopy(
        RegionCopies owner, int region, (long OffsetBytes, int LengthBytes) range, int source,
        ReplicaMask targets, ReplicaMask failed, IReadOnlyList<Overlay> overlays, bool mendsSource)
    {
        _owner = owner;
        Region = region;
        OffsetBytes = range.OffsetBytes;
        LengthBytes = range.LengthBytes;
        Source = source;
        _failed = failed;
        Targets = failed.Has(source) ? targets : targets.Without(source);
        _overlays = overlays;
        _mendsSource = mendsSource;
    }

    public int Region { get; }

    public long OffsetBytes { get; }

    public int LengthBytes { get; }

    /// <summary>The replica with the authoritative data.</summary>
    public int Source { get; }

    /// <summary>The replicas to copy to; includes the source only if it has failed.</summary>
    public ReplicaMask Targets { get; }

    /// <summary>Whether all of it is expected to differ: then it is not compared first.</summary>
    public bool IsNew { get; init; }

    /// <summary>Whether a request waits for it, so that it does not yield.</summary>
    public bool IsUrgent { get; set; }

    /// <summary>Blocks that differed before anything was pushed; null if it was not compared.</summary>
    public int? DifferingBlocks { get; private set; }

    /// <summary>Highest operation issued in the range at the source when it was read last.</summary>
    public ulong Issued { get; private set; }

    /// <summary>The ID of the request for blocks, which has several replies.</summary>
    public RequestId BlocksQuestion { get; set; }

    /// <summary>Null unless source and target are asked for their changed blocks first.</summary>
    public ChangeQuery? Changes { get; init; }

    public int Blocks => (LengthBytes + Block - 1) / Block;

    /// <summary>Begins, or goes on with the next step.</summary>
    public void Continue()
    {
        if (_nextOverlay < _overlays.Count)
        {
            _overlaySource = _overlays[_nextOverlay].Source;
            _owner.AskOverlay(this, _overlays[_nextOverlay++], _overlaySource);
        }
        else if (Targets.IsEmpty)
        {
            _owner.Finish(this);
        }
        else if (Changes is { HasBegun: false })
        {
            Changes.Begin(this);
        }
        else if (_step == CopyStep.None && (IsNew || Changes?.Blocks is not null) && _failed.IsEmpty &&
            _owner.IsAtRest(this))
        {
            PushAll();
        }
        else if (_step is CopyStep.Pushing or CopyStep.PushingAll)
        {
            ReadBack(_wanted);
        }
        else
        {
            Compare();
        }
    }

    /// <summary>Handles received digests.</summary>
    /// <param name="issued">Highest operation issued in the range there.</param>
    /// <param name="digests">One of 16 bytes for each block; none if they cannot be read.</param>
    /// <param name="unverified">The blocks for which the replica has no checksum.</param>
    public void OnDigests(int place, ulong issued, ReadOnlySpan<byte> digests, BlockSet unverified)
    {
        _digests.UnverifiedAt(place) = unverified;
        if (_step == CopyStep.Comparing)
        {
            OnCompared(place, issued, digests);
        }
        else
        {
            OnReadBack(place, issued, digests);
        }
    }

    private void OnCompared(int place, ulong issued, ReadOnlySpan<byte> digests)
    {
        _digests[place] = digests.ToArray();
        Issued = place == Source ? issued : Issued;
        if (--_asked > 0 || TryOutvote())
        {
            return;
        }

        _wanted = default;
        foreach (int target in Targets)
        {
            ReadOnlySpan<byte> known = MustWriteAnew(target) ? [] : _digests[target];

            // Blocks that are corrupt on the source are handled separately.
            _lacks[target] = _digests.Differing(Source, known, except: block => IsCorrupt(block, out _));
            _wanted |= _lacks[target];
            if (_rounds > 1 && known.Length > 0 && !_lacks[target].IsEmpty)
            {
                _owner.NoteDifference(this, target);
            }
        }

        DifferingBlocks = _rounds == 1 ? _wanted.Count : DifferingBlocks;
        FindCorrupt();
        bool isSame = _corrupt.Count == 0 && _wanted.IsEmpty;
        if (isSame)
        {
            _owner.Finish(this);
        }
        else if (_rounds == MaxRounds)
        {
            _owner.Fail(this, Targets.FirstOutside(default, -1), AnswerStatus.IoError);
        }
        else
        {
            // Repairs beyond the blocks that targets lack can only be verified by a new comparison.
            bool isPlain = _corrupt.Count == 0 && _authorities.IsEmpty && _failed.IsEmpty;
            _step = isPlain ? CopyStep.Pushing : CopyStep.Mending;
            Rescue();
        }
    }

    // Runs after corrupt blocks have been rescued.
    private void Fetch()
    {
        _unfetched = _wanted;
        FetchOrContinue();
    }

    private void FetchOrContinue()
    {
        if (_unfetched.IsEmpty)
        {
            Continue();
            return;
        }

        _waitsForTurn = true;
        _owner.Turns.Add(this);
    }

    /// <summary>Asks the source for some of the blocks that differ, because it is this copy's turn.</summary>
    /// <returns>Their number.</returns>
    public int FetchNext(int maxBlocks)
    {
        BlockSet blocks = _unfetched.Take(maxBlocks);
        (_unfetched, _blocksLeft, _waitsForTurn) = (_unfetched.Without(blocks), blocks.Count, false);
        _owner.AskBlocks(this, Source, blocks);
        return blocks.Count;
    }

    /// <summary>Handles requested blocks.</summary>
    /// <param name="payload">Their data; released when it is no longer needed.</param>
    public void OnChunk(in CopyChunk chunk, in IoBuffer payload)
    {
        if (IsRescuing)
        {
            OnRescued(chunk, payload);
            return;
        }

        if (_step == CopyStep.Outvoting)
        {
            OnWitnessChunk(chunk, payload);
            return;
        }

        Issued = Math.Max(Issued, chunk.Issued.Value);
        int first = (int)((chunk.OffsetBytes - OffsetBytes) / Block);
        int count = (chunk.LengthBytes + Block - 1) / Block;
        _blocksLeft -= count;
        NoteNew(chunk, payload);
        ReplicaMask lacking = default;
        foreach (int target in Targets)
        {
            lacking = lacking.Set(target, !(_lacks[target] & BlockSet.Of(first, first + count)).IsEmpty);
        }

        _pushes += _owner.Push(this, chunk, payload, lacking);
        if (_blocksLeft == 0)
        {
            _owner.EndBlocks(this);
        }

        StepWhenDone();
    }

    /// <summary>Handles the data of an overlay: an operation that the source lacks.</summary>
    public void OnOverlay(in ReadReply reply, in IoBuffer payload)
    {
        Overlay overlay = _overlays[_nextOverlay - 1];
        ReplicaMask lacking = Targets.With(Source).Outside(overlay.Holders);
        _pushes += _owner.Push(this, overlay.ChunkOf(reply), payload, lacking);
        StepWhenDone();
    }

    public void OnCopied()
    {
        _pushes--;
        StepWhenDone();
    }

    // Only in the first round: later rounds read what this copy has written.
    private bool MustWriteAnew(int place) => _rounds == 1 && _failed.Has(place);

    private void StepWhenDone()
    {
        if (_pushes > 0 || _blocksLeft > 0 || _asked > 0 || IsRescuing || _waitsForTurn)
        {
            return;
        }

        _owner.Turns.End(this);
        if (_corrupt.Count > 0)
        {
            _corrupt.Clear();
            Fetch();
        }
        else
        {
            FetchOrContinue();
        }
    }

    private void Compare()
    {
        _rounds++;
        _step = CopyStep.Comparing;
        _position = _owner.Position();
        Ask(Targets.With(Source) | _authorities, OffsetBytes, LengthBytes);
    }

    private void Ask(ReplicaMask places, long offsetBytes, int lengthBytes)
    {
        _asked = places.Count;
        Sequence position = _owner.Position();
        foreach (int place in places)
        {
            _owner.AskDigests(this, place, position, offsetBytes, lengthBytes);
        }
    }
}
