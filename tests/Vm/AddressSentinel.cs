using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace Ublk.Tests.Vm;

/// <summary>
/// A machine on a <see cref="FrameSwitch"/> that asks by ARP for an address, ten times a second. Each
/// question has a hardware address of its own, so two answers to one are told from answers to two.
/// </summary>
internal sealed class AddressSentinel : IDisposable
{
    private const int OperationAt = 20, SenderAt = 22, SenderAddressAt = 28;

    private readonly Socket _cable = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
    private readonly byte[] _address;
    private readonly Lock _lock = new();
    private readonly HashSet<(int Question, byte Host)> _answers = [];

    public AddressSentinel(string cable, string address)
    {
        _address = IPAddress.Parse(address).GetAddressBytes();
        _cable.Connect(new UnixDomainSocketEndPoint(cable));

        // Both end with an exception when the cable is closed.
        _ = Task.WhenAll(AskAsync(), ListenAsync());
    }

    /// <summary>The numbers of the hosts that have answered each question.</summary>
    public byte[][] Answers
    {
        get
        {
            lock (_lock)
            {
                return [.. _answers.GroupBy(one => one.Question, one => one.Host)
                    .Select(hosts => hosts.ToArray())];
            }
        }
    }

    public void Dispose() => _cable.Dispose();

    private async Task AskAsync()
    {
        for (int question = 0; ; question++)
        {
            byte[] own = [2, 0, .. BitConverter.GetBytes(question)];
            byte[] frame =
            [
                .. Enumerable.Repeat(byte.MaxValue, 6), .. own, 8, 6,
                0, 1, 8, 0, 6, 4, 0, 1, .. own, .. new byte[10], .. _address,
            ];
            _ = await _cable.SendAsync((byte[])[0, 0, 0, (byte)frame.Length, .. frame]);
            await Task.Delay(100);
        }
    }

    private async Task ListenAsync()
    {
        await using var stream = new NetworkStream(_cable);
        byte[] length = new byte[4];
        while (true)
        {
            await stream.ReadExactlyAsync(length);
            byte[] frame = new byte[BinaryPrimitives.ReadInt32BigEndian(length)];
            await stream.ReadExactlyAsync(frame);
            if (frame is [2, 0, _, _, _, _, _, _, _, _, _, _, 8, 6, ..] && frame[OperationAt + 1] == 2 &&
                frame.AsSpan(SenderAddressAt).StartsWith(_address))
            {
                lock (_lock)
                {
                    _ = _answers.Add((BitConverter.ToInt32(frame, 2), frame[SenderAt + 5]));
                }
            }
        }
    }
}
