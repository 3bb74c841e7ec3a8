using System.Buffers;

namespace Ublk.Wire.Security;

/// <summary>
/// Bytes in one pooled array, added at its end and taken from its front. Only <see cref="Room"/> moves them.
/// Used by one thread at a time.
/// </summary>
internal sealed class ByteQueue
{
    // Most messages fit with their payload, so that one size of array serves them all.
    private const int MinBytes = 16 << 10;

    private byte[] _array = [];
    private int _start;
    private int _end;

    /// <summary>Bytes added and not taken.</summary>
    public int Count => _end - _start;

    /// <summary>Those bytes; positions in the sequence are valid until the next change.</summary>
    public ReadOnlySequence<byte> Sequence => new(_array, _start, Count);

    /// <summary>Returns memory behind the bytes, to be filled before <see cref="Add"/>.</summary>
    /// <param name="minBytes">Its least size.</param>
    public Memory<byte> Room(int minBytes)
    {
        if (_array.Length - _end < minBytes)
        {
            // Half stays free after a move, so that the cost of moving is in proportion to the bytes added.
            int count = Count, wanted = Math.Max(2 * count + minBytes, MinBytes);
            byte[] array = _array.Length >= wanted ? _array : ArrayPool<byte>.Shared.Rent(wanted);
            _array.AsSpan(_start, count).CopyTo(array);
            if (array != _array)
            {
                Clear();
            }

            (_array, _start, _end) = (array, 0, count);
        }

        return _array.AsMemory(_end);
    }

    /// <summary>Adds bytes that were written into the room.</summary>
    public void Add(int bytes)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(bytes);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(bytes, _array.Length - _end);
        _end += bytes;
    }

    /// <summary>Fills a span from the front.</summary>
    public void MoveTo(Span<byte> to)
    {
        _array.AsSpan(_start, Count)[..to.Length].CopyTo(to);
        _start += to.Length;
    }

    /// <summary>Drops bytes from the front.</summary>
    public void Drop(int bytes) => _start += bytes;

    /// <summary>Drops all bytes and returns the array: an idle connection holds none.</summary>
    public void Clear()
    {
        if (_array.Length > 0)
        {
            ArrayPool<byte>.Shared.Return(_array);
        }

        (_array, _start, _end) = ([], 0, 0);
    }
}
