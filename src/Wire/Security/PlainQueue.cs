using Ublk.Uring;
using Ublk.Wire.Transport;

namespace Ublk.Wire.Security;

/// <summary>
/// Output that waits to be encrypted, in order: written bytes, and payload by reference. Taking never calls
/// an owner, who might write while a record is half made; <see cref="ReturnPayloads"/> does. Used by one
/// thread at a time.
/// </summary>
internal sealed class PlainQueue
{
    private readonly ByteQueue _text = new();
    private readonly Queue<Part> _payloads = new();
    private readonly Queue<Part> _taken = new();
    private bool _isLent;

    /// <summary>All bytes ever added.</summary>
    public long AddedBytes { get; private set; }

    /// <summary>All bytes ever taken.</summary>
    public long TakenBytes { get; private set; }

    /// <summary>Bytes that wait.</summary>
    public long PendingBytes => AddedBytes - TakenBytes;

    /// <summary>The whole length of the payload that the next byte belongs to; 0 if there is none.</summary>
    public int NextPayloadBytes =>
        _payloads.TryPeek(out Part next) && next.At <= TakenBytes ? next.Payload.LengthBytes : 0;

    /// <summary>What is left of that payload.</summary>
    public int RestOfPayloadBytes =>
        _payloads.TryPeek(out Part next) && next.At <= TakenBytes ? (int)(next.End - TakenBytes) : 0;

    /// <summary>Returns memory to write into; it stays valid while earlier bytes are taken.</summary>
    public Memory<byte> Room(int minBytes)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(minBytes);
        _isLent = true;
        return _text.Room(Math.Max(minBytes, 1));
    }

    /// <summary>Adds bytes written into that memory, which is then no longer lent.</summary>
    public void Advance(int bytes)
    {
        _text.Add(bytes);
        _isLent = false;
        AddedBytes += bytes;
    }

    /// <summary>Adds a payload.</summary>
    public void Append(in IoBuffer payload, IPayloadOwner owner)
    {
        _payloads.Enqueue(new Part(AddedBytes, payload, owner));
        AddedBytes += payload.LengthBytes;
    }

    /// <summary>Takes bytes of the next payload in place; valid until <see cref="ReturnPayloads"/>.</summary>
    /// <param name="bytes">At most <see cref="RestOfPayloadBytes"/>.</param>
    public IoBuffer TakePayload(int bytes)
    {
        Part next = _payloads.Peek();
        IoBuffer taken = next.Payload.Slice((int)(TakenBytes - next.At), bytes);
        TakenBytes += bytes;
        if (TakenBytes == next.End)
        {
            _taken.Enqueue(_payloads.Dequeue());
        }

        return taken;
    }

    /// <summary>Copies the next bytes together, and returns how many.</summary>
    /// <param name="to">The destination.</param>
    /// <param name="longPayloadBytes">Copying stops before a payload of this length or more.</param>
    public int Gather(Span<byte> to, int longPayloadBytes)
    {
        int filled = 0;
        while (filled < to.Length && PendingBytes > 0 && NextPayloadBytes < longPayloadBytes)
        {
            int count = Math.Min(to.Length - filled, RestOfPayloadBytes);
            if (count > 0)
            {
                TakePayload(count).Span.CopyTo(to[filled..]);
            }
            else
            {
                long endOfText = _payloads.TryPeek(out Part next) ? next.At : AddedBytes;
                count = (int)Math.Min(to.Length - filled, endOfText - TakenBytes);
                _text.MoveTo(to.Slice(filled, count));
                TakenBytes += count;
            }

            filled += count;
        }

        return filled;
    }

    /// <summary>Takes everything, for a connection that has failed.</summary>
    public void Drop()
    {
        while (_payloads.TryDequeue(out Part part))
        {
            _taken.Enqueue(part);
        }

        _text.Drop(_text.Count);
        TakenBytes = AddedBytes;
    }

    /// <summary>Notifies the owners of payloads that were taken whole. They may add more at once.</summary>
    public void ReturnPayloads()
    {
        if (_text.Count == 0 && !_isLent)
        {
            _text.Clear();
        }

        while (_taken.TryDequeue(out Part part))
        {
            part.Owner.OnPayloadSent(part.Payload);
        }
    }

    /// <summary>A payload, and the number of bytes that precede it in the stream.</summary>
    private readonly record struct Part(long At, IoBuffer Payload, IPayloadOwner Owner)
    {
        public long End => At + Payload.LengthBytes;
    }
}
