using System.Net.Sockets;

namespace Ublk.Uring.Native;

/// <summary>Sockets to the kernel, for which the runtime has no address family.</summary>
public static class Netlink
{
    // AF_NETLINK, SOCK_RAW, NETLINK_GENERIC and NETLINK_ROUTE.
    private const int Family = 16, Raw = 3, Generic = 16, Route = 0;

    /// <summary>Opens a socket of generic netlink; what is sent on it goes to the kernel.</summary>
    /// <exception cref="SystemCallException">The kernel refuses.</exception>
    public static Socket OpenGeneric() => Open(Generic);

    /// <summary>The same for the configuration of the network, as in rtnetlink(7).</summary>
    /// <exception cref="SystemCallException">The kernel refuses.</exception>
    public static Socket OpenRoute() => Open(Route);

    private static Socket Open(int protocol) => new(new SafeSocketHandle(
        Libc.Check("open a netlink socket", Libc.Socket(Family, Raw | Libc.CloseOnExec, protocol)),
        ownsHandle: true));
}
