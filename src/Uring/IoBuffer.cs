using System.Runtime.CompilerServices;
using Ublk.Uring.Abi;

namespace Ublk.Uring;

/// <summary>
/// The buffer of one operation: plain memory, memory that is also registered in the loop's buffer table, only
/// a registered buffer (a ublk request's own pages, which have no address here), or a scatter list. 16 bytes,
/// passed by value. It owns nothing: the owner of the memory must keep it alive.
/// </summary>
public readonly unsafe struct IoBuffer
{
    private const int NoIndex = -1;

    private readonly ulong _address;
    private readonly int _length;
    private readonly short _kindAndUnit;
    private readonly ushort _index;

    private IoBuffer(ulong address, int length, int kindAndUnit, ushort index)
    {
        _address = address;
        _length = length;
        _kindAndUnit = (short)kindAndUnit;
        _index = index;
    }

    private const short Plain = 0;
    private const short RegisteredMemory = 1;
    private const short RegisteredOnly = 2;
    private const short Scattered = 3;
    private const int KindBits = 2;
    private const int PartFlag = 1 << 14;

    /// <summary>Length in bytes.</summary>
    public int LengthBytes => _length;

    /// <summary>Whether the process can see the bytes (not so for a ublk request's own pages).</summary>
    public bool IsMemory => Kind < RegisteredOnly;

    /// <summary>Whether it is one of <see cref="ScatterLists"/>, which has no slices.</summary>
    public bool IsScattered => Kind == Scattered;

    /// <summary>Index in the loop's buffer table, or −1.</summary>
    public int TableIndex => Kind is Plain or Scattered ? NoIndex : _index;

    /// <summary>The bytes.</summary>
    /// <exception cref="InvalidOperationException">When they are not memory of this process.</exception>
    public Span<byte> Span => IsMemory
        ? new Span<byte>((void*)_address, _length)
        : throw new InvalidOperationException("a registered request buffer has no address here");

    /// <summary>The number of its pieces of memory: 1 unless it is scattered.</summary>
    public int Parts => IsScattered ? _index : 1;

    /// <summary>Address, or byte offset inside a registered-only buffer: what an entry carries.</summary>
    internal ulong Address => _address;

    /// <summary>For a block of a pool, the number of its unit there.</summary>
    public int Unit => (_kindAndUnit & ~PartFlag) >> KindBits;

    /// <summary>Whether it may begin inside the pool's block that it stands for.</summary>
    internal bool IsPart => (_kindAndUnit & PartFlag) != 0;

    private int Kind => _kindAndUnit & ((1 << KindBits) - 1);

    /// <summary>A buffer that only the kernel can reach, through the loop's table.</summary>
    /// <param name="lengthBytes">Usable length in bytes, from offset 0.</param>
    public static IoBuffer Registered(ushort tableIndex, int lengthBytes) =>
        new(0, lengthBytes, RegisteredOnly, tableIndex);

    /// <summary>The same memory, known to the loop's table under an index.</summary>
    /// <param name="tableIndex">Index under which the enclosing mapping is registered.</param>
    /// <exception cref="InvalidOperationException">The buffer is not in this process's memory.</exception>
    public IoBuffer WithTableIndex(ushort tableIndex) => IsMemory
        ? new(_address, _length, RegisteredMemory | (Unit << KindBits), tableIndex)
        : throw new InvalidOperationException("a registered request buffer already has a table index");

    /// <summary>The bytes of one of its <see cref="Parts"/>.</summary>
    /// <exception cref="InvalidOperationException">When they are not memory of this process.</exception>
    public Span<byte> PartAt(int part)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual((uint)part, (uint)Parts, nameof(part));
        if (!IsScattered)
        {
            return Span;
        }

        IoVector vector = ((IoVector*)_address)[part];
        return new Span<byte>((void*)vector.Base, (int)vector.Length);
    }

    /// <summary>A part of the buffer.</summary>
    /// <param name="offsetBytes">Start of the part.</param>
    public IoBuffer Slice(int offsetBytes, int lengthBytes)
    {
        if ((uint)offsetBytes > (uint)_length || (uint)lengthBytes > (uint)(_length - offsetBytes) ||
            IsScattered)
        {
            throw new ArgumentOutOfRangeException(nameof(offsetBytes));
        }

        return new IoBuffer(_address + (uint)offsetBytes, lengthBytes, _kindAndUnit, _index);
    }

    /// <summary>The same memory, as a part of a pool's block.</summary>
    internal IoBuffer AsPart() => new(_address, _length, _kindAndUnit | PartFlag, _index);

    /// <summary>The same memory as a unit of a pool, which has at most 4096.</summary>
    internal IoBuffer InUnit(int unit) => new(_address, _length, Kind | (unit << KindBits), _index);

    internal static IoBuffer OfVectors(void* vectors, int count, int lengthBytes) =>
        new((ulong)vectors, lengthBytes, Scattered, (ushort)count);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    internal static IoBuffer OfMemory(byte* pointer, int lengthBytes) =>
        new((ulong)pointer, lengthBytes, Plain, 0);
}
