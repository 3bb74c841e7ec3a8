using System.Runtime.InteropServices;
using Ublk.Uring;

namespace Ublk.Frontend.VhostUser;

/// <summary>
/// The buffers of one request, as one sequence of bytes: first those that the device reads, then those that
/// it writes. Each descriptor is read once, so a guest that changes it later changes nothing.
/// Source: virtio 1.2, section 2.7.5.
/// </summary>
internal sealed class DescriptorChain(GuestMemory memory)
{
    /// <summary>What a guest is told: with a header and a status, it fits a ring of 128.</summary>
    public const int MaxDataSegments = 126;

    /// <summary>With room for buffers that lie in two regions. A longer chain stops its queue.</summary>
    public const int MaxSegments = 144;

    public const int DescriptorBytes = 16;
    public const ushort Next = 1, Write = 2, Indirect = 4;

    private readonly Segment[] _segments = new Segment[MaxSegments];
    private int _count;

    public long ReadableBytes { get; private set; }

    public long LengthBytes { get; private set; }

    /// <summary>Reads the chain that begins at a descriptor.</summary>
    /// <exception cref="VhostUserException">It is not valid.</exception>
    public void Load(ReadOnlySpan<byte> table, int index)
    {
        (_count, ReadableBytes, LengthBytes) = (0, 0, 0);
        bool isIndirect = false;
        for (int left = MaxSegments; ; left--)
        {
            if (left == 0 || index >= table.Length / DescriptorBytes)
            {
                throw new VhostUserException("a chain of descriptors is too long, or leaves its table");
            }

            Descriptor one = MemoryMarshal.Read<Descriptor>(table[(index * DescriptorBytes)..]);
            if ((one.Flags & Indirect) != 0)
            {
                table = isIndirect ? throw new VhostUserException("an indirect table has another one")
                    : memory.At(one.Address, one.Length).Span;
                (index, isIndirect) = (0, true);
                continue;
            }

            Add(one);
            if ((one.Flags & Next) == 0)
            {
                return;
            }

            index = one.NextIndex;
        }
    }

    /// <summary>The memory of a range of the chain.</summary>
    /// <param name="parts">Has room for <see cref="MaxSegments"/>.</param>
    public Span<IoBuffer> PartsOf(long offsetBytes, int lengthBytes, Span<IoBuffer> parts)
    {
        int count = 0;
        for (int i = 0; lengthBytes > 0; i++)
        {
            IoBuffer segment = _segments[i].Memory;
            if (offsetBytes < segment.LengthBytes)
            {
                int length = Math.Min(lengthBytes, segment.LengthBytes - (int)offsetBytes);
                parts[count++] = segment.Slice((int)offsetBytes, length);
                lengthBytes -= length;
            }

            offsetBytes = Math.Max(0, offsetBytes - segment.LengthBytes);
        }

        return parts[..count];
    }

    /// <summary>Logs a range of the chain after it was written.</summary>
    public void Log(long offsetBytes, int lengthBytes)
    {
        foreach ((IoBuffer part, ulong address) in _segments.AsSpan(0, memory.IsLogged ? _count : 0))
        {
            long start = Math.Max(offsetBytes, 0);
            long end = Math.Min(offsetBytes + lengthBytes, part.LengthBytes);
            memory.Log(address + (ulong)start, (int)Math.Max(end - start, 0));
            offsetBytes -= part.LengthBytes;
        }
    }

    private void Add(in Descriptor one)
    {
        if ((one.Flags & Write) == 0)
        {
            ReadableBytes += ReadableBytes == LengthBytes ? one.Length
                : throw new VhostUserException("a readable buffer follows a writable one");
        }

        LengthBytes += one.Length;
        for (ulong done = 0; done < one.Length; done += (ulong)_segments[_count++].Memory.LengthBytes)
        {
            _segments[_count < MaxSegments ? _count : throw new VhostUserException("a request is too long")] =
                new Segment(memory.At(one.Address + done, one.Length - done), one.Address + done);
        }
    }

    [StructLayout(LayoutKind.Sequential)]
    internal readonly record struct Descriptor(ulong Address, uint Length, ushort Flags, ushort NextIndex);

    [StructLayout(LayoutKind.Auto)]
    private readonly record struct Segment(IoBuffer Memory, ulong GuestAddress);
}
