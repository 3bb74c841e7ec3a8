using System.Runtime.InteropServices;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Replica;

/// <summary>
/// A small cache of checksum file pages, each covering 4 MiB of the volume. Pages are read on demand; dirty
/// pages are written on eviction and at every sync. Unwritten changes are lost if the process dies, but they
/// all belong to regions that have changed since D, or are missing. The next process sets those checksums to
/// unknown when it first reads their page, and makes that durable before D moves. No allocation after
/// construction.
/// </summary>
internal sealed partial class ChecksumPages
{
    /// <summary>Bytes of a page.</summary>
    public const int PageBytes = ChecksumFile.PageBytes;

    /// <summary>Fewest pages in memory: what an operation needs at once, and room for another one.</summary>
    public const int MinPages = 4;

    private const int BlocksPerPage = PageBytes / sizeof(uint);
    private const int None = -1;

    private const int BlocksPerGrain = StoreFormat.GrainBytes / BlockChecksum.BlockBytes;
    private const int GrainsPerPage = (int)(ChecksumFile.VolumeBytesPerPage / StoreFormat.GrainBytes);
    private const int RegionsPerPage = (int)(ChecksumFile.VolumeBytesPerPage / StoreFormat.RegionBytes);

    private readonly IReplicaEffects _effects;
    private readonly IoBuffer _memory;
    private readonly Frame[] _frames;
    private readonly Dictionary<int, int> _frameOf;
    private readonly Dictionary<int, ulong> _hot = [];
    private readonly Queue<int> _hotPages = new();
    private readonly int[] _nextWaiter;
    private readonly Queue<(int Page, int Waiter)> _wanting = new();
    private readonly int _syncWaiter;
    private readonly GrainMap? _missing;
    private int _hand;
    private int _error;
    private int _syncLeft;
    private bool _isSyncing;

    /// <summary>Creates an empty cache.</summary>
    /// <param name="memory">Memory for pages: at least <see cref="MinPages"/>.</param>
    /// <param name="waiters">Number of possible waiters, numbered from 0.</param>
    /// <param name="isSynced">Whether a region has not changed since the last sync.</param>
    public ChecksumPages(
        IReplicaEffects effects, in IoBuffer memory, MetadataState state, int waiters,
        Predicate<int> isSynced)
    {
        int frames = memory.LengthBytes / PageBytes;
        ArgumentOutOfRangeException.ThrowIfLessThan(frames, MinPages, nameof(memory));
        _effects = effects;
        _memory = memory;
        _frames = new Frame[frames];
        Array.Fill(_frames, new Frame { Page = None, FirstWaiter = None });
        _frameOf = new Dictionary<int, int>(frames);
        _syncWaiter = waiters;
        _nextWaiter = new int[waiters + 1];
        NoteHot(state.Intents, isSynced);
        _missing = state.Missing.Count > 0 ? MissingOf(state.Missing) : null;
    }

    /// <summary>
    /// Called with each waiter and the result: 0, or −errno. The loaded page may be evicted again soon.
    /// </summary>
    public required Action<int, int> OnLoaded { get; init; }

    /// <summary>Called when all pages that had changed are written, or could not be: 0, or −errno.</summary>
    public required Action<int> OnFlushed { get; init; }

    /// <summary>Whether a page could not be written.</summary>
    public bool HasFailed => _error != 0;

    /// <summary>The page that has a block's checksum.</summary>
    public static int PageOf(long block) => (int)(block / BlocksPerPage);

    /// <summary>The checksums of a page that is in memory.</summary>
    /// <param name="checksums">One for each block; call <see cref="HasChanged"/> after any change.</param>
    public bool TryGet(int page, out Span<uint> checksums)
    {
        bool isThere = _frameOf.TryGetValue(page, out int frame) && _frames[frame].Use != FrameUse.Loading;
        checksums = isThere ? ChecksumsOf(frame) : default;
        if (isThere)
        {
            _frames[frame].WasUsed = true;
        }

        return isThere;
    }

    /// <summary>A page in memory was changed.</summary>
    public void HasChanged(int page) => _frames[_frameOf[page]].IsDirty = true;

    /// <summary>Loads a page that is not cached; ends with <see cref="OnLoaded"/>.</summary>
    /// <param name="waiter">The waiter; it waits for one page at a time.</param>
    /// <returns>0, or −errno at once if an earlier error prevents loading pages.</returns>
    public int Load(int page, int waiter)
    {
        if (!_frameOf.TryGetValue(page, out int frame))
        {
            if (_error != 0)
            {
                return _error;
            }

            frame = TakeFrame();
            if (frame == None)
            {
                _wanting.Enqueue((page, waiter));
                return 0;
            }

            _frames[frame] = new Frame { Page = page, Use = FrameUse.Loading, FirstWaiter = None };
            _frameOf.Add(page, frame);
            _effects.ReadChecksums(ReplicaContext.Name(ReplicaIo.ChecksumRead, (ulong)frame), page,
                MemoryOf(frame));
        }

        _nextWaiter[waiter] = _frames[frame].FirstWaiter;
        _frames[frame].FirstWaiter = waiter;
        return 0;
    }

    /// <summary>A page was read, or could not be.</summary>
    /// <param name="frame">The frame in the read's ID.</param>
    /// <param name="result">Bytes, or −errno.</param>
    public void OnRead(int frame, int result)
    {
        int page = _frames[frame].Page, waiter = _frames[frame].FirstWaiter;
        int ended = result switch
        {
            PageBytes => 0,
            < 0 => result,
            _ => -Errno.EIO,
        };
        if (ended == 0)
        {
            _frames[frame] = new Frame { Page = page, FirstWaiter = None, WasUsed = true };
            ApplyDoubt(frame);
        }
        else
        {
            _ = _frameOf.Remove(page);
            _frames[frame] = new Frame { Page = None, FirstWaiter = None };
        }

        while (waiter != None)
        {
            int next = _nextWaiter[waiter];
            Tell(waiter, ended);
            waiter = next;
        }

        ServeWanting();
    }

    /// <summary>A page write has ended. After a failure no page is loaded, and no sync succeeds.</summary>
    /// <param name="frame">The frame in the write's ID.</param>
    /// <param name="result">Bytes, or −errno.</param>
    public void OnWritten(int frame, int result)
    {
        ref Frame written = ref _frames[frame];
        written.IsWriting = false;
        if (result != PageBytes)
        {
            written.IsDirty = true;
            _error = result < 0 ? result : -Errno.EIO;
        }

        if (written.IsForSync)
        {
            written.IsForSync = false;
            _syncLeft--;
        }

        if (written.MustWrite)
        {
            Write(frame);
        }

        ServeWanting();
        EndSync();
    }

    /// <summary>Writes all dirty pages, including those whose checksums have become unknown.</summary>
    public void Flush()
    {
        _isSyncing = true;
        MarkForSync();
        FlushHot();
        EndSync();
    }

    /// <summary>Evicts all pages, unless the cache is empty or a page is changed or in flight.</summary>
    /// <param name="unused">The memory whose bytes are then no longer needed.</param>
    public bool TryEmpty(out IoBuffer unused)
    {
        unused = _memory;
        if (_frameOf.Count == 0 || _isSyncing || HasFailed || _wanting.Count > 0 || Array.Exists(
            _frames, static frame => frame.IsDirty || frame.IsWriting || frame.Use == FrameUse.Loading))
        {
            return false;
        }

        _frameOf.Clear();
        Array.Fill(_frames, new Frame { Page = None, FirstWaiter = None });
        return true;
    }

    private void FlushHot()
    {
        while (_error == 0 && _hotPages.TryDequeue(out int page))
        {
            if (_hot.ContainsKey(page))
            {
                _syncLeft++;
                _ = Load(page, _syncWaiter);
                return;
            }
        }
    }

    private void Tell(int waiter, int result)
    {
        if (waiter != _syncWaiter)
        {
            OnLoaded(waiter, result);
            return;
        }

        _error = result < 0 ? result : _error;
        MarkForSync();
        _syncLeft--;
        FlushHot();
        EndSync();
    }

    private void MarkForSync()
    {
        for (int frame = 0; frame < _frames.Length; frame++)
        {
            MarkForSync(frame);
        }
    }

    private void MarkForSync(int frame)
    {
        ref Frame marked = ref _frames[frame];
        if (marked.IsDirty && !marked.MustWrite)
        {
            marked.MustWrite = true;
            _syncLeft++;
            if (!marked.IsWriting)
            {
                Write(frame);
            }
        }
        else if (marked.IsWriting && !marked.IsForSync && !marked.MustWrite)
        {
            marked.IsForSync = true;
            _syncLeft++;
        }
    }

    private void EndSync()
    {
        if (_isSyncing && _syncLeft == 0)
        {
            _isSyncing = false;
            OnFlushed(_error);
        }
    }

    private void Write(int frame)
    {
        ref Frame written = ref _frames[frame];
        written.IsForSync = written.MustWrite;
        written.MustWrite = false;
        written.IsDirty = false;
        written.IsWriting = true;
        _effects.WriteChecksums(ReplicaContext.Name(ReplicaIo.ChecksumWrite, (ulong)frame), written.Page,
            MemoryOf(frame));
    }

    private void ServeWanting()
    {
        for (int count = _wanting.Count; count > 0 && _wanting.TryDequeue(out var wanting); count--)
        {
            (int page, int waiter) = wanting;
            if (_error != 0 && !_frameOf.ContainsKey(page))
            {
                Tell(waiter, _error);
            }
            else if (TryGet(page, out _))
            {
                Tell(waiter, 0);
            }
            else
            {
                _ = Load(page, waiter);
            }
        }
    }

    // Clock eviction: takes a frame unused since the hand last passed. A dirty one is written first.
    private int TakeFrame()
    {
        for (int steps = 2 * _frames.Length; steps > 0; steps--)
        {
            _hand = (_hand + 1) % _frames.Length;
            ref Frame frame = ref _frames[_hand];
            if (frame.Page == None)
            {
                return _hand;
            }

            if (frame.WasUsed || frame.Use == FrameUse.Loading || frame.IsWriting)
            {
                frame.WasUsed = false;
            }
            else if (frame.IsDirty)
            {
                Write(_hand);
            }
            else
            {
                _ = _frameOf.Remove(frame.Page);
                frame = new Frame { Page = None, FirstWaiter = None };
                return _hand;
            }
        }

        return None;
    }

    private IoBuffer MemoryOf(int frame) => _memory.Slice(frame * PageBytes, PageBytes);

    private Span<uint> ChecksumsOf(int frame) => MemoryMarshal.Cast<byte, uint>(MemoryOf(frame).Span);

    private enum FrameUse : byte
    {
        Present,
        Loading,
    }

    private struct Frame
    {
        public int Page;
        public int FirstWaiter;
        public FrameUse Use;
        public bool WasUsed;
        public bool IsDirty;
        public bool IsWriting;
        public bool IsForSync;
        public bool MustWrite;
    }
}
