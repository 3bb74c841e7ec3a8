using System.Numerics;
using System.Runtime.InteropServices;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Frontend.VhostUser;

/// <summary>Where the parts of a ring lie, by the addresses of the front-end's process.</summary>
/// <param name="Log">The guest's address of the used ring, if writes to it are logged.</param>
internal readonly record struct RingAddresses(ulong Descriptors, ulong Used, ulong Available, ulong? Log);

/// <summary>
/// One split ring of a guest, which may change any of it at any time. Used on the loop's thread.
/// Source: virtio 1.2, section 2.7.
/// </summary>
internal sealed class Virtqueue(int index, GuestMemory memory) : IDisposable
{
    private const int MaxSize = 32768;

    // Both rings have flags, an index, their entries, and the index at which the other side wants an event.
    private const int IndexOffset = 2, EntriesOffset = 4, UsedEntryBytes = 8;
    private const ushort NoInterrupt = 1;

    // The heads that count as taken, here or by an earlier daemon, and were not begun.
    private readonly Queue<ushort> _heads = new();
    private IoBuffer _descriptors, _available, _used, _inflight;
    private ushort _nextUsed, _publishedUsed;
    private int _size, _wantedKickAt;
    private bool _hasEventIndex;

    // The guest has broken a rule. Nothing is taken until the next mapping.
    private bool _isBroken;

    public RingAddresses Addresses { get; set; }

    public FileHandle? Call { get; set; }

    public FileHandle? Error { get; set; }

    /// <summary>True until it is disabled, because QEMU before 7.2 never enables a disk's rings.</summary>
    public bool IsEnabled { get; set; } = true;

    public bool IsStarted { get; private set; }

    public ushort NextAvailable { get; private set; }

    private bool IsUsable => IsStarted && !_isBroken && _used.LengthBytes > 0;

    public void SetSize(uint size)
    {
        if (IsStarted)
        {
            throw new VhostUserException($"it changes the size of queue {index} while that runs");
        }

        _size = size <= MaxSize && BitOperations.IsPow2(size) ? (int)size : 0;
    }

    /// <summary>It holds only until the start: the used ring and the region know it after a crash.</summary>
    public void SetBase(ushort next) => NextAvailable = IsStarted ? NextAvailable : next;

    /// <summary>
    /// Finds its parts, after its addresses or the memory have changed. QEMU replaces a region with two
    /// messages, so a request that named no memory between them is tried again.
    /// </summary>
    public void Map()
    {
        _isBroken = false;
        _descriptors = memory.RingAt(Addresses.Descriptors, _size * DescriptorChain.DescriptorBytes, 16);
        _available = memory.RingAt(Addresses.Available, EntriesOffset + 2 * _size + 2, 2);
        _used = _descriptors.LengthBytes == 0 || _available.LengthBytes == 0 ? default
            : memory.RingAt(Addresses.Used, EntriesOffset + UsedEntryBytes * _size + 2, 4);
    }

    /// <summary>Goes on where the ring stands. Whatever was taken is either used, or in the region.</summary>
    public void Start(InflightRegion? region, bool hasEventIndex)
    {
        if (IsStarted)
        {
            return;
        }

        Map();
        _inflight = _used.LengthBytes > 0 ? region?.PartOf(index, _size) ?? default
            : throw new VhostUserException($"the size or an address of queue {index} is not valid");
        _nextUsed = _publishedUsed = Volatile.Read(ref Word(_used, IndexOffset));
        ForgetAnswered();
        for (int head = 0; head < _inflight.LengthBytes - InflightRegion.FlagsOffset; head++)
        {
            if (IsInFlight(head))
            {
                _heads.Enqueue((ushort)head);
            }
        }

        NextAvailable = (ushort)(_nextUsed + _heads.Count);
        (IsStarted, _hasEventIndex, _wantedKickAt) = (true, hasEventIndex, -1);
        Interrupt(); // The earlier daemon may have died before it did.
    }

    /// <summary>No request may be in flight.</summary>
    public void Stop()
    {
        IsStarted = false;
        _heads.Clear();
    }

    public void Break()
    {
        Signal(_isBroken ? null : Error);
        _isBroken = true;
    }

    /// <summary>Takes the next request; false if there is none, and then the guest will kick.</summary>
    /// <param name="takesNew">False for only those of an earlier daemon.</param>
    /// <exception cref="VhostUserException">The ring or the request is not valid.</exception>
    public bool TryTake(DescriptorChain chain, bool takesNew, out ushort head)
    {
        head = 0;
        if (!IsUsable || !(_heads.Count > 0 || takesNew && IsEnabled && TryTakeNew()))
        {
            return false;
        }

        chain.Load(_descriptors.Span, _heads.Peek());
        head = _heads.Dequeue();
        return true;
    }

    /// <summary>Adds an answer, which the guest sees after <see cref="Publish"/>.</summary>
    public void Answer(ushort head, uint writtenBytes)
    {
        if (_used.LengthBytes > 0)
        {
            int offset = UsedOffsetOf(_nextUsed++);
            MemoryMarshal.Write(_used.Span[offset..], (ulong)writtenBytes << 32 | head);
            Log(offset, UsedEntryBytes);
        }
    }

    /// <summary>Takes back the answers that are not published.</summary>
    public void DropAnswers() => _nextUsed = _publishedUsed;

    public void Publish()
    {
        if (_publishedUsed == _nextUsed)
        {
            return;
        }

        ushort count = (ushort)(_nextUsed - _publishedUsed);
        Volatile.Write(ref Word(_used, IndexOffset), _publishedUsed = _nextUsed);
        Log(IndexOffset, sizeof(ushort));
        ForgetAnswered();

        // The guest writes its wish and then reads the index, so one of the two sees the other.
        Interlocked.MemoryBarrier();
        if (_hasEventIndex ? (ushort)(_nextUsed - Word(_available, EntriesOffset + 2 * _size) - 1) < count
            : (Word(_available, 0) & NoInterrupt) == 0)
        {
            Interrupt();
        }
    }

    public void Interrupt() => Signal(IsStarted ? Call : null);

    public void Dispose()
    {
        Call?.Dispose();
        Error?.Dispose();
    }

    private static ref ushort Word(in IoBuffer part, int offset) =>
        ref MemoryMarshal.AsRef<ushort>(part.Span[offset..]);

    private static void Signal(FileHandle? file)
    {
        if (file is not null)
        {
            PassedFiles.Signal(file);
        }
    }

    private bool TryTakeNew()
    {
        ushort end = Volatile.Read(ref Word(_available, IndexOffset));
        if (end == NextAvailable && _hasEventIndex && _wantedKickAt != end)
        {
            int offset = EntriesOffset + UsedEntryBytes * _size;
            (Word(_used, offset), _wantedKickAt) = (end, end);
            Log(offset, sizeof(ushort));
            Interlocked.MemoryBarrier();
            end = Volatile.Read(ref Word(_available, IndexOffset));
        }

        if (end == NextAvailable)
        {
            return false;
        }

        int offsetOfHead = EntriesOffset + 2 * (NextAvailable & _size - 1);
        ushort head = Volatile.Read(ref Word(_available, offsetOfHead));
        if ((ushort)(end - NextAvailable) > _size || head >= _size)
        {
            throw new VhostUserException("its available ring has an index beyond its size");
        }

        NextAvailable++;
        _heads.Enqueue(head);
        if (_inflight.LengthBytes > 0)
        {
            Volatile.Write(ref IsInFlight(head), true);
        }

        return true;
    }

    // A daemon may have died between the publishing and this, or within this. No head is taken again until
    // it has ended, so it can be repeated.
    private void ForgetAnswered()
    {
        if (_inflight.LengthBytes == 0)
        {
            return;
        }

        for (int back = Math.Min((ushort)(_nextUsed - Word(_inflight, 0)), _size); back > 0; back--)
        {
            Volatile.Write(ref IsInFlight(Word(_used, UsedOffsetOf(_nextUsed - back)) & _size - 1), false);
        }

        Volatile.Write(ref Word(_inflight, 0), _nextUsed);
    }

    private ref bool IsInFlight(int head) =>
        ref MemoryMarshal.AsRef<bool>(_inflight.Span[(InflightRegion.FlagsOffset + head)..]);

    private int UsedOffsetOf(int position) => EntriesOffset + UsedEntryBytes * (position & _size - 1);

    private void Log(int offset, int length)
    {
        if (Addresses.Log is { } start)
        {
            memory.Log(start + (ulong)offset, length);
        }
    }
}
