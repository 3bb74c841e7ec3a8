using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <summary>
/// Reads of the host. Data is returned only if no later recovery can find older data. So every operation on
/// the range has its quorum when the source is asked, none begins before the source replies, and the lease is
/// still valid afterwards (docs/internals/replication.md, section 4.5 and rules 12 and 13).
/// </summary>
internal sealed class VolumeReads
{
    // The smallest unit that a disk loses or a checksum covers.
    private const int PieceBytes = 4096;

    private readonly HostRequests _requests;
    private readonly VolumeWrites _writes;
    private readonly ReplicaTable _replicas;
    private readonly IVolumeEffects _effects;
    private readonly Queue<ulong> _waiting;
    private readonly RangeIndex _reading;

    // The peers whose grants have run out although the lease holds.
    private ReplicaMask _lapsed;

    // The peers that have reads but answer none, and since when.
    private readonly long[] _stalledAt = new long[ReplicaMask.Places];
    private ReplicaMask _stalled;

    /// <summary>No reads yet.</summary>
    /// <param name="writes">Knows which ranges are without their quorum.</param>
    /// <param name="capacity">Most requests at once.</param>
    public VolumeReads(
        HostRequests requests, VolumeWrites writes, ReplicaTable replicas, int capacity, RangeIndex reading,
        IVolumeEffects effects)
    {
        _requests = requests;
        _writes = writes;
        _replicas = replicas;
        _effects = effects;
        _reading = reading;
        _waiting = new Queue<ulong>(capacity);
    }

    private int Local => _replicas.Local;

    /// <summary>Advances a read as far as possible.</summary>
    /// <param name="id">The request.</param>
    public void Continue(ulong id, long now)
    {
        if (!_requests.TryFind(id, out int slot))
        {
            return; // It timed out while waiting.
        }

        ref HostRequest request = ref _requests[slot];
        if (!request.HasBytes && _writes.TryWaitForQuorum(id, ref request))
        {
            return;
        }

        BlockRequest read = request.Request;
        if (!request.HasBytes && !_replicas.IsSettled(read.OffsetBytes, read.LengthBytes))
        {
            _effects.CopyFirst(read.OffsetBytes, read.LengthBytes, CopyWaiter.Request);
            _waiting.Enqueue(id);
        }
        else if (now >= _replicas.LeaseUntil)
        {
            _waiting.Enqueue(id);
        }
        else if (request.HasBytes)
        {
            _requests.Answer(slot, BlockStatus.Ok);
        }
        else
        {
            Ask(id, slot);
        }
    }

    /// <summary>Whether the next epoch takes the open reads, so that none may start here.</summary>
    public bool IsLeft { get; set; }

    /// <inheritdoc cref="VolumeMachine.MayShowLocalImage"/>
    public bool MayShowLocalImage(long offsetBytes, long lengthBytes, long now) =>
        Local >= 0 && _replicas.Knowing.Has(Local) && !_writes.IsLocalBehind &&
        now < _replicas.LeaseUntil && !_writes.IsOpenIn(offsetBytes, lengthBytes) &&
        _replicas.IsSettled(offsetBytes, lengthBytes) && _effects.CanReadLocally(offsetBytes, lengthBytes);

    /// <summary>Retries waiting reads, after a lease renewal, a new source or a completed copy.</summary>
    public void Wake(long now)
    {
        for (int count = _waiting.Count; count > 0 && now < _replicas.LeaseUntil; count--)
        {
            Continue(_waiting.Dequeue(), now);
        }
    }

    /// <summary>
    /// Takes the reads from a peer whose daemon or disk hangs. Its connection may stay open for ever, and
    /// only the end of its session frees their buffers.
    /// </summary>
    /// <param name="silentLimit">The limit for one that grants no leases either.</param>
    /// <param name="diskLimit">The limit for any other.</param>
    public void LeaveStalledSources(long now, long silentLimit, long diskLimit)
    {
        // Without a lease, this writer may be the one that has stood still.
        ReplicaMask peers = now < _replicas.LeaseUntil ? _replicas.Useful : default;
        peers = _replicas.Peers(peers);
        ReplicaMask asked = peers & Asked();
        _lapsed = default;
        foreach (int place in peers)
        {
            _lapsed = _lapsed.Set(place, now >= _replicas.GrantedUntil(place));
            _stalledAt[place] = _stalled.Has(place) ? _stalledAt[place] : now;
        }

        _stalled = asked;
        foreach (int place in asked)
        {
            if (now - _stalledAt[place] >= (_lapsed.Has(place) ? silentLimit : diskLimit) &&
                !_replicas.Counting.Outside(_lapsed).Without(place).IsEmpty)
            {
                _writes.Leave(place, LinkStage.Behind);
                _effects.LeaveStream(place, LeaveReason.TooSlow);
            }
        }
    }

    /// <summary>Resumes the reads that waited for an operation, one after the other.</summary>
    /// <param name="first">The first of them.</param>
    public void WakeChain(ulong first, long now)
    {
        for (ulong id = first; id != 0;)
        {
            ulong next = 0;
            if (_requests.TryFind(id, out int slot))
            {
                next = _requests[slot].NextWaiter;
                _requests[slot].NextWaiter = 0;
                _requests[slot].WaitsFor = 0;
            }

            Continue(id, now);
            id = next;
        }
    }

    /// <summary>Removes a read that has timed out from its operation's wait list.</summary>
    /// <param name="id">The request.</param>
    public void StopWaiting(ulong id, int slot)
    {
        ref WindowOperation operation = ref _writes.Window[_requests[slot].WaitsFor];
        ulong next = _requests[slot].NextWaiter;
        if (operation.FirstWaiter == id)
        {
            operation.FirstWaiter = next;
            return;
        }

        ulong before = operation.FirstWaiter;
        while (_requests.TryFind(before, out int other))
        {
            if (_requests[other].NextWaiter == id)
            {
                _requests[other].NextWaiter = next;
                return;
            }

            before = _requests[other].NextWaiter;
        }
    }

    /// <summary>A source has answered, or has gone.</summary>
    /// <param name="id">The request.</param>
    /// <param name="source">The source's place.</param>
    /// <param name="isOver">Nothing is served any more.</param>
    public void OnEnded(ulong id, int source, BlockStatus status, bool isOver, long now)
    {
        if (!_requests.TryFind(id, out int slot) || !_requests[slot].IsReading)
        {
            throw new InvalidOperationException($"read {id:x} ended twice");
        }

        ref HostRequest request = ref _requests[slot];
        request.IsReading = false;
        _reading.Remove(slot);
        _stalled = _stalled.Without(request.Source);
        if (isOver || request.IsOverdue)
        {
            _requests.Answer(slot, isOver ? BlockStatus.Gone : BlockStatus.TimedOut);
            return;
        }

        if (status == BlockStatus.NeedsMemory && !request.Request.Buffer.IsMemory)
        {
            _requests.Answer(slot, status);
            return;
        }

        if (status == BlockStatus.Ok)
        {
            request.ReadBytes += request.AskedBytes;
            request.HasBytes = request.ReadBytes == request.Request.LengthBytes;
            request.Tried = default;
        }
        else if (status == BlockStatus.NeedsMemory)
        {
            request.NeedsMessage = true;
        }
        else if (status != BlockStatus.Gone)
        {
            request.Tried = request.Tried.With(source); // One that is gone may come back.
        }

        Continue(id, now);
    }

    // Reads the local image if it is current, otherwise a replica that has the whole range. No replica is
    // asked twice for the same range, but each may fail on a different block. A local replica that was absent
    // is read by message, which waits until it has caught up. One that does not vote may have been excluded
    // for its disk, so neither reads nor writes wait for it.
    private void Ask(ulong id, int slot)
    {
        if (IsLeft)
        {
            return;
        }

        ref HostRequest request = ref _requests[slot];
        BlockRequest read = PartOf(ref request);
        bool isLocal = _replicas.Votes(Local) && _replicas.Knowing.Has(Local) &&
            !request.Tried.Has(Local) && !(_writes.IsLocalBehind && _writes.LacksRoom(Local)) &&
            _effects.CanReadLocally(read.OffsetBytes, read.LengthBytes);
        int source = isLocal ? Local : SourceFor(read, request.Tried);
        bool isDirect = isLocal && !request.NeedsMessage && !_writes.IsLocalBehind &&
            _effects.CanReadDirectly(read.OffsetBytes, read.Buffer);
        if (source >= 0 && !isDirect && !read.Buffer.IsMemory)
        {
            _requests.Answer(slot, BlockStatus.NeedsMemory); // A replica's reply needs a memory buffer.
        }
        else if (source >= 0)
        {
            request.IsReading = true;
            request.Source = (byte)source;
            _reading.Add(slot, 0, read.OffsetBytes, read.LengthBytes);
            if (isDirect)
            {
                _effects.ReadLocally(id, read.OffsetBytes, read.Buffer);
            }
            else
            {
                if (source != Local)
                {
                    _writes.Batching.EndRun();
                }

                _effects.ReadFromPeer(
                    source, id, read.OffsetBytes, read.Buffer, NeededFor(read, source));
            }
        }
        else if (request.Tried.IsEmpty)
        {
            _waiting.Enqueue(id); // No source is available; retry at the next grant.
        }
        else if (read.Buffer.IsScattered)
        {
            _requests.Answer(slot, BlockStatus.NeedsMemory); // It cannot be read in pieces.
        }
        else if (!request.IsInPieces && request.Request.LengthBytes > PieceBytes)
        {
            request.IsInPieces = true;
            request.Tried = default;
            Ask(id, slot);
        }
        else
        {
            _requests.Answer(slot, BlockStatus.IoError);
        }
    }

    // The replicas that have reads.
    private ReplicaMask Asked()
    {
        ReplicaMask asked = default;
        for (int slot = 0; slot < _requests.UsedCount; slot++)
        {
            if (_requests.IdAt(slot) != 0 && _requests[slot].IsReading)
            {
                asked = asked.With(_requests[slot].Source);
            }
        }

        return asked;
    }

    // A replica that lags or has a backlog is already busy, one with a full disk may not catch up, and one
    // whose grant has run out may hang. They are asked only if no other is left.
    private int SourceFor(in BlockRequest read, ReplicaMask tried)
    {
        ReplicaMask full = _writes.OutOfRoom;
        ReplicaMask busy = _lapsed | _writes.Flow.Backlogged;
        int source = _replicas.Counting.FirstOutside(tried | full | busy, Local);
        source = source >= 0 ? source : _replicas.Counting.FirstOutside(tried | full, Local);
        source = source >= 0 || full.IsEmpty ? source : WhoHasAll(read).FirstOutside(tried, Local);
        return source >= 0
            ? source : _replicas.WholeIn(read.OffsetBytes, read.LengthBytes).FirstOutside(tried, Local);
    }

    /// <summary>The replicas that have applied all acknowledged operations in a read's range.</summary>
    private ReplicaMask WhoHasAll(in BlockRequest read)
    {
        ReplicaMask whole = _replicas.Counting;
        for (ulong sequence = _writes.Window.Base; sequence < _writes.Window.Next; sequence++)
        {
            ref WindowOperation operation = ref _writes.Window[sequence];
            bool isOnRange = operation.OffsetBytes < read.OffsetBytes + read.LengthBytes &&
                read.OffsetBytes < operation.OffsetBytes + operation.LengthBytes;
            whole = isOnRange && operation.IsAcknowledged ? whole & operation.AnsweredBy : whole;
        }

        return whole;
    }

    /// <summary>
    /// The sequence that a replica must have applied before it answers a read. One with a full disk may never
    /// catch up, but can be read if it has applied everything in the range.
    /// </summary>
    private ulong NeededFor(in BlockRequest read, int source) =>
        _writes.LacksRoom(source) && WhoHasAll(read).Has(source) ? 0 : _writes.Acknowledged;

    // The range to request next: the whole read, or the rest of a block.
    private static BlockRequest PartOf(ref HostRequest request)
    {
        BlockRequest read = request.Request;
        request.AskedBytes = (int)read.LengthBytes;
        if (!request.IsInPieces)
        {
            return read;
        }

        long offset = read.OffsetBytes + request.ReadBytes;
        long left = read.LengthBytes - request.ReadBytes;
        request.AskedBytes = (int)Math.Min(left, PieceBytes - offset % PieceBytes);
        return read with
        {
            OffsetBytes = offset,
            LengthBytes = request.AskedBytes,
            Buffer = read.Buffer.Slice(request.ReadBytes, request.AskedBytes),
        };
    }
}
