using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <content>
/// Rescues blocks that are corrupt on the source. The source knows the block's checksum, so any replica with
/// matching data has the correct block. So has one that could be the source and verifies its bytes, because
/// the checksum itself may have rotted. If no replica has it, all get only the checksum. The block is then
/// unreadable, instead of showing older data, until the host writes it or a replica with the correct data
/// joins and restores it.
/// </content>
internal sealed partial class RegionCopy
{
    private const int MaxReadings = 8;

    private readonly List<CorruptBlock> _corrupt = [];
    private readonly Dictionary<int, int> _authorityOf = [];
    private readonly Dictionary<CorruptBlock, byte[]> _found = []; // A write changes the checksum.
    private ReplicaMask _authorities;
    private ReplicaMask _tried;
    private ReplicaMask _overlayTried;
    private int _overlaySource;
    private int _rescued;
    private int _readings;

    /// <summary>The replica being asked for a good copy of a corrupt block; −1 for none.</summary>
    public int Rescuer { get; private set; } = -1;

    private bool IsRescuing => Rescuer >= 0;

    /// <summary>Whether nothing can be decided without a replica's digests.</summary>
    public bool MustBeRead(int place) => place == Source || _authorities.Has(place);

    /// <summary>
    /// The rescuer does not have the block, or cannot read it. After a read error it may still hold the only
    /// good copy, so it is asked again before it is told that the block is lost.
    /// </summary>
    public void OnNotRescued(AnswerStatus status)
    {
        bool isRead = status != AnswerStatus.IoError || ++_readings == MaxReadings;
        _readings = isRead ? 0 : _readings;
        _tried = _tried.Set(Rescuer, isRead);
        _owner.EndBlocks(this);
        Rescuer = -1;
        RescueNext();
    }

    /// <summary>The replica that was asked for an overlay found its data corrupt.</summary>
    public void OnCorruptOverlay()
    {
        Overlay overlay = _overlays[_nextOverlay - 1];
        _overlayTried = _overlayTried.With(_overlaySource);
        int next = overlay.Holders.FirstOutside(_overlayTried, -1);
        if (next >= 0)
        {
            _overlaySource = next;
            _owner.AskOverlay(this, overlay, next);
            return;
        }

        // That replica's checksums for these blocks are still authoritative.
        _overlayTried = default;
        int first = (int)((overlay.OffsetBytes - OffsetBytes) / Block);
        int last = (int)((overlay.OffsetBytes + overlay.LengthBytes - 1 - OffsetBytes) / Block);
        for (int block = first; block <= last; block++)
        {
            _authorityOf[block] = overlay.Source;
        }

        _authorities = _authorities.With(overlay.Source);
        Continue();
    }

    private bool IsCorrupt(int block, out uint checksum)
    {
        int authority = _authorityOf.GetValueOrDefault(block, Source);
        return CorruptDigest.Is(_digests.Of(authority, block), out checksum) ||
            authority != Source && CorruptDigest.Is(_digests.Of(Source, block), out checksum);
    }

    // The first round takes all corrupt blocks, so that their loss is reported. Later rounds take those that
    // some replica can still read, or considers readable.
    private void FindCorrupt()
    {
        _corrupt.Clear();
        (_rescued, _tried) = (0, default);
        for (int block = 0; block < Blocks; block++)
        {
            if (IsCorrupt(block, out uint checksum) &&
                (_rounds == 1 || !Settled(block, checksum).HasAll(Everybody(block))))
            {
                _corrupt.Add(new CorruptBlock(block, checksum));
            }
        }
    }

    // While the volume serves, repairing the source is left to a scrub.
    private ReplicaMask Everybody(int block) =>
        _mendsSource || _authorityOf.ContainsKey(block) ? Targets.With(Source) : Targets.Without(Source);

    // Replicas that have the rescued block or, as long as no good copy is found, know that it is lost.
    private ReplicaMask Settled(int block, uint checksum)
    {
        ReplicaMask settled = default;
        bool isFound = _found.TryGetValue(new(block, checksum), out byte[]? found);
        foreach (int place in Targets.With(Source))
        {
            bool isSettled = !_digests.IsUnread(place) && !MustWriteAnew(place) && (isFound
                ? _digests.Of(place, block).SequenceEqual(found)
                : CorruptDigest.Is(_digests.Of(place, block), out uint its) && its == checksum);
            settled = settled.Set(place, isSettled);
        }

        return settled;
    }

    private void Rescue()
    {
        if (_corrupt.Count == 0)
        {
            Fetch();
        }
        else
        {
            RescueNext();
        }
    }

    private void RescueNext()
    {
        while (_rescued < _corrupt.Count)
        {
            CorruptBlock lost = _corrupt[_rescued];
            int rescuer = (Targets | _owner.Others()).FirstOutside(_tried.With(Source), -1);
            if (rescuer >= 0)
            {
                _tried = _tried.With(rescuer);
                if (Targets.Has(rescuer) && !_digests.IsUnread(rescuer) &&
                    CorruptDigest.Is(_digests.Of(rescuer, lost.Block), out _))
                {
                    continue; // Known corrupt. A target that sent no digests may still have the block.
                }

                Rescuer = rescuer;
                _owner.AskBlocks(this, rescuer, BlockSet.Of(lost.Block, lost.Block + 1));
                return;
            }

            GiveUp(lost);
            _tried = default;
            _rescued++;
        }

        StepWhenDone();
    }

    private void OnRescued(in CopyChunk chunk, in IoBuffer payload)
    {
        CorruptBlock lost = _corrupt[_rescued];
        ReadOnlySpan<byte> bytes = chunk.PayloadBytes > 0 ? payload.Span : new byte[chunk.LengthBytes];
        bool isRight = BlockChecksum.Of(bytes) == lost.Checksum;
        bool isVouchedFor = _owner.Equivalents(this).Has(Rescuer) && !UnverifiedAt(Rescuer).Has(lost.Block);
        if (!isRight && isVouchedFor && !(Targets | _authorities).Has(Rescuer))
        {
            // It was not compared, so its bytes may be old or unverified. The round begins again with it.
            _authorities = _authorities.With(Rescuer);
            (_rounds, _wanted, _rescued, isVouchedFor) = (_rounds - 1, default, _corrupt.Count, false);
        }

        if (!isRight && !isVouchedFor)
        {
            _pushes += _owner.Push(this, chunk, payload, default);
            OnNotRescued(AnswerStatus.Corrupt);
            return;
        }

        byte[] digest = new byte[Digest.SizeBytes];
        BlockDigest.Put(bytes, digest);
        _found[lost] = digest;
        ReplicaMask lacking = Everybody(lost.Block).Outside(Settled(lost.Block, lost.Checksum));
        _owner.EndBlocks(this);
        (Rescuer, _readings, _tried) = (-1, 0, default);
        _rescued++;
        _pushes += _owner.Push(this, chunk, payload, lacking);
        RescueNext();
    }

    private void GiveUp(in CorruptBlock lost)
    {
        long offset = OffsetBytes + (long)lost.Block * Block;
        CopyChunk chunk = lost.MarkerAt(offset, OffsetBytes + LengthBytes, Issued);
        _ = _found.Remove(lost);
        ReplicaMask unaware = Everybody(lost.Block).Outside(Settled(lost.Block, lost.Checksum));
        _pushes += _owner.Push(this, chunk, default, unaware);
        _owner.NoteLost(this, offset);
    }
}
