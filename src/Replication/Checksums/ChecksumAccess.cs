using Ublk.Replication.Replica;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Checksums;

/// <summary>
/// Runs the operations on a replica's image, with the steps that their checksums need. Operations on the same
/// block run one after the other. A change updates checksums once the image has the data. A read verifies
/// whole blocks, and ends with −EILSEQ if one is corrupt. Each ends once with <see cref="OnEnded"/>, never
/// within the call that began it. Allocates nothing per operation.
/// </summary>
internal sealed class ChecksumAccess
{
    private const int Block = BlockChecksum.BlockBytes;
    private const int Edges = 2;
    private const int SlotShift = 40;
    private const ulong NameMask = ~(0xfffful << SlotShift);

    private readonly ReplicaContext _context;
    private readonly ReplicaChecksums _checksums;
    private readonly ChecksumCache _cache;
    private readonly LiveChecksums _live;
    private readonly BlockChecks _checks;
    private readonly IoBuffer _lost;
    private readonly IoBuffer _scratch;
    private readonly RangeOrder _order;
    private readonly Queue<int> _losing = new();
    private readonly Stack<int> _free = new();
    private readonly Queue<ChecksumOperation> _waiting = new();
    private readonly Queue<int> _refused = new();
    private ChecksumOperation[] _operations = []; // Empty at rest: a node may have thousands of replicas.
    private ulong _arrivals;
    private int _ending = -1;
    private int _forgetting;
    private bool _isLosing;
    private bool _isStarting;

    /// <param name="scratch">Memory of <see cref="ScratchBytes"/>.</param>
    public ChecksumAccess(
        ReplicaContext context, ReplicaChecksums checksums, LiveChecksums live, IoBuffer scratch)
    {
        (_context, _checksums, _cache, _live) = (context, checksums, checksums.Cache, live);
        _checks = new BlockChecks(context, checksums);
        _lost = scratch.Slice(0, Block);
        _scratch = scratch.Slice(Block, scratch.LengthBytes - Block);
        _order = new RangeOrder(context.Options.MaxImageOperations) { OnTurn = Start };
        _cache.OnReady = OnPage;
    }

    /// <summary>Completion callback, with the operation's ID and result: bytes, 0, or −errno.</summary>
    public required Action<ulong, int> OnEnded { get; init; }

    public bool IsIdle => _free.Count == _operations.Length;

    /// <summary>Whether checksums that a killed process has left wrong are still there.</summary>
    public bool IsForgetting => _forgetting > 0;

    /// <summary>Memory for one lost block, and for the blocks that operations touch in part.</summary>
    public static int ScratchBytes(ReplicaOptions options) =>
        Block + (options.BlockBytes < Block ? options.MaxImageOperations * Edges * Block : 0);

    /// <summary>Takes an operation; it has no stage or progress yet.</summary>
    public void Add(in ChecksumOperation operation)
    {
        Allocate();
        if (_free.TryPop(out int slot))
        {
            Enter(slot, operation);
            Start(slot);
        }
        else
        {
            _waiting.Enqueue(operation);
        }
    }

    /// <summary>
    /// Makes the checksums unknown of the changes that a killed process had in flight. Each keeps its slot,
    /// so that it stays recorded until that is done.
    /// </summary>
    public void ForgetInterrupted()
    {
        Allocate();
        _free.Clear();
        List<int> taken = [];
        for (int slot = _operations.Length - 1; slot >= 0; slot--)
        {
            (long first, long blocks, bool isZeroing) = _live.ChangeIn(slot);
            if (blocks == 0)
            {
                _free.Push(slot);
                continue;
            }

            taken.Add(slot);
            Enter(slot, new ChecksumOperation
            {
                Verb = isZeroing ? ChecksumVerb.ForgetData : ChecksumVerb.Forget, Offset = first * Block,
                Length = blocks * Block,
            });
        }

        _forgetting = taken.Count;
        taken.ForEach(Start);
    }

    /// <summary>Whether a block is corrupt, for the read that is ending with −EILSEQ in this call.</summary>
    /// <param name="kept">The checksum of what was written.</param>
    public bool IsBad(long offsetBytes, out uint kept)
    {
        kept = BlockChecksum.Unknown;
        return _operations[_ending].Bad is { } bad && bad.TryGetValue(offsetBytes / Block, out kept);
    }

    /// <summary>Handles the completion of an I/O on the image.</summary>
    /// <param name="result">Bytes, 0, or −errno.</param>
    public void Complete(ulong io, int result)
    {
        int slot = (int)(io >> SlotShift & 0xffff) - 1;
        ref ChecksumOperation operation = ref _operations[slot];
        int wanted = operation.MainBytes;
        if (ReplicaContext.KindOf(io) == ReplicaIo.Edge)
        {
            bool isFirst = ReplicaContext.ValueOf(io & NameMask) == 0;
            wanted = isFirst ? operation.FirstEdgeBytes : operation.LastEdgeBytes;
        }

        OnPart(slot, result >= 0 && result != wanted ? -Errno.EIO : Math.Min(result, 0));
    }

    /// <summary>Ends the operations that have failed before any I/O of theirs.</summary>
    public void EndRefused()
    {
        while (_refused.TryDequeue(out int slot))
        {
            End(slot);
        }
    }

    /// <summary>Frees its tables; it must be idle.</summary>
    public void Trim()
    {
        _operations = [];
        _free.Clear();
        _free.TrimExcess();
        _waiting.TrimExcess();
        _order.Trim();
    }

    private static ulong NameOf(int slot, ulong io) => io & NameMask | (ulong)(slot + 1) << SlotShift;

    private void Allocate()
    {
        if (_operations.Length == 0)
        {
            _operations = new ChecksumOperation[_context.Options.MaxImageOperations];
            for (int slot = _operations.Length - 1; slot >= 0; slot--)
            {
                _free.Push(slot);
            }
        }
    }

    private void Enter(int slot, in ChecksumOperation operation)
    {
        _operations[slot] = operation;
        ref ChecksumOperation added = ref _operations[slot];
        added.Place = ++_arrivals;
        _order.Add(slot, added.Place, added.FirstBlock * Block, (added.EndBlock - added.FirstBlock) * Block);
    }

    // Starts the operation, unless an earlier one touches its blocks.
    private void Start(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        long blocks = operation.EndBlock - operation.FirstBlock;
        if (_order.TryWait(slot, operation.Place, operation.FirstBlock * Block, blocks * Block))
        {
            return;
        }

        operation.At = operation.FirstBlock;
        operation.SizeBytes = _context.State.SizeBytes;
        operation.IsChecked = _checksums.IsKept;
        (bool wasStarting, _isStarting) = (_isStarting, true);
        if (operation.IsChecked && !operation.IsRead)
        {
            Reserve(slot);
        }
        else
        {
            _checksums.Prefetch(operation.Offset, operation.Length);
            Issue(slot);
        }

        _isStarting = wasStarting;
    }

    // Zeroing changes only pages that have their space. It loads one, so that the cache has its memory.
    private void Reserve(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        long end = operation.IsZeroing ? operation.FirstBlock + 1 : operation.EndBlock;
        for (; operation.At < end; operation.At = EndOfPage(operation.At))
        {
            if (FrameFor(slot, needsSpace: !operation.IsZeroing) == ChecksumCache.None)
            {
                return;
            }
        }

        operation.At = operation.FirstBlock;
        if (operation.IsChange)
        {
            _checksums.BeforeChange(operation.FirstBlock, operation.EndBlock);
            _live.BeginChange(
                slot, operation.FirstBlock, operation.EndBlock - operation.FirstBlock, operation.IsZeroing);
        }

        if (operation.UsesImage)
        {
            Issue(slot);
        }
        else
        {
            Check(slot);
        }
    }

    private static long EndOfPage(long block) =>
        (ChecksumCache.PageOf(block) + 1L) * ChecksumCache.BlocksPerPage;

    // The frame with the operation's next block. Without one, the operation goes on in OnPage.
    private int FrameFor(int slot, bool needsSpace)
    {
        int page = ChecksumCache.PageOf(_operations[slot].At), frame = _cache.Find(page);
        if (frame == ChecksumCache.None)
        {
            if (_cache.Load(page, slot) is < 0 and int error)
            {
                OnPage(slot, error);
            }
        }
        else if (needsSpace && !_cache.HasSpace(frame))
        {
            _cache.Allocate(frame, slot);
            return ChecksumCache.None;
        }

        return frame;
    }

    private void OnPage(int slot, int result)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        if (result is -Errno.ENOSPC or -Errno.EDQUOT && operation.Verb == ChecksumVerb.Compare)
        {
            operation.Verb = ChecksumVerb.Read; // Its checksums stay in doubt.
            Check(slot);
        }
        else if (result < 0)
        {
            operation.Result = result;
            bool hasChanged = operation.Stage == ChecksumStage.Checking || !operation.UsesImage;
            if (operation.IsChange && hasChanged)
            {
                _checksums.Doubt(operation.FirstBlock, operation.EndBlock);
            }

            EndOrRefuse(slot);
        }
        else if (operation.Stage == ChecksumStage.Reserving)
        {
            Reserve(slot);
        }
        else
        {
            Check(slot);
        }
    }

    private void Issue(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        operation.Stage = ChecksumStage.Image;
        if (operation.Verb == ChecksumVerb.Expect)
        {
            _losing.Enqueue(slot);
            LoseNext();
            return;
        }

        ReadEdges(slot);
        if (operation.IsRead)
        {
            IssueRead(slot);
        }
        else if (operation.Parts > 0)
        {
            operation.Stage = ChecksumStage.ReadingOld;
        }
        else
        {
            IssueChange(slot);
        }
    }

    // Writes lost-block markers one at a time, as they are rare.
    private void LoseNext()
    {
        if (_isLosing || !_losing.TryDequeue(out int slot))
        {
            return;
        }

        _isLosing = true;
        ref ChecksumOperation operation = ref _operations[slot];
        long offset = operation.FirstBlock * Block;
        operation.MainBytes = (int)Math.Min(Block, operation.SizeBytes - offset);
        operation.Parts = 1;
        IoBuffer lost = _lost.Slice(0, operation.MainBytes);
        LostBlock.Fill(lost.Span, offset, operation.Expected);
        _context.Effects.WriteImage(NameOf(slot, operation.Io), offset, lost);
    }

    // Reads partly touched blocks: the whole block for a read, the bytes to be replaced for a write.
    private void ReadEdges(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        for (int edge = 0; edge < Edges && !_scratch.Span.IsEmpty; edge++)
        {
            if (!operation.TryEdge(edge, out long start, out int length))
            {
                continue;
            }

            long block = start - start % Block;
            if (operation.IsRead)
            {
                start = block;
                length = (int)(Math.Min(block + Block, operation.SizeBytes) - block);
            }

            operation.Parts++;
            operation.FirstEdgeBytes = edge == 0 ? length : operation.FirstEdgeBytes;
            operation.LastEdgeBytes = edge == 0 ? operation.LastEdgeBytes : length;
            _context.Effects.ReadImage(
                NameOf(slot, ReplicaContext.Name(ReplicaIo.Edge, (ulong)edge)), start,
                _scratch.Slice((slot * Edges + edge) * Block + (int)(start - block), length));
        }
    }

    private void IssueRead(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        (long offset, int length) = operation.Middle();
        if (length > 0)
        {
            operation.Parts++;
            operation.MainBytes = length;
            _context.Effects.ReadImage(
                NameOf(slot, operation.Io), offset,
                operation.Bytes.Slice((int)(offset - operation.Offset), length));
        }
    }

    private void IssueChange(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        (operation.Stage, operation.Parts) = (ChecksumStage.Image, 1);
        operation.MainBytes = operation.Bytes.LengthBytes; // 0 for zeroing, whose result is 0 too.
        ulong io = NameOf(slot, operation.Io);
        if (operation.Verb == ChecksumVerb.Write)
        {
            _context.Effects.WriteImage(io, operation.Offset, operation.Bytes);
        }
        else
        {
            _context.Effects.ZeroImage(io, operation.Offset, operation.Length, operation.KeepsSpace);
        }
    }

    private void OnPart(int slot, int result)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        operation.Result = operation.Result < 0 ? operation.Result : result;
        if (--operation.Parts > 0)
        {
            return;
        }

        if (operation.Verb == ChecksumVerb.Expect)
        {
            _isLosing = false;
            LoseNext();
        }

        bool isUnchanged = operation.IsRead || operation.Stage == ChecksumStage.ReadingOld;
        if (!operation.IsChecked || (operation.Result < 0 && isUnchanged))
        {
            End(slot);
        }
        else if (operation.Stage == ChecksumStage.ReadingOld)
        {
            IssueChange(slot);
        }
        else
        {
            Check(slot);
        }
    }

    // Works page by page, loading each as needed.
    private void Check(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        operation.Stage = ChecksumStage.Checking;
        Span<byte> edges =
            _scratch.Span.IsEmpty ? [] : _scratch.Span.Slice(slot * Edges * Block, Edges * Block);
        bool needsSpace = false;
        while (operation.At < operation.EndBlock)
        {
            int frame = FrameFor(slot, needsSpace);
            if (frame == ChecksumCache.None)
            {
                return;
            }

            long end = Math.Min(operation.EndBlock, EndOfPage(operation.At));
            needsSpace = !_checks.TryRun(ref operation, frame, end, edges);
        }

        EndOrRefuse(slot);
    }

    private void EndOrRefuse(int slot)
    {
        if (_isStarting && _operations[slot].UsesImage)
        {
            _refused.Enqueue(slot);
        }
        else
        {
            End(slot);
        }
    }

    private void End(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        if (operation is { IsChecked: true, IsChange: true } && !_cache.IsEmpty)
        {
            _live.EndChange(slot);
        }

        _forgetting -= operation.Verb is ChecksumVerb.Forget or ChecksumVerb.ForgetData ? 1 : 0;
        if (operation.UsesImage)
        {
            int result = operation.Bad is not null ? -Errno.EILSEQ : operation.Bytes.LengthBytes;
            (int before, _ending) = (_ending, slot);
            OnEnded(operation.Io, operation.Result < 0 ? operation.Result : result);
            _ending = before;
        }

        operation = default;
        _order.Remove(slot);
        _free.Push(slot);
        if (_waiting.TryDequeue(out ChecksumOperation next))
        {
            Add(next);
        }
    }
}
