using System.Buffers.Binary;
using System.ComponentModel;
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Uring.Native;

namespace Ublk.Node.Services.Host;

/// <summary>
/// A service's address on an interface of this host. It is renewed twice a second, so this speaks
/// rtnetlink(7) instead of running ip(8).
/// </summary>
/// <param name="Hardware">The interface's Ethernet address; of another length if it has none.</param>
internal sealed record FloatingAddress(IPAddress Address, int Interface, byte[] Hardware)
{
    // RTM_NEWADDR and RTM_DELADDR; NLM_F_REQUEST | NLM_F_ACK, and NLM_F_REPLACE | NLM_F_CREATE.
    private const ushort Add = 20, Delete = 21, Request = 0x5, Replaces = 0x500;

    // IFA_ADDRESS, IFA_LOCAL and IFA_CACHEINFO.
    private const ushort PeerAttribute = 1, LocalAttribute = 2, LifetimeAttribute = 6;

    // IFA_F_NODAD: the holder has asked its neighbours, and the kernel would take a second to ask again.
    private const byte IsUnique = 0x02;
    private const int HeaderBytes = 16;

    public bool IsV6 => Address.AddressFamily == AddressFamily.InterNetworkV6;

    /// <summary>Why no client can reach the interface, to follow the node's name; null if they can.</summary>
    public string? LinkProblem { get; private init; }

    /// <summary>Whether any interface of this host had the address when it was looked for.</summary>
    public bool WasHere { get; private init; }

    // With the subnet's prefix it could become the interface's primary address, and the kernel would remove
    // the host's own address with it.
    private byte PrefixBits => (byte)(IsV6 ? 128 : 32);

    // AF_INET6 or AF_INET.
    private byte Family => (byte)(IsV6 ? 10 : 2);

    /// <param name="text">An address that <see cref="ServiceRules"/> accepts.</param>
    /// <exception cref="CommandException">
    /// This host cannot have it; the text follows the node's name.
    /// </exception>
    public static FloatingAddress Find(string text) =>
        TryFind(text, out string problem) ?? throw new CommandException(ExitCode.Usage, problem);

    /// <summary>The same, but null for a problem.</summary>
    public static FloatingAddress? TryFind(string text, out string problem)
    {
        (IPAddress address, int? bits, string? chosen) = ServiceAddress.Parse(text)!;
        NetworkInterface[] wires = NetworkInterface.GetAllNetworkInterfaces();
        (NetworkInterface Wire, UnicastIPAddressInformation Own)[] all = [.. AddressesOf(wires)];
        (NetworkInterface Wire, IPNetwork Subnet)[] near =
        [
            .. from one in all
               let subnet = new IPNetwork(one.Own.Address, one.Own.PrefixLength)
               where subnet.Contains(address) && !IsFloating(one.Own)
               where chosen is null || one.Wire.Name == chosen
               orderby subnet.PrefixLength descending
               select (one.Wire, subnet),
        ];

        // A shorter prefix says that the operator has a larger subnet in mind.
        bool Fits(IPNetwork subnet) => !(bits < subnet.PrefixLength) && !IsReserved(address, subnet);
        NetworkInterface? wire = near is [] ? Array.Find(wires, one => one.Name == chosen)
            : Array.Find(near, one => Fits(one.Subnet)).Wire;
        problem = (near, chosen) switch
        {
            ([.., var last], _) => $"cannot have {text} in its subnet {last.Subnet}",
            (_, null) => $"has no interface in the subnet of {text}",
            _ => $"has no interface {chosen}",
        };
        if (wire is null)
        {
            return null;
        }

        IPInterfaceProperties properties = wire.GetIPProperties();
        int index = address.AddressFamily == AddressFamily.InterNetwork
            ? properties.GetIPv4Properties().Index : properties.GetIPv6Properties().Index;
        return new(address, index, wire.GetPhysicalAddress().GetAddressBytes())
        {
            LinkProblem = wire.OperationalStatus == OperationalStatus.Down
                ? $"has no carrier on {wire.Name}, the interface for {address}" : null,
            WasHere = Array.Exists(all, one => one.Own.Address.Equals(address)),
        };

        bool IsFloating(UnicastIPAddressInformation own) =>
            own.Address.Equals(address) && own.PrefixLength == 8 * address.GetAddressBytes().Length;
    }

    /// <summary>Whether any interface of this host has an address now.</summary>
    public static bool IsHere(IPAddress address) =>
        AddressesOf(NetworkInterface.GetAllNetworkInterfaces()).Any(one => one.Own.Address.Equals(address));

    /// <summary>Adds or renews it. The kernel removes it when its lifetime is over.</summary>
    /// <exception cref="IOException">The kernel refuses.</exception>
    public void Keep(uint lifetimeSeconds)
    {
        // An IPv6 address that is still preferred would become the source of the host's own connections.
        byte[] lifetimes =
        [
            .. BitConverter.GetBytes(IsV6 ? 0 : lifetimeSeconds), .. BitConverter.GetBytes(lifetimeSeconds),
            .. new byte[8],
        ];
        if (Send(Add, Request | Replaces, AttributeOf(LifetimeAttribute, lifetimes)) is not 0 and int error)
        {
            throw new IOException($"cannot add the address {Address}: {new Win32Exception(-error).Message}");
        }
    }

    /// <summary>Removes it, if it has not expired.</summary>
    public void Remove() => _ = Send(Delete, Request, []);

    /// <summary>Whether another machine has told the kernel lately that it has this address.</summary>
    public bool HasAnsweredWithin(TimeSpan time)
    {
        // RTM_GETNEIGH, NDA_DST and NDA_CACHEINFO, which begins with that age in hundredths of a second.
        const ushort GetNeighbour = 30, Destination = 1, Ages = 3, Error = 2;
        const int NeighbourBytes = 12;
        byte[] reply = Exchange(GetNeighbour, Request,
        [
            Family, 0, 0, 0, .. BitConverter.GetBytes(Interface), 0, 0, 0, 0,
            .. AttributeOf(Destination, Address.GetAddressBytes()),
        ]);
        int end = BitConverter.ToUInt16(reply, 4) == Error ? 0 : BitConverter.ToInt32(reply);
        int PaddedLength(int at) => (BitConverter.ToUInt16(reply, at) + 3) & ~3;
        for (int at = HeaderBytes + NeighbourBytes; at < end; at += PaddedLength(at))
        {
            if (BitConverter.ToUInt16(reply, at + 2) == Ages)
            {
                return BitConverter.ToUInt32(reply, at + 4) * 10.0 <= time.TotalMilliseconds;
            }
        }

        return false;
    }

    private static IEnumerable<(NetworkInterface Wire, UnicastIPAddressInformation Own)> AddressesOf(
        NetworkInterface[] wires) =>
        wires.SelectMany(wire => wire.GetIPProperties().UnicastAddresses, (wire, own) => (wire, own));

    // The first and the last address of an IPv4 subnet.
    private static bool IsReserved(IPAddress address, IPNetwork subnet)
    {
        if (address.AddressFamily != AddressFamily.InterNetwork || subnet.PrefixLength > 30)
        {
            return false;
        }

        uint mask = uint.MaxValue >> subnet.PrefixLength;
        uint host = BinaryPrimitives.ReadUInt32BigEndian(address.GetAddressBytes()) & mask;
        return host == 0 || host == mask;
    }

    private static byte[] AttributeOf(ushort kind, byte[] value) =>
        [.. BitConverter.GetBytes((ushort)(4 + value.Length)), .. BitConverter.GetBytes(kind), .. value];

    // Returns 0, or a negative error number.
    private int Send(ushort kind, ushort flags, byte[] attributes)
    {
        byte[] body =
        [
            Family, PrefixBits, IsV6 ? IsUnique : (byte)0, 0,
            .. BitConverter.GetBytes(Interface),
            .. AttributeOf(LocalAttribute, Address.GetAddressBytes()),
            .. AttributeOf(PeerAttribute, Address.GetAddressBytes()), .. attributes,
        ];
        return BitConverter.ToInt32(Exchange(kind, flags, body), HeaderBytes);
    }

    private static byte[] Exchange(ushort kind, ushort flags, byte[] body)
    {
        byte[] message =
        [
            .. BitConverter.GetBytes(HeaderBytes + body.Length), .. BitConverter.GetBytes(kind),
            .. BitConverter.GetBytes(flags), .. new byte[8], .. body,
        ];
        using Socket kernel = Netlink.OpenRoute();
        _ = kernel.Send(message);
        byte[] reply = new byte[1024];
        _ = kernel.Receive(reply);
        return reply;
    }
}
