using System.Buffers.Binary;
using System.Net.Sockets;
using System.Threading.Channels;

namespace Ublk.Tests.Vm;

/// <summary>
/// An Ethernet switch for the VMs of a test. Each connects to its unix socket and sends frames with a
/// four-byte length prefix, as in QEMU's "-netdev stream". A VM that does not read loses frames once its
/// queue is full, and delays no other.
/// </summary>
internal sealed class FrameSwitch : IDisposable
{
    private const int LengthBytes = 4;
    private const int AddressBytes = 6;
    // QEMU's own limit is a little higher.
    private const int MaxFrameBytes = 65536 + 128;
    private const int MaxQueuedFrames = 4096;

    private readonly Socket _listener = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
    private readonly Lock _lock = new();
    private readonly List<Channel<byte[]>> _cables = [];
    private readonly Dictionary<ulong, Channel<byte[]>> _places = [];

    /// <summary>Starts the switch.</summary>
    /// <param name="path">Where its socket is to be.</param>
    public FrameSwitch(string path)
    {
        _listener.Bind(new UnixDomainSocketEndPoint(path));
        _listener.Listen();
        _ = AcceptAsync();
    }

    public void Dispose() => _listener.Dispose();

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
            {
                _ = ServeAsync(new NetworkStream(await _listener.AcceptAsync(), ownsSocket: true));
            }
        }
        catch (Exception end) when (end is SocketException or ObjectDisposedException)
        {
            // The test is over; cables end with their machines.
        }
    }

    private async Task ServeAsync(NetworkStream stream)
    {
        var cable = Channel.CreateBounded<byte[]>(
            new BoundedChannelOptions(MaxQueuedFrames) { FullMode = BoundedChannelFullMode.DropWrite });
        lock (_lock)
        {
            _cables.Add(cable);
        }

        Task sending = SendAsync(stream, cable.Reader);
        try
        {
            using var buffered = new BufferedStream(stream, 2 * MaxFrameBytes);
            byte[] head = new byte[LengthBytes];
            while (true)
            {
                await buffered.ReadExactlyAsync(head);
                int length = BinaryPrimitives.ReadInt32BigEndian(head);
                if (length is < 2 * AddressBytes or > MaxFrameBytes)
                {
                    throw new IOException($"a frame of {length} bytes");
                }

                byte[] frame = new byte[LengthBytes + length];
                head.CopyTo(frame, 0);
                await buffered.ReadExactlyAsync(frame.AsMemory(LengthBytes));
                Forward(cable, frame);
            }
        }
        catch (IOException)
        {
            // The machine is off.
        }

        Unplug(cable);
        await sending;
    }

    private static async Task SendAsync(NetworkStream stream, ChannelReader<byte[]> frames)
    {
        try
        {
            await foreach (byte[] frame in frames.ReadAllAsync())
            {
                await stream.WriteAsync(frame);
            }
        }
        catch (IOException)
        {
            // The VM is off, which its reader will notice.
        }
    }

    private void Forward(Channel<byte[]> from, byte[] frame)
    {
        ulong target = AddressAt(frame, LengthBytes);
        lock (_lock)
        {
            _places[AddressAt(frame, LengthBytes + AddressBytes)] = from;
            if (_places.TryGetValue(target, out Channel<byte[]>? place))
            {
                _ = place.Writer.TryWrite(frame);
                return;
            }

            foreach (Channel<byte[]> cable in _cables)
            {
                _ = cable != from && cable.Writer.TryWrite(frame);
            }
        }
    }

    private void Unplug(Channel<byte[]> cable)
    {
        lock (_lock)
        {
            _ = _cables.Remove(cable);
            foreach (ulong address in _places.Where(place => place.Value == cable).Select(place => place.Key)
                .ToArray())
            {
                _ = _places.Remove(address);
            }
        }

        cable.Writer.Complete();
    }

    private static ulong AddressAt(byte[] frame, int offset) =>
        BinaryPrimitives.ReadUInt64BigEndian(frame.AsSpan(offset)) >> 16;
}
