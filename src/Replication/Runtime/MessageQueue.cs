using System.Buffers;
using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>Gives back one share of a block.</summary>
internal delegate void ReleasePayload(in IoBuffer payload);

/// <summary>
/// Ordered messages that wait in this process. Heads are encoded in the wire format, so the receiver sees
/// what a remote peer would send; payloads pass by reference. Used on one thread; does not allocate after
/// reaching its peak size.
/// </summary>
/// <param name="release">Returns the payload of a dropped message.</param>
internal sealed class MessageQueue(ReleasePayload release)
{
    private const int InitialBytes = 4 << 10;

    private readonly Queue<Frame> _frames = new(64);
    private byte[] _bytes = new byte[InitialBytes];
    private int _start;
    private int _end;

    /// <summary>Whether no message is queued.</summary>
    public bool IsEmpty => _frames.Count == 0;

    /// <summary>Sends a message.</summary>
    /// <param name="payload">Its payload, if any; ownership passes to the queue.</param>
    /// <typeparam name="T">Type of the message.</typeparam>
    public void Put<T>(in T message, in IoBuffer payload) where T : struct, IMessage<T>, allows ref struct
    {
        // A message with a list may be very long, but seldom is.
        byte[]? lent = T.MaxBytes > InitialBytes ? ArrayPool<byte>.Shared.Rent(T.MaxBytes) : null;
        int length = lent is null ? T.MaxBytes : MessageWriter.Write(message, lent);
        if (_bytes.Length - _end < length)
        {
            Array.Resize(ref _bytes, Math.Max(2 * _bytes.Length, _end + length));
        }

        if (lent is null)
        {
            length = MessageWriter.Write(message, _bytes.AsSpan(_end));
        }
        else
        {
            lent.AsSpan(0, length).CopyTo(_bytes.AsSpan(_end));
            ArrayPool<byte>.Shared.Return(lent);
        }

        _frames.Enqueue(new Frame(length, payload));
        _end += length;
    }

    /// <summary>Takes the oldest message; it is valid until <see cref="Done"/>.</summary>
    /// <param name="payload">Its payload; ownership passes to the caller.</param>
    /// <exception cref="InvalidOperationException">The message is malformed, which is a bug.</exception>
    public MessageHead Dequeue(out IoBuffer payload)
    {
        Frame frame = _frames.Dequeue();
        payload = frame.Payload;
        MessageHead head = MessageParser.Parse(_bytes.AsSpan(_start, frame.LengthBytes));
        _start += frame.LengthBytes;
        return head.Outcome == ParseOutcome.Complete && head.PayloadBytes == payload.LengthBytes
            ? head
            : throw new InvalidOperationException(
                $"{head.Kind} with {payload.LengthBytes} bytes of payload is {head.Outcome}, " +
                $"{head.PayloadBytes}: {head.Error.Reason}");
    }

    /// <summary>The message that was taken has been dealt with.</summary>
    public void Done()
    {
        // A backlog may not become empty for a long time.
        if (IsEmpty || _start > _bytes.Length / 2)
        {
            _bytes.AsSpan(_start.._end).CopyTo(_bytes);
            (_start, _end) = (0, _end - _start);
        }
    }

    /// <summary>Drops all queued messages.</summary>
    public void Clear()
    {
        while (_frames.TryDequeue(out Frame frame))
        {
            _start += frame.LengthBytes;
            if (frame.Payload.LengthBytes > 0)
            {
                release(frame.Payload);
            }
        }
    }

    private readonly record struct Frame(int LengthBytes, IoBuffer Payload);
}
