using System.Runtime.CompilerServices;
using Ublk.Uring;

namespace Ublk.Wire.Transport;

/// <summary>
/// The provided buffers and the blocks of one buffer group. All transports of a loop that name the group
/// share them, so another listener costs no memory. Used on the loop's thread.
/// </summary>
internal sealed class TransportMemory : IDisposable
{
    private static readonly ConditionalWeakTable<Loop, List<TransportMemory>> s_ofLoops = [];

    private readonly List<TransportMemory> _ofLoop;
    private readonly ProvidedBuffers _buffers;
    private readonly int _count;
    private int _users;

    private TransportMemory(Loop loop, RingTransportOptions options, List<TransportMemory> ofLoop)
    {
        _buffers = new ProvidedBuffers(
            loop.Ring, options.BufferGroup, options.BufferCount, options.BufferBytes);
        _count = options.BufferCount;
        _ofLoop = ofLoop;
        ofLoop.Add(this);
    }

    public BlockPool Blocks { get; } = new();

    /// <summary>Provided buffers not yet returned to the kernel.</summary>
    public int HeldCount { get; private set; }

    /// <summary>Adds a user to a group, which is registered for the first one.</summary>
    /// <exception cref="Ublk.Uring.Native.SystemCallException">The group has other sizes.</exception>
    public static TransportMemory Join(Loop loop, RingTransportOptions options)
    {
        List<TransportMemory> ofLoop = s_ofLoops.GetValue(loop, static _ => []);
        TransportMemory memory = ofLoop.Find(known => known._buffers.Group == options.BufferGroup &&
            known._count == options.BufferCount && known._buffers.BufferBytes == options.BufferBytes) ??
            new TransportMemory(loop, options, ofLoop);
        memory._users++;
        return memory;
    }

    public ReadOnlyMemory<byte> Hold(ushort id, int lengthBytes)
    {
        HeldCount++;
        return _buffers.Memory(id, lengthBytes);
    }

    public void Return(ushort id)
    {
        HeldCount--;
        if (_users > 0)
        {
            _buffers.Return(id);
        }
    }

    /// <summary>Removes one user; the last one frees the memory.</summary>
    public void Dispose()
    {
        if (--_users == 0)
        {
            _ofLoop.Remove(this);
            _buffers.Dispose();
            Blocks.Dispose();
        }
    }
}
