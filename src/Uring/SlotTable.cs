using System.Runtime.CompilerServices;

namespace Ublk.Uring;

/// <summary>
/// A fixed number of slots for operations in flight, which the first rent allocates. The slot returned last
/// is reused first, while it is still in the CPU cache. A slot is identified by its index, or by an id that
/// changes with each reuse, so that late or duplicate completions are detected. Used on one thread.
/// </summary>
/// <typeparam name="T">What a slot holds; all zero when the slot is rented.</typeparam>
public sealed class SlotTable<T> where T : struct
{
    private const int None = -1;

    private readonly string _content;
    private Entry[] _entries = [];
    private int _freeHead = None;

    /// <summary>Creates the slots.</summary>
    /// <param name="capacity">How many, 0 or more.</param>
    /// <param name="content">What they hold, in the plural; for messages.</param>
    public SlotTable(int capacity, string content)
    {
        Capacity = capacity;
        _content = content;
    }

    /// <summary>Total slots.</summary>
    public int Capacity { get; private set; }

    /// <summary>The slots from this index on have never been rented.</summary>
    public int UsedCount { get; private set; }

    /// <summary>Slots rented.</summary>
    public int RentedCount { get; private set; }

    /// <summary>The content of a slot; only for its renter.</summary>
    public ref T this[int index]
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => ref _entries[index].Value;
    }

    /// <summary>Whether a slot is rented; for iterating over all slots.</summary>
    public bool IsRented(int index) => index < UsedCount && _entries[index].IsRented;

    /// <summary>Takes a slot.</summary>
    /// <param name="index">The slot, until <see cref="Return"/>.</param>
    /// <returns>Its content, all zero.</returns>
    /// <exception cref="InvalidOperationException">
    /// All slots are rented: more operations are in flight than were reserved.
    /// </exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ref T Rent(out int index)
    {
        index = _freeHead;
        if (index == None)
        {
            index = UseNext();
        }

        ref Entry entry = ref _entries[index];
        _freeHead = entry.Next;
        entry.Generation++;
        RentedCount++;
        return ref entry.Value;
    }

    /// <summary>Gives a slot back and clears it.</summary>
    /// <exception cref="InvalidOperationException">
    /// The slot is not rented: its operation has already ended.
    /// </exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Return(int index)
    {
        ref Entry entry = ref _entries[index];
        if (!entry.IsRented)
        {
            ThrowFree(index);
        }

        entry.Value = default;
        entry.Generation++;
        entry.Next = _freeHead;
        _freeHead = index;
        RentedCount--;
    }

    /// <summary>
    /// The id of a slot that is rented: the index in the lower half, the generation in the upper; never 0.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ulong IdOf(int index) => (ulong)_entries[index].Generation << 32 | (uint)index;

    /// <summary>Finds the slot of an id; false when it was returned, or never rented.</summary>
    /// <param name="id">From <see cref="IdOf"/>, or anything else.</param>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TryFind(ulong id, out int index)
    {
        index = (int)(uint)id;
        Entry[] entries = _entries;
        return (uint)index < (uint)entries.Length && entries[index].IsRented &&
            entries[index].Generation == (uint)(id >> 32);
    }

    /// <summary>Makes room for more. A rent may then move the slots; indexes and ids stay.</summary>
    internal void Grow(int capacity) => Capacity = capacity;

    private int UseNext()
    {
        if (UsedCount == Capacity)
        {
            throw new InvalidOperationException(
                $"all {Capacity} slots for {_content} are in use; more were started than reserved");
        }

        if (UsedCount == _entries.Length)
        {
            Array.Resize(ref _entries, Capacity);
        }

        _entries[UsedCount].Next = None;
        return UsedCount++;
    }

    private void ThrowFree(int index) =>
        throw new InvalidOperationException($"slot {index} for {_content} was returned twice");

    private struct Entry
    {
        public T Value;
        public int Next;

        /// <summary>
        /// Incremented on rent and on return: odd, and so never 0, while the slot is rented.
        /// </summary>
        public uint Generation;

        public readonly bool IsRented => (Generation & 1) != 0;
    }
}
