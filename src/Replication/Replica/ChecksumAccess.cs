using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Replica;

/// <summary>
/// An image with a checksum for every block. Operations on the same block run one after the other. A write
/// updates checksums once the image has the data. A read verifies whole blocks, and ends with −EILSEQ if one
/// is corrupt. A sync makes image and checksums durable, so that D covers both; intents cover unsynced
/// changes (<see cref="ChecksumPages"/>). Allocates nothing per operation once the peak number in flight has
/// been reached.
/// </summary>
internal sealed partial class ChecksumAccess : ImageAccess
{
    private const int Block = BlockChecksum.BlockBytes;
    private const int Edges = 2;
    private const int SlotShift = 40;
    private const ulong NameMask = ~(0xfffful << SlotShift);

    private readonly IReplicaEffects _effects;
    private readonly MetadataState _state;
    private readonly ChecksumPages _pages;
    private readonly IoBuffer _scratch;
    private readonly IoBuffer _lost;
    private readonly Queue<int> _losing = new();
    private readonly RangeOrder _order;
    private readonly ChecksumOperation[] _operations;
    private readonly Stack<int> _free;
    private readonly Queue<ChecksumOperation> _waiting = new();
    private bool _isLosing;
    private ulong _arrivals;
    private int _ending = -1;
    private ulong _syncIo;
    private int _syncParts;

    /// <summary>Starts with nothing in flight.</summary>
    /// <param name="state">The durable state when the replica was opened.</param>
    /// <param name="blockBytes">The volume's logical block.</param>
    /// <param name="memory">
    /// Scratch memory of <see cref="ScratchBytes"/>, followed by memory for checksum pages.
    /// </param>
    /// <param name="operations">Maximum of concurrent image operations; others wait.</param>
    /// <param name="isSynced">Whether a region had not changed since the last sync at that time.</param>
    public ChecksumAccess(
        IReplicaEffects effects, MetadataState state, int blockBytes, in IoBuffer memory, int operations,
        Predicate<int> isSynced)
    {
        _effects = effects;
        _state = state;
        int scratch = ScratchBytes(blockBytes, operations);
        _lost = memory.Slice(0, Block);
        _scratch = memory.Slice(Block, scratch - Block);
        IoBuffer pages = memory.Slice(scratch, memory.LengthBytes - scratch);
        _pages = new ChecksumPages(effects, pages, state, operations, isSynced)
        {
            OnLoaded = OnPage,
            OnFlushed = OnPagesFlushed,
        };
        _operations = new ChecksumOperation[operations];
        _order = new RangeOrder(operations) { OnTurn = Start };
        _free = new Stack<int>(operations);
        for (int slot = operations - 1; slot >= 0; slot--)
        {
            _free.Push(slot);
        }
    }

    public override bool HasChecksums => true;

    public override bool HasFailed => _pages.HasFailed;

    /// <summary>
    /// Scratch memory for one lost block, and for reading partly touched blocks. The latter needs none if the
    /// volume's block size equals the checksum block size.
    /// </summary>
    /// <param name="blockBytes">The volume's logical block.</param>
    /// <param name="operations">Operations at once.</param>
    public static int ScratchBytes(int blockBytes, int operations) =>
        Block + (blockBytes < Block ? operations * Edges * Block : 0);

    /// <summary>For observers: a block's current checksum; null if the one on disk applies.</summary>
    public uint? Peek(long block)
    {
        if (_pages.TryGet(ChecksumPages.PageOf(block), out Span<uint> checksums))
        {
            return checksums[(int)(block % checksums.Length)];
        }

        return _pages.IsInDoubt(block) ? BlockChecksum.Unknown : null;
    }

    public override void Write(ulong io, long offsetBytes, in IoBuffer bytes) => Add(new ChecksumOperation
    {
        Verb = ChecksumVerb.Write, Io = io, Offset = offsetBytes, Length = bytes.LengthBytes, Bytes = bytes,
    });

    public override void Zero(ulong io, long offsetBytes, long lengthBytes, bool keepsSpace) =>
        Add(new ChecksumOperation
        {
            Verb = ChecksumVerb.Zero, Io = io, Offset = offsetBytes, Length = lengthBytes,
            KeepsSpace = keepsSpace,
        });

    public override void Read(ulong io, long offsetBytes, in IoBuffer buffer) => Add(new ChecksumOperation
    {
        Verb = ChecksumVerb.Read, Io = io, Offset = offsetBytes, Length = buffer.LengthBytes, Bytes = buffer,
    });

    public override void Expect(ulong io, long offsetBytes, uint checksum) => Add(new ChecksumOperation
    {
        Verb = ChecksumVerb.Expect, Io = io, Offset = offsetBytes, Length = 1, Expected = checksum,
    });

    public override void Sync(ulong io)
    {
        const int Parts = 2;
        _syncIo = io;
        _syncParts = Parts;
        _effects.SyncImage(io);
        _pages.Flush();
    }

    public override void ExpectWhole() => _pages.DoubtMissing();

    public override void TrustChecksums(int firstRegion, int count) => _pages.Trust(firstRegion, count);

    public override bool IsBad(long offsetBytes, out uint kept)
    {
        kept = BlockChecksum.Unknown;
        return _operations[_ending].Bad is { } bad && bad.TryGetValue(offsetBytes / Block, out kept);
    }

    public override void Complete(ulong io, int result)
    {
        int slot = (int)(io >> SlotShift & 0xffff) - 1;
        switch (ReplicaContext.KindOf(io))
        {
            case ReplicaIo.ChecksumRead:
                _pages.OnRead((int)ReplicaContext.ValueOf(io), result);
                break;
            case ReplicaIo.ChecksumWrite:
                _pages.OnWritten((int)ReplicaContext.ValueOf(io), result);
                break;
            case ReplicaIo.Sync or ReplicaIo.Start or ReplicaIo.ChecksumSync:
                OnSyncPart(result);
                break;
            case ReplicaIo.Edge:
                OnPart(slot, ResultOf(result, ReplicaContext.ValueOf(io & NameMask) == 0
                    ? _operations[slot].FirstEdgeBytes : _operations[slot].LastEdgeBytes));
                break;
            default:
                OnPart(slot, ResultOf(result, _operations[slot].MainBytes));
                break;
        }
    }

    private static int ResultOf(int result, int wanted)
    {
        if (result < 0)
        {
            return result;
        }

        return result == wanted ? 0 : -Errno.EIO;
    }

    private void Add(in ChecksumOperation operation)
    {
        if (!_free.TryPop(out int slot))
        {
            _waiting.Enqueue(operation);
            return;
        }

        _operations[slot] = operation;
        ref ChecksumOperation added = ref _operations[slot];
        added.Place = ++_arrivals;
        _order.Add(slot, added.Place, added.FirstBlock * Block, (added.EndBlock - added.FirstBlock) * Block);
        Start(slot);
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
        operation.SizeBytes = _state.SizeBytes;
        if (operation.Verb == ChecksumVerb.Expect)
        {
            _losing.Enqueue(slot);
            LoseNext();
            return;
        }

        operation.Parts = 1; // Held until all parts are issued.
        if (operation.Verb == ChecksumVerb.Read)
        {
            ReadEdges(slot);
            IssueRead(slot);
        }
        else
        {
            ReadEdges(slot);
            operation.IsBefore = operation.Parts > 1;
            if (!operation.IsBefore)
            {
                IssueChange(slot);
            }
        }

        OnPart(slot, 0);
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

        _effects.WriteImage(NameOf(slot, operation.Io), offset, lost);
    }

    // Reads partly touched blocks: the whole block for a read, the bytes to be replaced for a write.
    private void ReadEdges(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        for (int edge = 0; edge < Edges; edge++)
        {
            if (!operation.TryEdge(edge, out long start, out int length))
            {
                continue;
            }

            long block = start - start % Block;
            if (operation.Verb == ChecksumVerb.Read)
            {
                start = block;
                length = (int)(Math.Min(block + Block, operation.SizeBytes) - block);
            }

            operation.Parts++;
            operation.FirstEdgeBytes = edge == 0 ? length : operation.FirstEdgeBytes;
            operation.LastEdgeBytes = edge == 0 ? operation.LastEdgeBytes : length;
            _effects.ReadImage(
                NameOf(slot, ReplicaContext.Name(ReplicaIo.Edge, (ulong)edge)), start,
                ScratchOf(slot, edge).Slice((int)(start - block), length));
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
            _effects.ReadImage(
                NameOf(slot, operation.Io), offset,
                operation.Bytes.Slice((int)(offset - operation.Offset), length));
        }
    }

    private void IssueChange(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        operation.Parts++;
        operation.MainBytes = operation.Bytes.LengthBytes; // 0 for zeroing, whose result is 0 too.
        ulong io = NameOf(slot, operation.Io);
        if (operation.Verb == ChecksumVerb.Write)
        {
            _effects.WriteImage(io, operation.Offset, operation.Bytes);
        }
        else
        {
            _effects.ZeroImage(io, operation.Offset, operation.Length, operation.KeepsSpace);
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

        if (operation.IsBefore && operation.Result >= 0)
        {
            operation.IsBefore = false;
            operation.Parts = 1;
            IssueChange(slot);
            _ = --operation.Parts;
        }
        else if (operation.Result < 0 && (operation.IsBefore || operation.Verb == ChecksumVerb.Read))
        {
            End(slot); // The image is unchanged.
        }
        else
        {
            GoOn(slot);
        }
    }

    private void OnPage(int slot, int result)
    {
        if (result < 0)
        {
            EndWithoutPage(slot, result);
        }
        else
        {
            GoOn(slot);
        }
    }

    private void End(int slot)
    {
        ref ChecksumOperation operation = ref _operations[slot];
        int result = operation.Result;
        if (result >= 0)
        {
            result = operation.Bad is not null ? -Errno.EILSEQ : operation.Bytes.LengthBytes;
        }

        int before = _ending;
        _ending = slot;
        OnEnded(operation.Io, result);
        _ending = before;
        _isLosing &= operation.Verb != ChecksumVerb.Expect;
        operation = default;
        _order.Remove(slot);
        _free.Push(slot);
        if (_waiting.TryDequeue(out ChecksumOperation next))
        {
            Add(next);
        }

        LoseNext();
    }

    private void OnPagesFlushed(int result)
    {
        if (result < 0)
        {
            OnSyncPart(result);
        }
        else
        {
            _effects.SyncChecksums(ReplicaContext.Name(ReplicaIo.ChecksumSync));
        }
    }

    // The sync fails with its first failed part, because reads cannot be trusted from then on.
    private void OnSyncPart(int result)
    {
        if (_syncParts == 0)
        {
            return;
        }

        _syncParts = result < 0 ? 0 : _syncParts - 1;
        if (_syncParts == 0)
        {
            OnEnded(_syncIo, Math.Min(result, 0));
        }
    }

    private static ulong NameOf(int slot, ulong io) => io & NameMask | (ulong)(slot + 1) << SlotShift;

    private IoBuffer ScratchOf(int slot, int edge) => _scratch.Slice((slot * Edges + edge) * Block, Block);
}
