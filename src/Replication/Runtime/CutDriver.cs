using Ublk.Replication.Checksums;
using Ublk.Replication.Replica;
using Ublk.Replication.Snapshots;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Drives one cut on its replica's loop, with its side file and its memory. Used on that loop.
/// </summary>
internal sealed class CutDriver : ICutEffects, IDisposable
{
    /// <summary>Reads that may be in flight, each with a buffer of its own.</summary>
    public const int MaxReads = 4;

    private const int Grain = StoreFormat.GrainBytes;
    private const int ReadBytes = IFrozenImage.MaxReadBytes;
    private const int GrainsAtOnce = 32;

    private readonly ReplicaDriver _replica;
    private readonly BlockImage _sideImage;
    private readonly BlockFile<Ending> _side;
    private readonly MemoryMapping _memory;
    private readonly Cut _cut;
    private readonly Stack<IoBuffer> _buffers = new();
    private readonly List<TaskCompletionSource<bool>> _waiting = [];
    private int _inFlight;
    private volatile string? _problem;
    private long _savedBytes;
    private bool _isDisposed;

    /// <summary>Prepares a cut.</summary>
    /// <param name="side">An empty side file; owned from now on, but not when this throws.</param>
    /// <param name="roomBytes">The most that the side file may hold.</param>
    /// <exception cref="LoopFullException">The loop is at capacity.</exception>
    public CutDriver(ReplicaDriver replica, BlockImage side, long roomBytes)
    {
        (_replica, _sideImage) = (replica, side);
        _side = new BlockFile<Ending>(
            side, replica.Loop, GrainsAtOnce + MaxReads * ReadBytes / Grain, isInTable: false);
        _memory = MemoryMapping.Allocate(MaxReads * ReadBytes + GrainsAtOnce * Grain);
        for (int read = 0; read < MaxReads; read++)
        {
            _buffers.Push(_memory.Slice(read * ReadBytes, ReadBytes));
        }

        _cut = new Cut
        {
            Effects = this, RoomBytes = roomBytes,
            Scratch = _memory.Slice(MaxReads * ReadBytes, GrainsAtOnce * Grain),
        };
    }

    /// <summary>Its replica.</summary>
    public ReplicaDriver Replica => _replica;

    /// <summary>Its overlay, once it has been open.</summary>
    public Overlay Overlay => _cut.Overlay!;

    /// <summary>Why it was dropped; null before. Any thread.</summary>
    public string? Problem => _problem;

    /// <summary>The length of its side file. Any thread.</summary>
    public long SavedBytes => Volatile.Read(ref _savedBytes);

    /// <summary>Whether its side file has no I/O in flight.</summary>
    public bool IsQuiet => _inFlight == 0;

    /// <summary>Begins the cut.</summary>
    /// <returns>True when it is open, or false when it is dropped.</returns>
    public Task<bool> BeginAsync(StreamPoint after)
    {
        Task<bool> opened = Wait().Task;
        _replica.Add(this);
        _replica.OnCutEvent(() => _replica.Machine.Begin(_cut, after, _replica.Loop.NowNs));
        return opened;
    }

    /// <summary>Reads, with at most <see cref="MaxReads"/> in flight.</summary>
    /// <param name="into">Where the bytes go. The grains that it touches add up to 1 MiB at most.</param>
    /// <returns>False if the cut is dropped.</returns>
    public Task<bool> ReadAsync(long offsetBytes, Memory<byte> into)
    {
        if (Problem is not null)
        {
            return Task.FromResult(false);
        }

        TaskCompletionSource<bool> read = Wait();
        IoBuffer buffer = _buffers.Pop();
        const int Block = BlockChecksum.BlockBytes;
        int skipped = (int)(offsetBytes % Block);
        int length = (skipped + into.Length + Block - 1) / Block * Block;
        _replica.OnCutEvent(() => Overlay.Read(offsetBytes - skipped, buffer.Slice(0, length), isRead =>
        {
            if (isRead)
            {
                buffer.Span.Slice(skipped, into.Length).CopyTo(into.Span);
            }

            _buffers.Push(buffer);
            _ = _waiting.Remove(read);
            _ = read.TrySetResult(isRead);
        }));
        return read.Task;
    }

    /// <summary>Waits until the checksum file is up to date; false if the cut is dropped.</summary>
    public Task<bool> SyncChecksumsAsync()
    {
        TaskCompletionSource<bool> synced = Wait();
        _replica.OnCutEvent(() => _replica.Machine.WhenChecksumsAreSynced(
            () =>
            {
                _ = _waiting.Remove(synced);
                _ = synced.TrySetResult(true);
            },
            _replica.Loop.NowNs));
        return synced.Task;
    }

    /// <summary>Gives the cut up, unless that has happened.</summary>
    /// <param name="why">The cause, for its readers.</param>
    public void Drop(string why) => _replica.OnCutEvent(() => _replica.Machine.Drop(_cut, why));

    /// <summary>Fails all that waits, and all later reads.</summary>
    /// <param name="why">The cause.</param>
    public void Fail(string why)
    {
        _problem ??= why;
        AnswerAll(isOpen: false);
    }

    /// <summary>Frees the side file and the memory; no I/O may be in flight.</summary>
    public void Dispose()
    {
        if (!_isDisposed)
        {
            _isDisposed = true;
            _memory.Dispose();

            // The last close deletes the file, which takes long if it is large.
            Action close = _sideImage.KeepOpen();
            _side.Dispose();
            Background.Start("deletion of a cut", Task.Run(close));
        }
    }

    void ICutEffects.WriteSide(long offsetBytes, in IoBuffer bytes, Action<int> ended)
    {
        _inFlight++;
        Volatile.Write(ref _savedBytes, Overlay.SavedBytes);
        _side.Write(bytes, offsetBytes, dataSync: false, new Ending(this, ended));
    }

    void ICutEffects.ReadSide(long offsetBytes, in IoBuffer buffer, Action<int> ended)
    {
        _inFlight++;
        _side.Read(buffer, offsetBytes, new Ending(this, ended));
    }

    void ICutEffects.FindHoles(RegionRuns regions, Action<RegionRuns> ended) => _replica.WorkElsewhere(
        () => HoleSearch.Run(_replica.Files, regions), holes => _replica.OnCutEvent(() => ended(holes)));

    void ICutEffects.OnStageChanged()
    {
        if (_cut.Stage == CutStage.Open)
        {
            AnswerAll(isOpen: true);
            return;
        }

        Fail(_cut.Problem!);
        if (_cut.Stage == CutStage.Ended)
        {
            // Later, because the machine or the side file is still in the call that ended the cut.
            _replica.Loop.Schedule(new LoopTimer(Leave), TimeSpan.Zero);
        }
    }

    private void Leave()
    {
        _replica.Remove(this);
        Dispose();
    }

    private TaskCompletionSource<bool> Wait()
    {
        _waiting.Add(new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously));
        return _waiting[^1];
    }

    private void AnswerAll(bool isOpen)
    {
        _waiting.ForEach(waiting => waiting.TrySetResult(isOpen));
        _waiting.Clear();
    }

    private readonly struct Ending(CutDriver cut, Action<int> ended) : IFileCompletion
    {
        public void OnFileCompleted(int result)
        {
            cut._inFlight--;
            Action<int> tell = ended;
            cut._replica.OnCutEvent(() => tell(result));
        }
    }
}
