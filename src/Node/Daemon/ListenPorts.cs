using System.Net;
using System.Net.Sockets;
using Ublk.Node.Common;

namespace Ublk.Node.Daemon;

/// <summary>Where a node listens: the ports of its address, at the address that its daemon has.</summary>
internal static class ListenPorts
{
    /// <summary>Where it listens for what others find at one of its ports.</summary>
    /// <param name="listen">The daemon's address.</param>
    /// <param name="own">The port, as others have it.</param>
    public static IPEndPoint At(IPAddress listen, EndPoint own) =>
        new(listen, own is IPEndPoint ip ? ip.Port : ((DnsEndPoint)own).Port);

    /// <summary>
    /// Looks whether all of them can be had, before anything is done that could not be undone without them.
    /// </summary>
    /// <param name="listen">The daemon's address.</param>
    /// <param name="address">The node's address, checked.</param>
    /// <exception cref="CommandException">One cannot.</exception>
    public static void Require(IPAddress listen, string address)
    {
        foreach (EndPoint port in (EndPoint[])
            [NodePorts.Sessions(address), NodePorts.Http(address), NodePorts.Log(address)])
        {
            IPEndPoint place = At(listen, port);
            using var socket = new Socket(place.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            try
            {
                socket.Bind(place);
            }
            catch (SocketException failure)
            {
                throw new CommandException(
                    failure.SocketErrorCode switch
                    {
                        SocketError.AddressAlreadyInUse => ExitCode.Busy,
                        SocketError.AccessDenied => ExitCode.NoPermission,
                        _ => ExitCode.Failure,
                    },
                    $"cannot listen at {place}: {failure.Message}; name other ports with --address " +
                    "HOST:PORT, another address with the daemon's --listen, or end who has it");
            }
        }
    }
}
