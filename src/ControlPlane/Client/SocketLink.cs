using System.Net.Sockets;
using Ublk.Common;

namespace Ublk.ControlPlane.Client;

/// <summary>The way to the daemon of this host.</summary>
internal sealed class SocketLink(string path) : IAdminLink
{
    private readonly UnixDomainSocketEndPoint _endPoint = SocketPath.EndPointOf(path);

    public string Place => path;

    public async ValueTask<Stream> ConnectAsync(CancellationToken cancellationToken)
    {
        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            await socket.ConnectAsync(_endPoint, cancellationToken);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch (Exception failure)
        {
            socket.Dispose();
            if (failure is not SocketException refused)
            {
                throw;
            }

            throw refused.SocketErrorCode == SocketError.AccessDenied
                ? new CommandException(
                    ExitCode.NoPermission, $"this user has no permission to use {path}", "run as root")
                : new CommandException(ExitCode.Failure,
                    $"no daemon answers at {path}",
                    "start it: systemctl start qublk, or qublk serve --data DIR");
        }
    }

    public bool TryAnother(int tried) => false;

    public void Dispose()
    {
        // Its connections belong to their callers.
    }
}
