using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.Pacing;

/// <summary>What a pacer needs of its volume.</summary>
internal interface IPacedVolume
{
    /// <summary>The clock, in nanoseconds.</summary>
    long Now { get; }

    /// <summary>Starts a request; the completion may come before this returns.</summary>
    void Start(in BlockRequest request, IBlockCompletion completion);

    /// <summary>Asks for one call of <see cref="WritePacer.Pump"/>, in place of earlier ones.</summary>
    /// <param name="at">When; the highest value for never.</param>
    void SetAlarm(long at);
}

/// <summary>
/// Keeps bulk writes from delaying requests that somebody waits for, in this volume or another. Once a write
/// has its sequence, everything later queues behind it in connections and disks; so bulk writes wait here
/// instead, and go in pieces, but only while they do delay something. Changes of the same bytes keep their
/// order of arrival. Without threads; no allocation per request.
/// </summary>
internal sealed class WritePacer : IBlockCompletion
{
    private const int LongestCommitBytes = 256 << 10;
    private const int LengthShift = 32;

    private readonly IPacedVolume _volume;
    private readonly Contention _contention;
    private readonly BulkWindow _window;
    private readonly CommitPattern _commits = new();
    private readonly SlotTable<Entry> _requests;
    private readonly Queue<int> _held;
    private UsualLatency _write;
    private UsualLatency _durableWrite;
    private UsualLatency _flush;
    private long _arrivals;
    private int _writes;
    private bool _isPumping;
    private bool _hasAlarm;
    private bool _isOff;

    /// <summary>Starts with nothing in flight.</summary>
    /// <param name="volume">The volume; it takes <see cref="BulkWindow.MaxPieces"/> more requests.</param>
    /// <param name="maxRequests">The most requests at once.</param>
    public WritePacer(IPacedVolume volume, Contention contention, int maxRequests)
    {
        _volume = volume;
        _contention = contention;
        _window = new BulkWindow(contention);
        _requests = new SlotTable<Entry>(maxRequests, "paced requests");
        _held = new Queue<int>(maxRequests);
    }

    private enum Kind : byte
    {
        /// <summary>Neither held back nor watched.</summary>
        Other,
        Bulk,
        /// <summary>A short write; watched if it stays the only one in flight.</summary>
        Lone,
        /// <summary>The write or the flush of a commit; watched.</summary>
        Commit,
    }

    /// <summary>The writes that wait here, whole or in part.</summary>
    public int HeldCount => _held.Count;

    /// <summary>Takes a request of the host.</summary>
    /// <param name="request">The request; the payload of a write is a block of a pool.</param>
    /// <param name="completion">Called once.</param>
    public void Submit(in BlockRequest request, IBlockCompletion completion)
    {
        if (request.Operation == BlockOperation.Write)
        {
            SubmitWrite(request, completion);
        }
        else if (request.Operation == BlockOperation.Flush && _commits.OnFlush())
        {
            _volume.Start(request with { Token = (ulong)Add(request, completion, Kind.Commit) }, this);
        }
        else
        {
            if (request.Operation is BlockOperation.Discard or BlockOperation.WriteZeroes)
            {
                StartHeldBefore(request);
            }

            _volume.Start(request, completion);
        }
    }

    /// <inheritdoc cref="BulkWindow.OnCongested"/>
    public void OnCongested(long pauseNs, long now) => _window.OnCongested(pauseNs, now);

    /// <summary>Starts all held writes, and holds none from now on: the volume is about to stop.</summary>
    public void TurnOff()
    {
        _isOff = true;
        Pump();
    }

    /// <summary>Starts the held writes that may begin now.</summary>
    public void Pump()
    {
        if (_isPumping)
        {
            return; // A completion within a start; the loop below continues.
        }

        _isPumping = true;
        long at = long.MaxValue;
        while (at == long.MaxValue && _held.TryPeek(out int slot))
        {
            ref Entry entry = ref _requests[slot];
            long now = _volume.Now;
            long next = _isOff ? now : _window.NextAt(entry.Request.LengthBytes - entry.StartedBytes, now);
            if (next > now)
            {
                at = next;
            }
            else
            {
                StartPiece(slot, isWhole: _isOff || !_window.IsLimited);
            }
        }

        if (_hasAlarm || at != long.MaxValue)
        {
            _hasAlarm = at != long.MaxValue;
            _volume.SetAlarm(at);
        }

        _isPumping = false;
    }

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status)
    {
        int slot = (int)(uint)token, length = (int)(token >> LengthShift);
        ref Entry entry = ref _requests[slot];
        entry.Status = entry.Status == BlockStatus.Ok ? status : entry.Status;
        entry.EndedBytes += length;
        if (entry.Kind == Kind.Bulk)
        {
            _window.End(length, _volume.Now);
        }
        else if (entry.Kind == Kind.Commit || entry.Kind == Kind.Lone && entry.Arrival == _arrivals)
        {
            Watch(entry);
        }

        if (entry.EndedBytes == entry.Request.LengthBytes)
        {
            Finish(slot);
        }

        Pump();
    }

    private void SubmitWrite(in BlockRequest write, IBlockCompletion completion)
    {
        bool isCommit = _commits.OnWrite(write, isAlone: _writes == 0) &&
            write.LengthBytes <= LongestCommitBytes;
        Kind kind = KindOf(write, isCommit);
        _writes++;
        _arrivals++;
        int slot = Add(write, completion, kind);
        if (kind == Kind.Bulk)
        {
            _held.Enqueue(slot);
            Pump();
            return;
        }

        StartHeldBefore(write);
        BlockRequestFlags flags = isCommit ? write.Flags | BlockRequestFlags.FlushFollows : write.Flags;
        _volume.Start(write with { Flags = flags, Token = TokenOf(slot, write.LengthBytes) }, this);
    }

    private Kind KindOf(in BlockRequest write, bool isCommit)
    {
        if (isCommit)
        {
            return Kind.Commit;
        }

        if (Contention.IsBulk(write.LengthBytes, others: IsDurable(write) ? 0 : _writes))
        {
            return Kind.Bulk;
        }

        return _writes == 0 ? Kind.Lone : Kind.Other;
    }

    private int Add(in BlockRequest request, IBlockCompletion completion, Kind kind)
    {
        ref Entry entry = ref _requests.Rent(out int slot);
        (entry.Request, entry.Completion, entry.Kind, entry.Arrival) = (request, completion, kind, _arrivals);
        if (kind is Kind.Lone or Kind.Commit)
        {
            (entry.BeganAt, entry.Mark) = (_volume.Now, _contention.Mark);
        }

        return slot;
    }

    // A held write may be of a client that is gone, or have timed out. It must not undo what comes later.
    private void StartHeldBefore(in BlockRequest change)
    {
        bool overlaps = false;
        foreach (int held in _held)
        {
            ref BlockRequest write = ref _requests[held].Request;
            overlaps |= write.OffsetBytes < change.OffsetBytes + change.LengthBytes &&
                change.OffsetBytes < write.OffsetBytes + write.LengthBytes;
        }

        while (overlaps && _held.TryPeek(out int slot))
        {
            StartPiece(slot, isWhole: true);
        }
    }

    private void StartPiece(int slot, bool isWhole)
    {
        ref Entry entry = ref _requests[slot];
        BlockRequest whole = entry.Request;
        int start = entry.StartedBytes, length = (int)whole.LengthBytes - start;
        length = isWhole ? length : Math.Min(length, BulkWindow.PieceBytes);
        entry.StartedBytes += length;
        if (entry.StartedBytes == whole.LengthBytes)
        {
            _ = _held.Dequeue();
        }

        _window.Begin(length);
        _volume.Start(
            whole with
            {
                OffsetBytes = whole.OffsetBytes + start,
                LengthBytes = length,
                Buffer = PayloadPool.PartOf(whole.Buffer, start, length),
                Token = TokenOf(slot, length),
            },
            this);
    }

    private void Watch(in Entry entry)
    {
        long now = _volume.Now;
        bool isFlush = entry.Request.Operation == BlockOperation.Flush;
        ref UsualLatency usual = ref isFlush ? ref _flush
            : ref IsDurable(entry.Request) ? ref _durableWrite : ref _write;
        bool hadBulk = _contention.HadBulkSince(entry.Mark);
        bool hadTransfer = _contention.Network?.HadTransferSince(entry.BeganAt) == true;
        long lost = usual.Add(now - entry.BeganAt, hadBulk || hadTransfer);
        if (lost > 0 && hadBulk)
        {
            _contention.OnDelayed(lost, now);
        }

        if (lost > 0 && hadTransfer)
        {
            _contention.Network!.OnDelayed(lost, now);
        }
    }

    private void Finish(int slot)
    {
        Entry entry = _requests[slot];
        _requests.Return(slot);
        _writes -= entry.Request.Operation == BlockOperation.Write ? 1 : 0;
        entry.Completion.OnBlockCompleted(entry.Request.Token, entry.Status);
    }

    private static bool IsDurable(in BlockRequest write) =>
        (write.Flags & BlockRequestFlags.ForceUnitAccess) != BlockRequestFlags.None;

    private static ulong TokenOf(int slot, long length) => (ulong)length << LengthShift | (uint)slot;

    private struct Entry
    {
        public BlockRequest Request;
        public IBlockCompletion Completion;
        public Kind Kind;
        public BlockStatus Status;
        public int StartedBytes, EndedBytes;
        public long Arrival, BeganAt, Mark;
    }
}
