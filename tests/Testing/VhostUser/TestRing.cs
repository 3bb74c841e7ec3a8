using System.Globalization;
using System.Runtime.InteropServices;
using Ublk.Uring.Native;

namespace Ublk.Testing.VhostUser;

/// <summary>A guest's driver of one split ring of virtio-blk. Addresses are offsets in its memory.</summary>
public sealed class TestRing(TestFrontend guest, int index) : IDisposable
{
    /// <summary>Descriptors in the ring.</summary>
    public const ushort Size = 256;

    /// <summary>The parts of the first ring.</summary>
    public const int Descriptors = 0, Available = 0x1000, Used = 0x2000;

    /// <summary>Where the memory is free of rings, with up to four queues.</summary>
    public const int Data = 4 * RingBytes;

    /// <summary>Flags of a descriptor.</summary>
    public const ushort Next = 1, Write = 2, Indirect = 4;

    // Each head has a slot with its header, its status and an indirect table.
    private const int Slots = 0x4000, SlotBytes = 0x400, Status = 16, Table = 32;
    private const int RingBytes = Slots + Size * SlotBytes;

    private readonly int _base = index * RingBytes;
    private readonly FileHandle _kick = PassedFiles.CreateEvent();
    private readonly FileHandle _call = PassedFiles.CreateEvent();
    private readonly FileHandle _error = PassedFiles.CreateEvent();
    private ushort _seen;

    /// <summary>The interrupts so far.</summary>
    public long Interrupts => CountOf(_call);

    /// <summary>Whether the back-end has reported an error.</summary>
    public bool HasFailed => CountOf(_error) > 0;

    /// <summary>The answers that were not taken yet.</summary>
    public int AnswerCount => (ushort)(Volatile.Read(ref Word(Used + 2)) - _seen);

    /// <summary>A word of the ring.</summary>
    public ref ushort Word(int offset) => ref MemoryMarshal.AsRef<ushort>(guest.Memory[(_base + offset)..]);

    /// <summary>Where the status of a head lies.</summary>
    public int StatusOf(int head) => _base + Slots + head * SlotBytes + Status;

    /// <summary>Tells the back-end about it.</summary>
    public void Start(uint size = Size)
    {
        ulong queue = (ulong)index, user = TestFrontend.UserBase + (ulong)_base;
        guest.Tell(8, TestFrontend.Words(queue | (ulong)size << 32));
        guest.Tell(10, TestFrontend.Words(queue | (ulong)Word(Used + 2) << 32));
        guest.Tell(9, TestFrontend.Words(queue | 1ul << 32, user + Descriptors, user + Used, user + Available,
            TestFrontend.GuestBase + (ulong)(_base + Used)));
        guest.Tell(14, TestFrontend.Words(queue), _error);
        guest.Tell(12, TestFrontend.Words(queue), _kick);
        guest.Tell(13, TestFrontend.Words(queue), _call);
        guest.Tell(18, TestFrontend.Words(queue | 1ul << 32));
    }

    /// <summary>Stops it, and empties it as the reset of a device does.</summary>
    public void Reset()
    {
        _ = guest.Ask(11, TestFrontend.Words((ulong)index));
        guest.Memory.Slice(_base, Slots).Clear();
        _seen = 0;
    }

    /// <summary>Writes a descriptor of the ring, or of a table at an address.</summary>
    public void Describe(int number, long address, int length, int flags, int next = 0, int? table = null) =>
        TestFrontend.Words(
            TestFrontend.GuestBase + (ulong)address, (uint)length | (ulong)flags << 32 | (ulong)next << 48)
            .CopyTo(guest.Memory[((table ?? _base) + 16 * number)..]);

    /// <summary>Writes a request with an indirect table, but does not offer it.</summary>
    /// <param name="parts">Its data, which the device writes for the types 0 and 8.</param>
    public void Prepare(int head, uint type, ulong sector, params (int Address, int Length)[] parts)
    {
        int slot = StatusOf(head) - Status, table = slot + Table;
        TestFrontend.Words(type, sector, byte.MaxValue).CopyTo(guest.Memory[slot..]);
        Describe(0, slot, 16, Next, 1, table);
        for (int i = 1; i <= parts.Length; i++)
        {
            (int address, int length) = parts[i - 1];
            Describe(i, address, length, type is 0 or 8 ? Next | Write : Next, i + 1, table);
        }

        Describe(parts.Length + 1, slot + Status, 1, Write, 0, table);
        Describe(head, table, 16 * (parts.Length + 2), Indirect);
    }

    /// <summary>Makes a head available, and kicks if the back-end wants that.</summary>
    public void Offer(int head)
    {
        ushort position = Word(Available + 2);
        Word(Available + 4 + 2 * (position % Size)) = (ushort)head;
        Volatile.Write(ref Word(Available + 2), (ushort)(position + 1));
        Interlocked.MemoryBarrier();
        if ((guest.Declined & TestFrontend.EventIndex) != 0 || Word(Used + 4 + 8 * Size) == position)
        {
            Kick();
        }
    }

    /// <summary>Kicks.</summary>
    public void Kick() => PassedFiles.Signal(_kick);

    /// <summary>Waits for the next answer.</summary>
    public (int Head, byte Status) Take()
    {
        if (!SpinWait.SpinUntil(() => AnswerCount > 0, Wait.Limit))
        {
            throw new TimeoutException("no answer has come");
        }

        int head = Word(Used + 4 + 8 * (_seen++ % Size));
        return (head, guest.Memory[StatusOf(head)]);
    }

    /// <summary>Makes one request, and returns its status.</summary>
    public byte Request(uint type, ulong sector, params (int Address, int Length)[] parts)
    {
        Prepare(0, type, sector, parts);
        Offer(0);
        return Take().Status;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _kick.Dispose();
        _call.Dispose();
        _error.Dispose();
    }

    private static long CountOf(FileHandle eventFile) => long.Parse(
        File.ReadLines($"/proc/self/fdinfo/{eventFile.Fd}")
            .Single(line => line.StartsWith("eventfd-count", StringComparison.Ordinal)).Split(' ')[^1],
        NumberStyles.HexNumber, CultureInfo.InvariantCulture);
}
