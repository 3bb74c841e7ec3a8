using System.Net.Sockets;

namespace Ublk.Uring.Native;

/// <summary>Sockets to the kernel, for which the runtime has no address family.</summary>
public static class Netlink
{
    // AF_NETLINK, SOCK_RAW and NETLINK_GENERIC.
    private const int Family = 16, Raw = 3, Generic = 16;

    /// <summary>Opens a socket of generic netlink; what is sent on it goes to the kernel.</summary>
    /// <exception cref="SystemCallException">The kernel refuses.</exception>
    public static Socket OpenGeneric() => new(new SafeSocketHandle(
        Libc.Check("open a netlink socket", Libc.Socket(Family, Raw | Libc.CloseOnExec, Generic)),
        ownsHandle: true));
}
