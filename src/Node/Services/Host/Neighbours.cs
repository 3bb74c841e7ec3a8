using System.Net;
using System.Net.Sockets;

namespace Ublk.Node.Services.Host;

/// <summary>
/// Asks the machines on a floating address's link whether one of them has it, and tells them that this host
/// has it now. Sources: RFC 826 and RFC 5227 for ARP, and RFC 4861 for IPv6. It needs CAP_NET_RAW.
/// </summary>
internal sealed class Neighbours : IDisposable
{
    private const short Arp = 0x0806;
    private const byte Solicitation = 135, Advertisement = 136, Overrides = 0x20;
    private const int EthernetBytes = 6, ArpSenderAt = 14, TargetAt = 8;

    // A machine on the same link answers within a millisecond or two.
    private static readonly TimeSpan s_answerLimit = TimeSpan.FromMilliseconds(100);

    private readonly FloatingAddress _own;
    private readonly byte[] _address;
    private readonly Socket _socket;

    public Neighbours(FloatingAddress own)
    {
        (_own, _address) = (own, own.Address.GetAddressBytes());
        _socket = own.IsV6 ? new(AddressFamily.InterNetworkV6, SocketType.Raw, ProtocolType.IcmpV6)
            : new(AddressFamily.Packet, SocketType.Dgram,
                (ProtocolType)(ushort)IPAddress.HostToNetworkOrder(Arp));
        if (own.IsV6)
        {
            // Neighbours ignore a message that a router may have passed on.
            _socket.SetSocketOption(SocketOptionLevel.IPv6, SocketOptionName.MulticastTimeToLive, 255);
        }
    }

    public async Task<bool> IsTakenAsync(TimeProvider time)
    {
        Send(
            _own.IsV6 ? [Solicitation, .. new byte[7], .. _address, 1, 1, .. _own.Hardware]
                : ArpFrom(new byte[4]),
            isQuestion: true);
        using var late = new CancellationTokenSource(s_answerLimit, time);
        byte[] packet = new byte[1500];
        try
        {
            while (true)
            {
                int length = await _socket.ReceiveAsync(packet, late.Token);
                if (IsClaim(packet.AsSpan(0, length)))
                {
                    return true;
                }
            }
        }
        catch (OperationCanceledException)
        {
            return false;
        }
    }

    public void Announce() => Send(
        _own.IsV6 ? [Advertisement, 0, 0, 0, Overrides, 0, 0, 0, .. _address, 2, 1, .. _own.Hardware]
            : ArpFrom(_address),
        isQuestion: false);

    public void Dispose() => _socket.Dispose();

    private bool IsClaim(ReadOnlySpan<byte> packet) => _own.IsV6
        ? packet is [Advertisement, ..] && packet.Length > TargetAt && packet[TargetAt..].StartsWith(_address)
        : packet.Length > ArpSenderAt && packet[ArpSenderAt..].StartsWith(_address);

    // A request, on Ethernet, for the IPv4 address.
    private byte[] ArpFrom(byte[] sender) =>
    [
        0, 1, 8, 0, EthernetBytes, 4, 0, 1,
        .. _own.Hardware, .. sender, .. new byte[EthernetBytes], .. _address,
    ];

    private void Send(byte[] packet, bool isQuestion)
    {
        try
        {
            if (_own.Hardware.Length == EthernetBytes)
            {
                SendOnEthernet(packet, isQuestion);
            }
        }
        catch (SocketException)
        {
            // The link is down, so there is no neighbour now.
        }
    }

    private void SendOnEthernet(byte[] packet, bool isQuestion)
    {
        if (_own.IsV6)
        {
            // The group of those who may have the address, or that of all nodes.
            byte[] group = isQuestion ? [0xFF, 2, .. new byte[9], 1, 0xFF, .. _address[^3..]]
                : [0xFF, 2, .. new byte[13], 1];
            _ = _socket.SendTo(packet, new IPEndPoint(new IPAddress(group, _own.Interface), 0));
            return;
        }

        // A struct sockaddr_ll after its family, with the broadcast address; see packet(7).
        byte[] link =
        [
            Arp >> 8, Arp & 0xFF, .. BitConverter.GetBytes(_own.Interface), 0, 0, 0, EthernetBytes,
            .. Enumerable.Repeat(byte.MaxValue, EthernetBytes), 0, 0,
        ];
        var everyone = new SocketAddress(AddressFamily.Packet, 2 + link.Length);
        link.CopyTo(everyone.Buffer[2..]);
        _ = _socket.SendTo(packet, SocketFlags.None, everyone);
    }
}
