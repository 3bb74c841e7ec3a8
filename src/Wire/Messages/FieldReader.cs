using System.Buffers.Binary;
using MessagePack;

namespace Ublk.Wire.Messages;

/// <summary>
/// Reads the fields of one message from contiguous bytes. Reading stops at the first truncated or invalid
/// field, and every later field reads as zero, so a decoder needs no branches and checks once at the end.
/// </summary>
public ref partial struct FieldReader
{
    // MessagePack type bytes: positive fixint, fixarray, uint8.
    private const byte LastOwn = 0x7f, FirstArray = 0x90, FirstUnsigned = 0xcc;

    private ReadOnlySpan<byte> _bytes;
    private int _position;

    /// <summary>
    /// Tokens read and tokens known to be in the message, heads of arrays among them; each has at least one
    /// byte.
    /// </summary>
    private int _readCount, _knownCount;

    /// <summary>Begins at the first byte of a message.</summary>
    /// <param name="bytes">The bytes received so far; may extend beyond the message.</param>
    internal FieldReader(ReadOnlySpan<byte> bytes)
    {
        _bytes = bytes;
        LimitBytes = MessageLimits.MaxHeadBytes;
        Kind = MessageKind.None;
    }

    /// <summary>Starts at the first field after the kind, in a head that is already validated.</summary>
    internal FieldReader(ReadOnlySpan<byte> head, MessageKind kind, int position)
        : this(head)
    {
        Kind = kind;
        _position = position;
    }

    /// <summary>Maximum length of the head.</summary>
    internal int LimitBytes { get; private set; }

    /// <summary>The message kind; None until it is known.</summary>
    internal MessageKind Kind { get; private set; }

    /// <summary>Offset of the kind field.</summary>
    internal int KindPosition { get; private set; }

    /// <summary>The error; None if there is none.</summary>
    internal ProtocolErrorReason Reason { get; private set; }

    /// <summary>Where the wrong field begins.</summary>
    internal int ErrorPosition { get; private set; }

    /// <summary>
    /// The minimum number of bytes, from the start of the message, needed to complete it; 0 as long as the
    /// input is sufficient.
    /// </summary>
    internal int NeededBytes { get; private set; }

    /// <summary>Length of the payload.</summary>
    internal int PayloadBytes { get; private set; }

    /// <summary>Bytes read.</summary>
    internal readonly int Position => _position;

    /// <summary>All fields of the message have been read.</summary>
    internal readonly bool IsComplete => _readCount == _knownCount && !HasEnded;

    private readonly bool HasEnded => Reason != ProtocolErrorReason.None || NeededBytes != 0;

    /// <summary>Reads how many fields the message has, and its kind.</summary>
    /// <returns>The number of fields, including the kind.</returns>
    internal int Begin()
    {
        // Fast path for the usual encoding: one byte each for the count and the kind.
        if (_bytes.Length > 1 && _bytes[0] - FirstArray is > 0 and <= MessageLimits.MaxFieldCount &&
            _bytes[1] <= LastOwn)
        {
            (_position, _readCount, KindPosition, Kind) = (2, 2, 1, (MessageKind)_bytes[1]);
            return _bytes[0] - FirstArray;
        }

        int count = ArrayHeader(ProtocolErrorReason.NotAMessage);
        if (count is 0 or > MessageLimits.MaxFieldCount)
        {
            Fail(count == 0 ? ProtocolErrorReason.NotAMessage : ProtocolErrorReason.WrongFieldCount, 0);
        }

        KindPosition = _position;
        ulong kind = Integer(ulong.MaxValue, ProtocolErrorReason.NotAMessage);
        Kind = kind <= byte.MaxValue ? (MessageKind)kind : MessageKind.None;

        return count;
    }

    /// <summary>Sets the message's field count and maximum length.</summary>
    internal void Expect(int fieldCount, int limitBytes)
    {
        _knownCount = 1 + fieldCount;
        LimitBytes = limitBytes;
        if (_bytes.Length > limitBytes)
        {
            _bytes = _bytes[..limitBytes];
        }
    }

    /// <summary>Reads an integer.</summary>
    /// <param name="max">Maximum value.</param>
    public ulong Integer(ulong max)
    {
        // Fast path: one byte, or an unsigned form with enough input left to read eight bytes.
        ReadOnlySpan<byte> rest = _bytes[_position..];
        if (rest.Length > sizeof(ulong))
        {
            uint code = rest[0];
            ulong value = code;
            int size = 1;
            if (code - FirstUnsigned < 4)
            {
                int bytes = 1 << (int)(code & 3);
                value = BinaryPrimitives.ReadUInt64BigEndian(rest[1..]) >> (64 - (8 * bytes));
                size += bytes;
            }

            if ((code <= LastOwn || size > 1) && value <= max)
            {
                _position += size;
                _readCount++;
                return value;
            }
        }

        return Integer(max, ProtocolErrorReason.WrongType);
    }

    /// <summary>Stops reading with an error, unless reading has already stopped.</summary>
    /// <param name="position">Where the wrong field begins.</param>
    internal void Fail(ProtocolErrorReason reason, int position)
    {
        if (!HasEnded)
        {
            Reason = reason;
            ErrorPosition = position;
            Stop();
        }
    }

    /// <summary>Ends the reading if fields contradict each other.</summary>
    /// <param name="isConsistent">Whether the fields are consistent.</param>
    public void Require(bool isConsistent)
    {
        if (!isConsistent)
        {
            Fail(ProtocolErrorReason.Contradiction, _position);
        }
    }

    private ulong Integer(ulong max, ProtocolErrorReason mismatch)
    {
        ReadOnlySpan<byte> rest = _bytes[_position..];
        DecodeResult result = MessagePackPrimitives.TryReadUInt64(rest, out ulong value, out int size);
        bool isNegative = result == DecodeResult.TokenMismatch &&
            MessagePackPrimitives.TryReadInt64(rest, out _, out _) == DecodeResult.Success;
        if (isNegative || (result == DecodeResult.Success && value > max))
        {
            Fail(ProtocolErrorReason.OutOfRange, _position);
            return 0;
        }

        return Accept(result, size, mismatch) ? value : 0;
    }

    private bool Accept(DecodeResult result, int size, ProtocolErrorReason mismatch)
    {
        if (result == DecodeResult.Success)
        {
            _position += size;
            _readCount++;
            return true;
        }

        if (result == DecodeResult.TokenMismatch)
        {
            Fail(mismatch, _position);
        }
        else
        {
            NeedMore(size, followingCount: _knownCount - _readCount - 1);
        }

        return false;
    }

    private void NeedMore(int size, int followingCount)
    {
        if (HasEnded)
        {
            return;
        }

        int needed = _position + size + Math.Max(followingCount, 0);
        if (needed > LimitBytes)
        {
            Fail(ProtocolErrorReason.TooLong, _position);
            return;
        }

        NeededBytes = needed;
        Stop();
    }

    private void Stop()
    {
        _bytes = default;
        _position = 0;
    }
}
