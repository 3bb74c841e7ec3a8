using Ublk.Replication.Changes;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Makes missing regions whole while the stream continues. Pushed data is written underneath the operations
/// that arrived since the region was compared. A region stops being missing when D reaches the last operation
/// issued in it at the source. It then has intents until C reaches that too (docs/internals/replication.md,
/// section 7 and rules 5, 19).
/// </summary>
internal sealed class ReplicaResync
{
    /// <summary>Maximum of pieces in flight.</summary>
    public const int MaxPieces = 64;

    private const int SectorBytes = MessageLimits.SectorBytes;
    private const int SectorsPerRegion = StoreFormat.RegionBytes / SectorBytes;

    private readonly ReplicaContext _context;
    private readonly ReplicaFlushes _flushes;
    private readonly ReplicaIntents _intents;
    private readonly RangeOrder _order;
    private readonly List<TrackedRegion> _tracked = [];
    private readonly List<LeavingRegion> _leaving = [];
    private readonly HashSet<int> _broken = [];
    private readonly Piece[] _pieces = new Piece[MaxPieces];
    private readonly int _firstSlot;
    private (long Region, BlockSet Blocks)? _changed;

    /// <summary>Starts with no copy in flight.</summary>
    /// <param name="intents">Makes intents durable before writes.</param>
    /// <param name="firstSlot">Its first slot for pieces.</param>
    public ReplicaResync(
        ReplicaContext context, ReplicaFlushes flushes, ReplicaIntents intents, RangeOrder order,
        int firstSlot)
    {
        _context = context;
        _flushes = flushes;
        _intents = intents;
        _order = order;
        _firstSlot = firstSlot;
    }

    /// <summary>Pieces in flight.</summary>
    public int Count { get; private set; }

    /// <summary>A.</summary>
    public required Func<ulong> Applied { get; init; }

    /// <summary>Highest operation received from the stream.</summary>
    public required Func<ulong> HighestAccepted { get; init; }

    /// <summary>
    /// Starts tracking the sectors that later operations touch in a region, which is about to be compared at
    /// the current stream position.
    /// </summary>
    /// <param name="region">A missing region.</param>
    public void Track(int region, ulong position)
    {
        _ = _tracked.RemoveAll(tracked => tracked.Region == region);
        _tracked.Add(new TrackedRegion(region, position));
    }

    /// <summary>Takes no more pieces for regions that become whole without a copy.</summary>
    public void Untrack(RegionRuns regions) => _tracked.RemoveAll(one => regions.Contains(one.Region));

    /// <summary>Whether a region was compared, and is being repaired.</summary>
    public bool IsTracked(int region) => _tracked.Exists(tracked => tracked.Region == region);

    /// <summary>Whether a piece is being written to a region, perhaps for a copy that was given up.</summary>
    public bool IsCopying(int region) => Count > 0 &&
        _order.HasEarlier(before: 1, (long)region * StoreFormat.RegionBytes, StoreFormat.RegionBytes);

    /// <summary>An operation was accepted.</summary>
    public void OnOperation(long offsetBytes, long lengthBytes)
    {
        foreach (TrackedRegion tracked in _tracked)
        {
            long start = (long)tracked.Region * StoreFormat.RegionBytes;
            long first = Math.Max(0, offsetBytes - start) / SectorBytes;
            long end = Math.Min(StoreFormat.RegionBytes, offsetBytes + lengthBytes - start) / SectorBytes;
            for (long sector = first; sector < end; sector++)
            {
                tracked.Touched[sector] = true;
            }
        }
    }

    /// <summary>Handles a received piece.</summary>
    /// <param name="payload">Its bytes; this call takes ownership.</param>
    /// <returns>Null, or why the session has to end.</returns>
    public string? Accept(int session, in CopyChunk chunk, in IoBuffer payload)
    {
        bool hasBytes = chunk.PayloadBytes > 0;
        string? refusal = _context.RefusalOf(chunk, payload);
        if (refusal is not null)
        {
            Release(hasBytes, payload);
            return refusal;
        }

        int region = ReplicaContext.RegionOf(chunk.OffsetBytes);
        TrackedRegion? tracked = _tracked.Find(known => known.Region == region);
        int slot = Array.FindIndex(_pieces, piece => !piece.IsUsed);
        if (tracked is null || slot < 0 || IsBeingWritten(tracked, chunk))
        {
            Release(hasBytes, payload);
            AnswerStatus status = tracked is null ? AnswerStatus.NotCurrent : AnswerStatus.Busy;
            _context.Effects.Send(session, new Copied(chunk.Epoch, chunk.Id, status));
            return null;
        }

        _pieces[slot] = new Piece
        {
            IsUsed = true, Session = session, Epoch = chunk.Epoch, Id = chunk.Id, HasBytes = hasBytes,
            Payload = payload,
        };
        Count++;
        _order.Add(_firstSlot + slot, 0, chunk.OffsetBytes, chunk.LengthBytes);
        Issue(slot, chunk, tracked);
        return null;
    }

    /// <summary>A part of a piece is written, or could not be.</summary>
    /// <param name="result">0 or more, or −errno.</param>
    /// <returns>Whether it succeeded. If not, nothing is reported until the failure is durable.</returns>
    public bool OnImageEnded(int slot, int result)
    {
        ref Piece piece = ref _pieces[slot];
        piece.HasFailed |= result < 0;
        if (--piece.Parts == 0)
        {
            End(slot);
        }

        return result >= 0;
    }

    /// <summary>The writer tells which blocks have changed in the region that is done next.</summary>
    public void OnChanged(in ChangedBlocks changed) =>
        _changed = (changed.Region, new BlockSet(changed.Lower, changed.Upper));

    /// <summary>All of a region was pushed.</summary>
    /// <param name="session">The session, which gets a reply when the region is whole.</param>
    public void OnDone(int session, in RegionDone done)
    {
        int region = (int)done.Region;
        _ = _tracked.RemoveAll(tracked => tracked.Region == region);
        if (_broken.Contains(region))
        {
            return; // The session ends as soon as the failure is reported to the writer.
        }

        BlockSet? changed = _changed?.Region == region ? _changed.Value.Blocks : null;
        _changed = null;
        _leaving.Add(new LeavingRegion(session, done, _flushes.Begun + 1, changed));
        _flushes.WantAnyway();
    }

    /// <summary>
    /// An operation has failed in a region: whatever was pushed there in this session does not make it whole.
    /// </summary>
    public void Break(int region)
    {
        _broken.Add(region);
        _ = _leaving.RemoveAll(leaving => !leaving.IsRecorded && leaving.Done.Region == region);
    }

    /// <summary>Records regions as whole if D has risen far enough.</summary>
    public void Step()
    {
        for (int i = 0; i < _leaving.Count; i++)
        {
            LeavingRegion leaving = _leaving[i];
            bool isDurable = leaving.Done.Issued.Value <= _context.Durable && _flushes.Ended >= leaving.Flush;
            if (leaving.IsRecorded || !isDurable)
            {
                WantIfApplied(leaving);
                continue;
            }

            if (TryRecord(leaving.Done, leaving.Changed))
            {
                _leaving[i] = leaving with { IsRecorded = true };
            }
        }
    }

    /// <summary>A region is whole.</summary>
    public void OnRecorded(int region)
    {
        int at = _leaving.FindIndex(leaving => leaving.IsRecorded && leaving.Done.Region == region);
        if (at >= 0)
        {
            LeavingRegion leaving = _leaving[at];
            _leaving.RemoveAt(at);
            _context.Effects.Send(
                leaving.Session, new Copied(leaving.Done.Epoch, leaving.Done.Id, AnswerStatus.Ok));
        }
    }

    /// <summary>Drops the resync: its session ended, or the volume was promised to another writer.</summary>
    public void Drop()
    {
        _tracked.Clear();
        _broken.Clear();
        _changed = null;
        _ = _leaving.RemoveAll(leaving => !leaving.IsRecorded);
    }

    /// <summary>The version that a missing region gets when it becomes whole.</summary>
    /// <param name="issued">Its version at the source.</param>
    public ulong VersionAfterCopy(int region, ulong issued)
    {
        // A version beyond the stream belongs to an abandoned history. A version from a former epoch may
        // belong to an operation that the source never had.
        ulong known = _context.Live.Version(region);
        bool isForeign = known > HighestAccepted() || known + 1 < _context.State.EpochStart.FirstSequence;
        ulong version = isForeign ? issued : Math.Max(known, issued);

        // No operation has lowered an abandoned version, so any of them may have touched the region.
        if (known > HighestAccepted() && known != RegionVersions.Unknown)
        {
            version = Math.Max(version, HighestAccepted());
        }

        return version;
    }

    // The writer does not know about pieces from an earlier session, or that an operation reported just
    // before a start is applied again. Later operations do not matter: a piece skips their sectors.
    private bool IsBeingWritten(TrackedRegion tracked, in CopyChunk chunk) => _order.HasEarlier(
        RangeOrder.PlaceBehind(tracked.Position), chunk.OffsetBytes, chunk.LengthBytes);

    // The primary sends no flush here while regions are missing.
    private void WantIfApplied(in LeavingRegion leaving)
    {
        ulong issued = leaving.Done.Issued.Value;
        if (!leaving.IsRecorded && issued > _context.Durable && issued <= Applied())
        {
            _flushes.Want();
        }
    }

    // What was copied may hold operations that are not durable on W: it needs intents like any of them.
    private bool TryRecord(in RegionDone done, BlockSet? changed)
    {
        // The mark precedes the batch in the ring, so there is no need to wait for it.
        int region = (int)done.Region;
        (long offset, int length) = StoreFormat.RangeOfRegion(region, _context.State.SizeBytes);
        IntentNeed need = _intents.Mark(offset, length, isForced: true);
        const int Bytes = 128;
        if (need.Step == IntentStep.Full || _context.Log.BeginBatch(Bytes) != AppendResult.Queued)
        {
            return false;
        }

        ulong version = VersionAfterCopy(region, done.Issued.Value);
        _context.SetVersion(region, version, changed);
        _context.Log.AddToBatch(new RegionVersionRunEntry((uint)region, 1, version));
        _context.Log.AddToBatch(new MissingRemoveEntry((uint)region, 1));
        _context.Log.EndBatch(ReplicaContext.Name(ReplicaIo.Whole, (ulong)region));
        _context.Leaving.Add(region);
        return true;
    }

    private void Issue(int slot, in CopyChunk chunk, TrackedRegion tracked)
    {
        ref Piece piece = ref _pieces[slot];
        long start = (long)tracked.Region * StoreFormat.RegionBytes;
        int end = (int)((chunk.OffsetBytes + chunk.LengthBytes - start) / SectorBytes);
        int first = (int)((chunk.OffsetBytes - start) / SectorBytes);
        int begin = first;
        piece.Parts = 1; // Held until all parts are issued.
        bool isChecksum = chunk.Flags == CopyFlags.ChecksumOnly;
        if (isChecksum && Array.IndexOf(tracked.Touched, true, first, end - first) >= 0)
        {
            first = end; // The block has been written since; it is compared again.
        }

        while (first < end)
        {
            if (tracked.Touched[first])
            {
                first++;
                continue;
            }

            int stop = first;
            while (stop < end && !tracked.Touched[stop])
            {
                stop++;
            }

            piece.Parts++;
            long offset = start + (long)first * SectorBytes;
            int length = (stop - first) * SectorBytes;
            ulong io = ReplicaContext.Name(ReplicaIo.Piece, (ulong)slot);
            if (piece.HasBytes)
            {
                _context.Image.Write(
                    io, offset, piece.Payload.Slice((first - begin) * SectorBytes, length));
            }
            else if (isChecksum)
            {
                _context.Image.Expect(io, offset, chunk.Crc32C);
            }
            else
            {
                _context.Image.Zero(io, offset, length, keepsSpace: false);
            }

            first = stop;
        }

        _ = OnImageEnded(slot, 0);
    }

    private void End(int slot)
    {
        Piece piece = _pieces[slot];
        _pieces[slot] = default;
        Count--;
        Release(piece.HasBytes, piece.Payload);
        if (!piece.HasFailed)
        {
            _context.Effects.Send(piece.Session, new Copied(piece.Epoch, piece.Id, AnswerStatus.Ok));
        }

        _order.Remove(_firstSlot + slot);
    }

    private void Release(bool hasBytes, in IoBuffer payload)
    {
        if (hasBytes)
        {
            _context.Effects.ReleasePayload(payload);
        }
    }

    private struct Piece
    {
        public bool IsUsed;
        public bool HasBytes;
        public bool HasFailed;
        public int Session;
        public int Parts;
        public Epoch Epoch;
        public RequestId Id;
        public IoBuffer Payload;
    }

    private sealed record TrackedRegion(int Region, ulong Position)
    {
        public bool[] Touched { get; } = new bool[SectorsPerRegion];
    }

    private readonly record struct LeavingRegion(int Session, RegionDone Done, ulong Flush, BlockSet? Changed)
    {
        public bool IsRecorded { get; init; }
    }
}
