using System.Net;
using System.Net.Security;
using System.Net.Sockets;

namespace Ublk.Client;

/// <summary>Where a daemon listens.</summary>
/// <param name="Name">Its address, for messages.</param>
/// <param name="Place">Its socket.</param>
/// <param name="Access">What both sides prove themselves with; null for a unix socket.</param>
internal sealed record Daemon(string Name, EndPoint Place, AccessFile? Access)
{
    // A host that is off does not refuse a connection. After this time the next address has its turn.
    private static readonly TimeSpan s_connectLimit = TimeSpan.FromSeconds(10);

    /// <summary>Opens a connection, and sends no request.</summary>
    public async Task<Stream> ConnectAsync(CancellationToken cancellationToken)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        limit.CancelAfter(s_connectLimit);
        Socket socket = Access is null
            ? new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified) : TcpSocket();
        Stream? stream = null;
        try
        {
            await socket.ConnectAsync(Place, limit.Token).ConfigureAwait(false);
            stream = new NetworkStream(socket, ownsSocket: true);
            if (Access is not null)
            {
                var tls = new SslStream(stream);
                stream = tls;
                await tls.AuthenticateAsClientAsync(Access.TlsOptions(), limit.Token).ConfigureAwait(false);
            }

            return stream;
        }
        catch
        {
            if (stream is not null)
            {
                await stream.DisposeAsync().ConfigureAwait(false);
            }

            socket.Dispose();
            throw;
        }
    }

    // Requests have no time limit, so only probes end the wait for a host that has died: after a minute.
    private static Socket TcpSocket()
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, 30);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, 10);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, 3);
        return socket;
    }
}
