using Ublk.Uring.Abi;
using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <summary>
/// The completion callback of a <see cref="BlockFile{TCompletion}"/> operation: a struct that is stored in
/// the operation's slot while it is in flight.
/// </summary>
public interface IFileCompletion
{
    /// <summary>The operation ended; on the loop's thread, exactly once.</summary>
    /// <param name="result">0 when all of it was done, otherwise −errno.</param>
    void OnFileCompleted(int result);
}

/// <summary>
/// Raw-image I/O on a loop: a regular file or a device, bypassing the page cache if possible. Reads and
/// writes complete with 0 only if every byte was transferred; a short transfer is continued, or fails with
/// −EIO if it cannot be. No allocation per operation. Owned by the loop's thread once attached.
/// </summary>
/// <typeparam name="TCompletion">The type of the completion callback.</typeparam>
public sealed class BlockFile<TCompletion> : IRingCompletion, IDisposable
    where TCompletion : struct, IFileCompletion
{
    private readonly FileHandle _file;
    private readonly int _alignBytes;
    private readonly SlotTable<Transfer> _transfers = new(capacity: 0, "image operations");
    private readonly int _maxOperations;
    private readonly Loop _loop;
    private readonly RingFile _ringFile;
    private readonly InlineResults? _inline;
    private readonly DiskQueue? _disk;
    private readonly bool _writesNeedJournal;
    private bool _isDisposed;

    /// <summary>Attaches an opened image to a loop.</summary>
    /// <param name="image">The image; owned from now on, but not when this throws.</param>
    /// <param name="loop">The loop; the caller is its thread.</param>
    /// <param name="maxOperations">Operations in flight at once; reserved on the loop.</param>
    /// <param name="isInTable">
    /// Whether to register the file in the loop's table, which saves a look-up per operation. Kernels before
    /// 6.13 release an unregistered file only after all older operations that use the table have completed,
    /// even a read on a hung disk. So pass false if the loop also serves other disks; the loop then goes on
    /// when this one hangs.
    /// </param>
    /// <exception cref="LoopFullException">The loop has no room.</exception>
    public BlockFile(BlockImage image, Loop loop, int maxOperations, bool isInTable = true)
        : this(image.File, image.DirectAlignBytes, loop, maxOperations, isInTable)
    {
        if (image.IsInMemory)
        {
            _inline = new InlineResults(loop, this, maxOperations);
        }
        else if (!isInTable)
        {
            _disk = loop.QueueOf(image.Budget);
            _writesNeedJournal = image.WritesNeedJournal;
        }
    }

    /// <summary>Attaches any open file to a loop; offsets and lengths need no alignment.</summary>
    /// <param name="file">The file; owned from now on, but not when this throws.</param>
    /// <param name="loop">The loop; the caller is its thread.</param>
    /// <param name="maxOperations">Operations in flight at once; reserved on the loop.</param>
    /// <exception cref="LoopFullException">The loop has no room.</exception>
    public BlockFile(FileHandle file, Loop loop, int maxOperations)
        : this(file, alignBytes: 1, loop, maxOperations, isInTable: true)
    {
    }

    private BlockFile(FileHandle file, int alignBytes, Loop loop, int maxOperations, bool isInTable)
    {
        loop.Reserve(maxOperations);
        file.UnlocksAtClose = false; // The lock must outlast every write that the kernel still has.
        _file = file;
        _alignBytes = alignBytes;
        _loop = loop;
        _ringFile = isInTable ? loop.Files.Register(file) : RingFile.Of(file);
        _maxOperations = maxOperations;
    }

    /// <summary>Short transfers that had to be continued.</summary>
    public long ShortTransferCount { get; private set; }

    /// <summary>
    /// Reads into a buffer; completes with 0 or −errno. Every failure with a scatter list is −EINVAL: its
    /// memory may be the cause, so only a read into other memory tells anything about the disk.
    /// </summary>
    /// <param name="buffer">Where the bytes go; all of it is filled.</param>
    public void Read(in IoBuffer buffer, long offsetBytes, in TCompletion completion) =>
        Start(TransferKind.Read, buffer, offsetBytes, completion);

    /// <summary>Writes a buffer; completes with 0 or −errno.</summary>
    /// <param name="buffer">The bytes; unchanged until completion.</param>
    /// <param name="dataSync">Complete only when the bytes are on stable media.</param>
    public void Write(
        in IoBuffer buffer, long offsetBytes, bool dataSync, in TCompletion completion) =>
        Start(dataSync ? TransferKind.WriteSync : TransferKind.Write, buffer, offsetBytes, completion);

    /// <summary>Brings all completed writes to stable media; completes with 0 or −errno.</summary>
    public void DataSync(in TCompletion completion)
    {
        int slot = Rent(completion);
        if (_inline is null)
        {
            Submit(Entries.DataSync(_ringFile), slot);
        }
        else
        {
            _inline.Add((ulong)slot, _file.Sync());
        }
    }

    /// <summary>
    /// Makes a range read as zeros and frees its space. Completes with 0, or −EOPNOTSUPP if the filesystem or
    /// device does not support it.
    /// </summary>
    public void PunchHole(
        long offsetBytes, long lengthBytes, in TCompletion completion) =>
        Allocate(FallocateModes.PunchHole | FallocateModes.KeepSize, offsetBytes, lengthBytes,
            completion);

    /// <summary>
    /// Makes a range read as zeros and keeps its space. Completes with 0, or −EOPNOTSUPP if the filesystem or
    /// device does not support it.
    /// </summary>
    public void ZeroRange(
        long offsetBytes, long lengthBytes, in TCompletion completion) =>
        Allocate(FallocateModes.ZeroRange | FallocateModes.KeepSize, offsetBytes, lengthBytes,
            completion);

    /// <inheritdoc/>
    void IRingCompletion.OnCompletion(ulong token, int result, CompletionFlags flags)
    {
        int slot = (int)token;
        ref Transfer transfer = ref _transfers[slot];
        if (result is -Errno.EINTR or -Errno.EAGAIN && transfer.Kind != TransferKind.None)
        {
            Issue(slot); // A worker was interrupted before it transferred anything.
            return;
        }

        bool movesBytes = transfer.Kind is not (TransferKind.None or TransferKind.Allocate);
        if (movesBytes && transfer.Buffer.IsScattered)
        {
            result = result == transfer.Buffer.LengthBytes ? 0 : -Errno.EINVAL;
        }
        else if (result > 0 && movesBytes)
        {
            int left = transfer.Buffer.LengthBytes - result;
            bool canGoOn = left > 0 && (result & (_alignBytes - 1)) == 0;
            if (canGoOn)
            {
                ShortTransferCount++;
                transfer.Buffer = transfer.Buffer.Slice(result, left);
                transfer.OffsetBytes += result;
                Issue(slot);
                return;
            }

            result = left == 0 ? 0 : -Errno.EIO;
        }
        else if (result == 0 && movesBytes)
        {
            result = -Errno.EIO; // The image ended: shorter than the volume.
        }

        TCompletion completion = transfer.Completion;
        _transfers.Return(slot);
        completion.OnFileCompleted(result);
    }

    /// <summary>Leaves the loop and closes the file; nothing may be in flight.</summary>
    public void Dispose()
    {
        if (_isDisposed)
        {
            return;
        }

        _isDisposed = true;
        _loop.Files.Unregister(_ringFile);
        _loop.Unreserve(_maxOperations);
        _file.Dispose();
    }

    private void Start(
        TransferKind kind, in IoBuffer buffer, long offsetBytes, in TCompletion completion)
    {
        int slot = Rent(completion);
        ref Transfer transfer = ref _transfers[slot];
        transfer.Kind = kind;
        transfer.Buffer = buffer;
        transfer.OffsetBytes = offsetBytes;
        Issue(slot);
    }

    private void Issue(int slot)
    {
        ref Transfer transfer = ref _transfers[slot];
        ref readonly IoBuffer buffer = ref transfer.Buffer;
        if (_inline is not null && transfer.Kind != TransferKind.Allocate &&
            (buffer.IsMemory || buffer.IsScattered))
        {
            _inline.Add((ulong)slot, TransferInline(transfer, buffer));
            return;
        }

        SubmissionEntry entry = transfer.Kind switch
        {
            TransferKind.Read => Entries.Read(_ringFile, transfer.Buffer, transfer.OffsetBytes),
            TransferKind.Allocate =>
                Entries.Allocate(_ringFile, transfer.Mode, transfer.OffsetBytes, transfer.RangeBytes),
            _ => Entries.Write(
                _ringFile, transfer.Buffer, transfer.OffsetBytes, transfer.Kind == TransferKind.WriteSync),
        };
        Submit(entry, slot);
    }

    private void Submit(in SubmissionEntry entry, int slot)
    {
        if (_disk is null)
        {
            _loop.Submit(entry, this, (ulong)slot, isDisk: true);
        }
        else
        {
            ref Transfer transfer = ref _transfers[slot];
            var demand = new DiskDemand(
                transfer.Buffer.LengthBytes,
                _writesNeedJournal && transfer.Kind is TransferKind.Write or TransferKind.WriteSync,
                IsSync: transfer.Kind is not (TransferKind.Read or TransferKind.Write));
            _disk.Submit(entry, demand, this, (ulong)slot);
        }
    }

    private int TransferInline(in Transfer transfer, in IoBuffer buffer)
    {
        if (buffer.IsScattered)
        {
            return _file.ScatterAt(buffer, transfer.OffsetBytes);
        }

        if (transfer.Kind == TransferKind.Read)
        {
            return _file.ReadAt(buffer.Span, transfer.OffsetBytes);
        }

        return _file.WriteAt(buffer.Span, transfer.OffsetBytes);
    }

    private void Allocate(
        FallocateModes mode, long offsetBytes, long lengthBytes, in TCompletion completion)
    {
        int slot = Rent(completion);
        ref Transfer transfer = ref _transfers[slot];
        transfer.Kind = TransferKind.Allocate;
        transfer.Mode = mode;
        transfer.OffsetBytes = offsetBytes;
        transfer.RangeBytes = lengthBytes;
        Issue(slot);
    }

    private int Rent(in TCompletion completion)
    {
        // Not before the first operation: a node may have thousands of idle files.
        if (_transfers.Capacity == 0)
        {
            _transfers.Grow(_maxOperations);
        }

        _transfers.Rent(out int slot).Completion = completion;
        return slot;
    }

    private enum TransferKind : byte
    {
        None,
        Read,
        Write,
        WriteSync,
        Allocate,
    }

    private struct Transfer
    {
        public TCompletion Completion;
        public long OffsetBytes;
        public IoBuffer Buffer;
        public TransferKind Kind;
        public FallocateModes Mode;
        public long RangeBytes;
    }
}
