using System.Runtime.InteropServices;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Uring.Native;

namespace Ublk.Replication.Checksums;

/// <summary>
/// The pages of a checksum file that are in memory, each for 4 MiB of the volume. Pages are read on demand,
/// and changed ones are written when they are evicted or synced. Changes outlive the process
/// (<see cref="LiveChecksums"/>). Allocates only while it grows.
/// </summary>
internal sealed class ChecksumCache
{
    public const int BlocksPerPage = ChecksumFile.PageBytes / sizeof(uint);

    /// <summary>Stands for no waiter, frame or page.</summary>
    public const int None = -1;

    private readonly ReplicaContext _context;
    private readonly IChecksumMemory _memory;
    private readonly LiveChecksums _live;
    private readonly Dictionary<int, int> _frameOf = [];
    private readonly Queue<(int Page, int Waiter)> _wanting = new();
    private Frame[] _frames = [];
    private int[] _nextWaiter = [];
    private int _usedFrames;
    private int _hand;
    private int _error;
    private int _inFlight;
    private int _writesToAwait;

    /// <summary>Begins with the changed pages that the memory has.</summary>
    public ChecksumCache(ReplicaContext context, IChecksumMemory memory)
    {
        (_context, _memory, _live) = (context, memory, new LiveChecksums(memory));
        AddFrames();
        _usedFrames = _frames.Length;
        for (int frame = 0; frame < _frames.Length; frame++)
        {
            if (_live.ChangedPageIn(frame) is >= 0 and int page)
            {
                _frames[frame] =
                    new Frame { Page = page, FirstWaiter = None, IsDirty = true, HasSpace = true };
                _frameOf.Add(page, frame);
            }
        }
    }

    /// <summary>Called with each waiter, and 0 or −errno. The page may be evicted again afterwards.</summary>
    public Action<int, int> OnReady { get; set; } = null!;

    /// <summary>Which blocks of the cached pages were verified recently.</summary>
    public VerifiedBlocks Verified { get; } = new();

    /// <summary>Whether a page could not be written. No page is loaded afterwards.</summary>
    public bool HasFailed => _error != 0;

    public bool IsIdle => _inFlight == 0 && _wanting.Count == 0;

    public bool IsEmpty => _frames.Length == 0;

    /// <summary>Whether the writes of <see cref="WriteChanged"/> have ended.</summary>
    public bool IsWritten => _writesToAwait == 0;

    public static int PageOf(long block) => (int)(block / BlocksPerPage);

    /// <summary>The frame that has a page; <see cref="None"/> if it is absent or still loading.</summary>
    public int Find(int page)
    {
        if (!_frameOf.TryGetValue(page, out int frame) || _frames[frame].IsLoading)
        {
            return None;
        }

        _frames[frame].WasUsed = true;
        return frame;
    }

    public bool IsLoading(int page) => _frameOf.TryGetValue(page, out int frame) && _frames[frame].IsLoading;

    public ReadOnlySpan<uint> ChecksumsIn(int frame) =>
        MemoryMarshal.Cast<byte, uint>(_live.Frame(frame).Span);

    /// <summary>Changes a checksum in the frame that has its page.</summary>
    public void Set(int frame, long block, uint checksum)
    {
        MarkChanged(frame);
        MemoryMarshal.Cast<byte, uint>(_live.Frame(frame).Span)[(int)(block % BlocksPerPage)] = checksum;
    }

    /// <summary>Has a page written again, even if none of its checksums changes.</summary>
    public void MarkChanged(int frame)
    {
        if (!_frames[frame].IsDirty)
        {
            _frames[frame].IsDirty = true;
            _live.SetChangedPage(frame, _frames[frame].Page);
        }
    }

    /// <summary>Whether the file is known to have space for the page in a frame.</summary>
    public bool HasSpace(int frame) => _frames[frame].HasSpace;

    /// <summary>Gives a page of zeros its space by writing it; ends with <see cref="OnReady"/>.</summary>
    public void Allocate(int frame, int waiter)
    {
        Wait(frame, waiter);
        if (!_frames[frame].IsWriting)
        {
            Write(frame);
        }
    }

    /// <summary>Begins to load a page, unless it is there or no frame is free now.</summary>
    public void Prefetch(int page)
    {
        if (!_frameOf.ContainsKey(page) && _error == 0 && TakeFrame() is >= 0 and int frame)
        {
            Read(page, frame);
        }
    }

    /// <summary>
    /// Loads a page that <see cref="Find"/> has not found; ends with <see cref="OnReady"/>.
    /// </summary>
    /// <param name="waiter">A slot of <see cref="ChecksumAccess"/>; it waits for one page at a time.</param>
    /// <returns>0, or −errno at once if no page can be loaded.</returns>
    public int Load(int page, int waiter)
    {
        Prefetch(page);
        if (_frameOf.TryGetValue(page, out int frame))
        {
            Wait(frame, waiter);
        }
        else if (_error != 0 || IsEmpty)
        {
            return _error != 0 ? _error : -Errno.ENOSPC;
        }
        else
        {
            _wanting.Enqueue((page, waiter));
        }

        return 0;
    }

    /// <param name="result">Bytes, or −errno.</param>
    public void OnRead(int frame, int result)
    {
        _inFlight--;
        int waiter = _frames[frame].FirstWaiter, error = ErrorOf(result);
        if (error == 0)
        {
            _frames[frame] = new Frame
            {
                Page = _frames[frame].Page, FirstWaiter = None, WasUsed = true,
                HasSpace = ChecksumsIn(frame).ContainsAnyExcept(0u),
            };
        }
        else
        {
            Evict(frame);
        }

        Wake(waiter, error);
    }

    /// <param name="result">Bytes, or −errno.</param>
    public void OnWritten(int frame, int result)
    {
        _inFlight--;
        ref Frame written = ref _frames[frame];
        int waiter = written.FirstWaiter, error = ErrorOf(result);
        (written.IsWriting, written.FirstWaiter) = (false, None);
        bool isFull = !written.HasSpace && error is (-Errno.ENOSPC or -Errno.EDQUOT);
        written.HasSpace |= error == 0;
        if (error != 0 && !isFull)
        {
            _error = error;
        }
        else if (!written.IsDirty)
        {
            _live.SetChangedPage(frame, None);
        }

        _writesToAwait -= written.IsAwaited ? 1 : 0;
        written.IsAwaited = false;
        if (written.MustWrite)
        {
            Write(frame);
        }

        Wake(waiter, error);
    }

    /// <summary>Begins to write all changes so far; see <see cref="IsWritten"/>.</summary>
    public void WriteChanged()
    {
        for (int frame = 0; frame < _usedFrames; frame++)
        {
            ref Frame one = ref _frames[frame];
            if (one.IsDirty || one.IsWriting)
            {
                _writesToAwait++;
                (one.MustWrite, one.IsAwaited) = (one.IsDirty, !one.IsDirty);
                if (!one.IsWriting)
                {
                    Write(frame);
                }
            }
        }
    }

    /// <summary>The pages with changes that are not being written.</summary>
    public IEnumerable<int> ChangedPages() =>
        _frames.Where(frame => frame.IsDirty).Select(frame => frame.Page);

    /// <summary>Gives all memory back, unless a page is changed or in flight.</summary>
    public void TryRelease()
    {
        if (IsEmpty || !IsIdle || HasFailed || Array.Exists(_frames, static frame => frame.IsDirty))
        {
            return;
        }

        _context.Live.HasCachedChecksums = false;
        _memory.Release();
        _frameOf.Clear();
        _frameOf.TrimExcess();
        (_frames, _nextWaiter, _usedFrames, _hand) = ([], [], 0, 0);
        Verified.Resize(0);
    }

    private static int ErrorOf(int result) => result switch
    {
        ChecksumFile.PageBytes => 0,
        < 0 => result,
        _ => -Errno.EIO,
    };

    private void AddFrames()
    {
        int before = _frames.Length;
        Array.Resize(ref _frames, _live.Frames);
        _frames.AsSpan(before).Fill(new Frame { Page = None, FirstWaiter = None });
        Array.Resize(ref _nextWaiter, IsEmpty ? 0 : _context.Options.MaxImageOperations);
        Verified.Resize(_frames.Length);
        _context.Live.HasCachedChecksums = !IsEmpty;
    }

    private void Read(int page, int frame)
    {
        _frames[frame] = new Frame { Page = page, IsLoading = true, FirstWaiter = None };
        _frameOf.Add(page, frame);
        _inFlight++;
        _context.Effects.ReadChecksums(
            ReplicaContext.Name(ReplicaIo.ChecksumRead, (ulong)frame), page, _live.Frame(frame));
    }

    private void Write(int frame)
    {
        ref Frame written = ref _frames[frame];
        (written.IsAwaited, written.MustWrite) = (written.MustWrite, false);
        (written.IsDirty, written.IsWriting) = (false, true);
        _inFlight++;
        _context.Effects.WriteChecksums(
            ReplicaContext.Name(ReplicaIo.ChecksumWrite, (ulong)frame), written.Page, _live.Frame(frame));
    }

    private void Wait(int frame, int waiter)
    {
        _nextWaiter[waiter] = _frames[frame].FirstWaiter;
        _frames[frame].FirstWaiter = waiter;
    }

    // The waiters of one frame go on first, and then those that have waited for any frame.
    private void Wake(int waiter, int result)
    {
        while (waiter != None)
        {
            int next = _nextWaiter[waiter];
            OnReady(waiter, result);
            waiter = next;
        }

        for (int count = _wanting.Count; count > 0 && _wanting.TryDequeue(out var wanting); count--)
        {
            if (Find(wanting.Page) != None)
            {
                OnReady(wanting.Waiter, 0);
            }
            else if (Load(wanting.Page, wanting.Waiter) is < 0 and int error)
            {
                OnReady(wanting.Waiter, error);
            }
        }
    }

    private int TakeFrame()
    {
        if (_usedFrames == _frames.Length && _frames.Length < LiveChecksums.MaxFrames && _memory.TryGrow())
        {
            AddFrames();
        }

        return _usedFrames < _frames.Length ? _usedFrames++ : TakeOldFrame();
    }

    // Clock eviction: takes a frame unused since the hand last passed. A changed one is written first.
    private int TakeOldFrame()
    {
        for (int steps = 2 * _frames.Length; steps > 0; steps--)
        {
            _hand = (_hand + 1) % _frames.Length;
            ref Frame frame = ref _frames[_hand];
            if (frame.WasUsed || frame.IsLoading || frame.IsWriting)
            {
                frame.WasUsed = false;
            }
            else if (frame.IsDirty)
            {
                Write(_hand);
            }
            else
            {
                Evict(_hand);
                return _hand;
            }
        }

        return None;
    }

    private void Evict(int frame)
    {
        _ = _frameOf.Remove(_frames[frame].Page);
        _frames[frame] = new Frame { Page = None, FirstWaiter = None };
        Verified.Clear(frame);
    }

    private struct Frame
    {
        public int Page;
        public int FirstWaiter;
        public bool WasUsed;
        public bool HasSpace;
        public bool IsLoading;
        public bool IsDirty;
        public bool IsWriting;

        // A sync waits for the write in flight, or for the one after it.
        public bool IsAwaited;
        public bool MustWrite;
    }
}
