using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Changes a part of a filesystem's block by reading the block and writing all of it. Once a file shares
/// blocks, XFS would send such a write through the page cache (docs/internals/loops.md). Operations that
/// begin or end within the same block take turns; any other that touches it overlaps them, so the replica
/// orders it. Allocates nothing per operation. Used on the loop's thread.
/// </summary>
/// <param name="sizeBytes">The volume's size, which may end within a block.</param>
/// <param name="hasShared">True from before the file's first reflink on.</param>
/// <param name="submit">Starts a piece; its result comes back later, by <see cref="OnEnded"/>.</param>
/// <param name="end">Receives the result of a whole operation: 0 or −errno.</param>
internal sealed class PartialBlocks(
    Func<long> sizeBytes, Func<bool> hasShared, Action<ImageOperation> submit,
    Action<ImageOperation, int> end) : IDisposable
{
    public const int BlockBytes = 4096;

    /// <summary>How many more pieces than operations may be in flight.</summary>
    public const int MaxEdges = 2 * MaxRunning;

    // Further operations wait.
    private const int MaxRunning = 32;

    // A piece is named after its operation's slot, and after which of these it is.
    private const int Head = 0, Tail = 1, Middle = 2, Pieces = 3;

    private readonly SlotTable<Running> _running = new(MaxRunning, "operations on parts of blocks");
    private readonly MemoryMapping _blocks = MemoryMapping.Allocate(MaxEdges * BlockBytes);
    private readonly HashSet<long> _held = [];
    private readonly Queue<ImageOperation> _waiting = new();

    /// <summary>Whether an operation begins or ends within a block.</summary>
    public static bool IsPartial(in ImageOperation operation) =>
        (operation.OffsetBytes | operation.LengthBytes) % BlockBytes != 0;

    public void Start(in ImageOperation operation)
    {
        (long first, long last) = EdgesOf(operation);
        if (_running.RentedCount == MaxRunning || _held.Contains(first) || _held.Contains(last))
        {
            _waiting.Enqueue(operation);
            return;
        }

        _ = _held.Add(first);
        _ = _held.Add(last);
        _running.Rent(out int slot).Operation = operation;

        // A read only holds its blocks, because XFS may free the former place of a block that is written.
        if (operation.Action is ImageAction.Read or ImageAction.HostRead ||
            (operation.Action == ImageAction.Write && !hasShared()))
        {
            Submit(slot, Middle, operation);
        }
        else
        {
            Split(slot, operation);
        }
    }

    /// <summary>A piece has ended with 0 or −errno.</summary>
    public void OnEnded(in ImageOperation piece, int result)
    {
        (int slot, int which) = Math.DivRem((int)piece.Name, Pieces);
        ref Running running = ref _running[slot];
        if (result == 0 && which != Middle && piece.Action == ImageAction.Read &&
            TryMerge(running.Operation, piece))
        {
            // A volume's last block may be short. Only a sync then shows whether the write has failed.
            submit(piece with { Action = ImageAction.Write, IsSynced = IsPartial(piece) });
            return;
        }

        // The first reflink may have overtaken this write, and sent it through the page cache.
        if (result == 0 && which == Middle && piece.Action == ImageAction.Write && IsPartial(piece) &&
            hasShared())
        {
            Split(slot, running.Operation);
        }

        running.Result = running.Result < 0 ? running.Result : result;
        if (--running.PieceCount == 0)
        {
            Finish(slot);
        }
    }

    public void Dispose() => _blocks.Dispose();

    private static (long First, long Last) EdgesOf(in ImageOperation operation) => (
        operation.OffsetBytes / BlockBytes * BlockBytes,
        (operation.OffsetBytes + operation.LengthBytes - 1) / BlockBytes * BlockBytes);

    private static ImageOperation PartOf(in ImageOperation operation, long from, long to) => operation with
    {
        OffsetBytes = from,
        LengthBytes = to - from,
        Buffer = operation.Action == ImageAction.Write
            ? operation.Buffer.Slice((int)(from - operation.OffsetBytes), (int)(to - from)) : default,
    };

    // Returns false if the block need not be written: a discard must not fill a hole.
    private static bool TryMerge(in ImageOperation operation, in ImageOperation block)
    {
        long from = Math.Max(operation.OffsetBytes, block.OffsetBytes);
        long to = Math.Min(operation.OffsetBytes + operation.LengthBytes, block.OffsetBytes + BlockBytes);
        Span<byte> part = block.Buffer.Span.Slice((int)(from - block.OffsetBytes), (int)(to - from));
        if (operation.Action == ImageAction.Write)
        {
            PartOf(operation, from, to).Buffer.Span.CopyTo(part);
            return true;
        }

        bool hasData = part.ContainsAnyExcept((byte)0);
        part.Clear();
        return hasData || operation.Action != ImageAction.Punch;
    }

    private void Split(int slot, in ImageOperation operation)
    {
        (long first, long last) = EdgesOf(operation);
        long from = operation.OffsetBytes, to = from + operation.LengthBytes;
        if (from % BlockBytes != 0)
        {
            ReadEdge(slot, Head, first);
            from = first + BlockBytes;
        }

        if (from < to && to % BlockBytes != 0)
        {
            ReadEdge(slot, Tail, last);
            to = last;
        }

        if (from < to)
        {
            Submit(slot, Middle, PartOf(operation, from, to));
        }
    }

    private void ReadEdge(int slot, int edge, long offsetBytes)
    {
        int length = (int)Math.Min(BlockBytes, sizeBytes() - offsetBytes);
        IoBuffer block = _blocks.Slice((2 * slot + edge) * BlockBytes, length);
        Submit(slot, edge, new ImageOperation(ImageAction.Read, 0, offsetBytes, length, block));
    }

    private void Submit(int slot, int which, in ImageOperation piece)
    {
        _running[slot].PieceCount++;
        submit(piece with { Name = (ulong)(slot * Pieces + which), IsPiece = true });
    }

    private void Finish(int slot)
    {
        Running ended = _running[slot];
        _running.Return(slot);
        (long first, long last) = EdgesOf(ended.Operation);
        _ = _held.Remove(first);
        _ = _held.Remove(last);
        for (int left = _waiting.Count; left > 0; left--)
        {
            Start(_waiting.Dequeue());
        }

        end(ended.Operation, ended.Result);
    }

    private struct Running
    {
        public ImageOperation Operation;
        public int PieceCount;
        public int Result;
    }
}
