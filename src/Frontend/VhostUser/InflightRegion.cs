using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Frontend.VhostUser;

/// <summary>
/// Memory that the front-end keeps for the next daemon, with the requests that were taken and not answered.
/// docs/internals/frontends.md has its format.
/// </summary>
internal sealed class InflightRegion : IDisposable
{
    /// <summary>In a queue's part, a byte for each descriptor follows the index of the used ring.</summary>
    public const int FlagsOffset = 8;

    private const int HeaderBytes = 64;

    // With virtio-mmio, a guest may choose this size whatever QEMU has told us.
    private const int LeastQueueSize = 1024;

    private const ulong Format = 0x31_46_49_4B_4C_42_55_51; // "QUBLKIF1"

    private readonly ForeignMemory _memory;
    private readonly int _queues;
    private readonly int _queueSize;

    /// <summary>Takes the region that a message passes.</summary>
    public InflightRegion(VhostUserMessage message)
    {
        (_queues, _queueSize) = (message.UInt16(16), message.UInt16(18));
        _memory = message.MapFile(0, (ulong)BytesOf(_queues, _queueSize));
    }

    /// <summary>The attachment that has made it; null if another program has.</summary>
    public ulong? Generation => _memory.At<ulong>(0) == Format ? _memory.At<ulong>(sizeof(ulong)) : null;

    /// <summary>Replies to a request for a new region.</summary>
    public static VhostUserMessage Create(VhostUserMessage request, ulong generation)
    {
        long length = BytesOf(request.UInt16(16), request.UInt16(18));
        FileHandle file = PassedFiles.CreateMemory("qublk-inflight", length);
        _ = file.WriteAt([.. BitConverter.GetBytes(Format), .. BitConverter.GetBytes(generation)], 0);
        return request.Reply(
            [.. BitConverter.GetBytes(length), .. new byte[8], .. request.Payload[16..]], file);
    }

    /// <summary>The part of a queue.</summary>
    public IoBuffer PartOf(int queue, int size) => queue < _queues && size <= RoomOf(_queueSize)
        ? _memory.Slice(BytesOf(queue, _queueSize), FlagsOffset + size)
        : throw new VhostUserException($"queue {queue} does not fit the region for requests in flight");

    public void Dispose() => _memory.Dispose();

    private static int RoomOf(int queueSize) => Math.Max(queueSize + 7 & ~7, LeastQueueSize);

    private static long BytesOf(int queues, int queueSize) =>
        HeaderBytes + (long)queues * (FlagsOffset + RoomOf(queueSize));
}
