using Ublk.Replication.Checksums;
using Ublk.Replication.Meters;
using Ublk.Replication.Pacing;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire;

namespace Ublk.Replication.Runtime;

/// <summary>Receives completions of operations on a replica's image.</summary>
internal interface IReplicaImageOwner
{
    /// <summary>A drill's fault; null for none.</summary>
    DiskImpairment? Impairment { get; }

    /// <summary>Counts the operations.</summary>
    DiskMeter Meter { get; }

    /// <summary>The volume's size.</summary>
    long SizeBytes { get; }

    /// <summary>An operation ended.</summary>
    /// <param name="operation">The operation; for zeros written in pieces, the remaining range.</param>
    /// <param name="result">Bytes of a read or write, 0 of another operation, or −errno.</param>
    void OnImageOperationEnded(in ImageOperation operation, int result);
}

/// <summary>What is done to an image.</summary>
internal enum ImageAction : byte
{
    Read,
    /// <summary>A read of the host, answered to the writer of the same process.</summary>
    HostRead,
    Write,
    Sync,
    /// <summary>Zeros whose space is given back.</summary>
    Punch,
    /// <summary>Zeros that keep their space.</summary>
    Zero,
    /// <summary>Writes zeros, if the filesystem supports neither of the above.</summary>
    Fill,
}

/// <summary>One operation on an image.</summary>
/// <param name="Name">The caller's identifier for it.</param>
/// <param name="OffsetBytes">Start; 0 for a sync.</param>
/// <param name="LengthBytes">Length; 0 for a sync.</param>
/// <param name="Buffer">Bytes of a read or write.</param>
internal readonly record struct ImageOperation(
    ImageAction Action, ulong Name, long OffsetBytes, long LengthBytes, IoBuffer Buffer)
{
    public HostRead AsHostRead => new(Name, OffsetBytes, Buffer);

    /// <summary>When it left the image's queue for the disk.</summary>
    public long BeganAt { get; init; }

    /// <summary>Whether it counts among the background copies on its disk.</summary>
    public bool IsBackground { get; init; }

    /// <summary>Whether <see cref="PartialBlocks"/> has made it for another operation.</summary>
    public bool IsPiece { get; init; }

    /// <summary>Whether a write ends only when it is on stable media.</summary>
    public bool IsSynced { get; init; }
}

/// <summary>
/// One replica's image on the loop. Runs as many operations at once as the loop has reserved, and queues the
/// rest. A failed operation, above all a sync, is never retried; only the zeroing method is found by trial.
/// Does not allocate per operation after the queue reaches its peak size. Used on the loop's thread.
/// </summary>
internal sealed class ReplicaImage : IDisposable
{
    /// <summary>Maximum operations in flight: more than a disk handles at once.</summary>
    public const int MaxInFlight = 256;

    private const int FillBytes = 256 << 10;

    private readonly BlockImage _image;
    private readonly BlockFile<Ending> _file;
    private readonly Loop _loop;
    private readonly IReplicaImageOwner _owner;
    private readonly Queue<ImageOperation> _waiting = new();
    private readonly MemoryMapping _zeros = MemoryMapping.Allocate(FillBytes);
    private readonly PartialBlocks? _partial;
    private bool _canPunch;
    private bool _canZero = true;

    // So many operations in flight began at this time or before. The time moves on when all have ended.
    private int _oldCount;
    private long _oldUntil;

    /// <summary>Puts an image on a loop.</summary>
    /// <param name="image">The image; owned from now on, but not when this throws.</param>
    /// <param name="blockBytes">The smallest unit of its operations.</param>
    /// <param name="loop">The loop; the caller is its thread.</param>
    /// <exception cref="LoopFullException">The loop is at capacity.</exception>
    public ReplicaImage(BlockImage image, int blockBytes, Loop loop, IReplicaImageOwner owner)
    {
        _image = image;
        _loop = loop;
        _owner = owner;
        _canPunch = image.CanPunchHole;
        bool isPartial = image is { IsDirect: true, Filesystem: "xfs" } &&
            blockBytes < PartialBlocks.BlockBytes;
        _file = new BlockFile<Ending>(
            image, loop, MaxInFlight + (isPartial ? PartialBlocks.MaxEdges : 0), isInTable: false);
        _partial = !isPartial ? null : new PartialBlocks(
            () => owner.SizeBytes, () => image.HasShared, piece => Issue(piece),
            (operation, result) => Finish(operation, result));
    }

    /// <summary>The disk whose floor it keeps to; null for none.</summary>
    public Contention? Disk { get; init; }

    /// <summary>Operations in flight.</summary>
    public int InFlightCount { get; private set; }

    /// <summary>
    /// Whether hole punching is known to work. Support for zeroing a range in place is found by trial.
    /// </summary>
    public bool CanPunch => _canPunch;

    /// <summary>Whether an operation is known to have been in flight since before a time.</summary>
    public bool HasWaitedSince(long at) => _oldCount > 0 && _oldUntil < at;

    /// <summary>Starts or queues an operation.</summary>
    /// <param name="operation">The operation; its buffer must not change until it completes.</param>
    public void Start(in ImageOperation operation)
    {
        if (InFlightCount == MaxInFlight)
        {
            _waiting.Enqueue(operation);
            return;
        }

        Begin(operation);
    }

    /// <summary>Dequeues an operation that has not been submitted yet.</summary>
    public bool TryTakeWaiting(out ImageOperation operation) => _waiting.TryDequeue(out operation);

    /// <summary>Leaves the loop and closes the image; no I/O may be in flight.</summary>
    public void Dispose()
    {
        _file.Dispose();
        _partial?.Dispose();
        _zeros.Dispose();
    }

    private void Begin(in ImageOperation operation)
    {
        InFlightCount++;
        _owner.Meter.InFlightCount++;
        ImageOperation begun = operation with { BeganAt = _loop.RoundNs };
        if (_oldCount == 0 || _oldUntil == begun.BeganAt)
        {
            (_oldCount, _oldUntil) = (InFlightCount, begun.BeganAt);
        }

        if (_partial is not null && PartialBlocks.IsPartial(begun))
        {
            _partial.Start(begun);
        }
        else
        {
            Issue(begun);
        }
    }

    private void Issue(in ImageOperation operation)
    {
        if (_owner.Impairment is { IsInForce: true } harm)
        {
            Impair(operation, harm);
        }
        else if (operation.Action is ImageAction.Write or ImageAction.Zero && Disk is { IsAtFloor: true })
        {
            SubmitInPlace(operation);
        }
        else
        {
            Submit(operation);
        }
    }

    // A write that needs new blocks ends as on a full disk, and so waits.
    private void SubmitInPlace(ImageOperation operation) => Background.Start(
        "write at a disk's floor",
        Task.Run(() =>
        {
            bool needsBlocks = _image.NeedsBlocksFor(operation.OffsetBytes, operation.LengthBytes);
            _ = _loop.Post(needsBlocks ? () => OnEnded(operation, -Errno.ENOSPC) : () => Submit(operation));
        }));

    private void Impair(ImageOperation operation, DiskImpairment harm)
    {
        harm.BeginHit();
        _loop.Schedule(new LoopTimer(OnDelayed), harm.Delay);

        void OnDelayed()
        {
            if (harm.FinishHit() is > 0 and int error)
            {
                OnEnded(operation, -error);
            }
            else
            {
                Submit(operation);
            }
        }
    }

    private void Submit(in ImageOperation wanted)
    {
        ImageOperation operation = wanted;
        if (operation.Action == ImageAction.Punch && !_canPunch)
        {
            operation = operation with { Action = ImageAction.Zero };
        }

        if (operation.Action == ImageAction.Zero && !_canZero)
        {
            operation = operation with { Action = ImageAction.Fill };
        }

        var ending = new Ending(this, operation);
        switch (operation.Action)
        {
            case ImageAction.Read or ImageAction.HostRead:
                _file.Read(operation.Buffer, operation.OffsetBytes, ending);
                break;
            case ImageAction.Write:
                _file.Write(operation.Buffer, operation.OffsetBytes, operation.IsSynced, ending);
                break;
            case ImageAction.Sync:
                _file.DataSync(ending);
                break;
            case ImageAction.Punch:
                _file.PunchHole(operation.OffsetBytes, operation.LengthBytes, ending);
                break;
            case ImageAction.Zero:
                _file.ZeroRange(operation.OffsetBytes, operation.LengthBytes, ending);
                break;
            default:
                int length = (int)Math.Min(FillBytes, operation.LengthBytes);
                _file.Write(_zeros.Slice(0, length), operation.OffsetBytes, dataSync: false, ending);
                break;
        }
    }

    private void OnEnded(in ImageOperation operation, int result)
    {
        if (result == -Errno.EOPNOTSUPP && operation.Action is ImageAction.Punch or ImageAction.Zero)
        {
            _canPunch &= operation.Action != ImageAction.Punch;
            _canZero &= operation.Action != ImageAction.Zero;
            Issue(operation);
            return;
        }

        long left = operation.LengthBytes - FillBytes;
        if (result == 0 && operation.Action == ImageAction.Fill && left > 0)
        {
            Issue(operation with { OffsetBytes = operation.OffsetBytes + FillBytes, LengthBytes = left });
            return;
        }

        if (operation.IsPiece)
        {
            _partial!.OnEnded(operation, result);
        }
        else
        {
            Finish(operation, result);
        }
    }

    private void Finish(in ImageOperation operation, int result)
    {
        InFlightCount--;
        if (operation.BeganAt <= _oldUntil && --_oldCount == 0)
        {
            (_oldCount, _oldUntil) = (InFlightCount, _loop.RoundNs);
        }

        if (_waiting.TryDequeue(out ImageOperation next))
        {
            Begin(next);
        }

        Count(operation, result);
        bool hasBytes = operation.Action is ImageAction.Read or ImageAction.HostRead or ImageAction.Write;
        _owner.OnImageOperationEnded(
            operation, result == 0 && hasBytes ? operation.Buffer.LengthBytes : result);
    }

    private void Count(in ImageOperation operation, int result)
    {
        DiskMeter meter = _owner.Meter;
        meter.OnEnded(result);
        long durationNs = _loop.RoundNs - operation.BeganAt, bytes = result == 0 ? operation.LengthBytes : 0;
        switch (operation.Action)
        {
            case ImageAction.Sync:
                meter.Syncs.Add(durationNs);
                break;
            case ImageAction.Write:
                meter.Transfers.Add(durationNs);
                meter.WrittenBytes += bytes;
                break;
            case ImageAction.Read or ImageAction.HostRead:
                meter.Transfers.Add(durationNs);
                meter.ReadBytes += bytes;
                break;
            default:
                break;
        }
    }

    private readonly struct Ending(ReplicaImage image, ImageOperation operation) : IFileCompletion
    {
        public void OnFileCompleted(int result) => image.OnEnded(operation, result);
    }
}
