using System.Net;
using System.Net.Sockets;

namespace Ublk.Node.Services.Host;

internal enum TcpAnswer
{
    None,
    /// <summary>A machine has the address, but nothing listens at the port.</summary>
    Refused,
    Accepted,
}

/// <summary>Opens a TCP connection, and closes it at once.</summary>
internal static class TcpProbe
{
    /// <summary>That of the discard protocol.</summary>
    public const int UnusedPort = 9;

    public static async Task<TcpAnswer> RunAsync(
        IPEndPoint place, TimeSpan limit, TimeProvider time, CancellationToken ended)
    {
        using var late = new CancellationTokenSource(limit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(late.Token, ended);
        try
        {
            using var socket = new Socket(place.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(place, both.Token);
            return TcpAnswer.Accepted;
        }
        catch (SocketException failure)
        {
            return failure.SocketErrorCode == SocketError.ConnectionRefused
                ? TcpAnswer.Refused : TcpAnswer.None;
        }
        catch (OperationCanceledException) when (!ended.IsCancellationRequested)
        {
            return TcpAnswer.None;
        }
    }
}
