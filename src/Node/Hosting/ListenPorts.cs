using System.Net;
using System.Net.Sockets;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Hosting;

/// <summary>A node's listening endpoints: its advertised ports on the daemon's listen address.</summary>
internal static class ListenPorts
{
    /// <summary>The local endpoint for one of the node's advertised endpoints.</summary>
    public static IPEndPoint At(IPAddress listen, EndPoint own) => new(
        listen.Equals(IPAddress.Any) && own.AddressFamily == AddressFamily.InterNetworkV6
            ? IPAddress.IPv6Any : listen,
        own is IPEndPoint ip ? ip.Port : ((DnsEndPoint)own).Port);

    /// <summary>
    /// Checks that all ports can be bound, before any step that could not be undone without them.
    /// </summary>
    /// <exception cref="CommandException">A port cannot be bound.</exception>
    public static void Require(NodeSettings settings, NodeContact contact)
    {
        (IPAddress listen, string address) = (settings.Listen, contact.Address);
        if (contact.DataAddress is { } data && !HostPort.IsWildcard(listen))
        {
            throw new CommandException(ExitCode.Usage,
                $"the daemon listens only at {listen}, so it cannot also use the data address {data}",
                "start it without --listen, or with --data-address ''");
        }

        foreach (EndPoint port in (EndPoint[])
            [NodePorts.Sessions(address), NodePorts.Http(address), NodePorts.Log(address)])
        {
            Require(At(listen, port),
                "choose other ports with --address HOST:PORT, another address with the daemon's " +
                "--listen, or stop the process that uses the port");
        }

        if (settings.Nvme is { } nvme)
        {
            Require(nvme, "give the setting nvme another address or port, or stop what uses that port");
        }
    }

    /// <summary>Waits for a start that binds a port, which may have been taken since the check.</summary>
    /// <exception cref="CommandException">The port cannot be bound.</exception>
    public static async Task<T> BoundAsync<T>(IPEndPoint place, Task<T> start)
    {
        try
        {
            return await start;
        }
        catch (Exception wrapper) when (wrapper.GetBaseException() is SocketException failure)
        {
            throw Refusal(place, failure, "stop the process that uses the port, and restart the daemon");
        }
    }

    private static CommandException Refusal(IPEndPoint place, SocketException failure, string advice) =>
        new(PublicListener.CodeOf(failure), $"cannot listen at {place}: {failure.Message}", advice);

    private static void Require(IPEndPoint place, string advice)
    {
        using var socket = new Socket(place.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            socket.Bind(place);
        }
        catch (SocketException failure)
        {
            throw Refusal(place, failure, advice);
        }
    }
}
