using System.Net;
using Microsoft.AspNetCore.Connections;

namespace Ublk.Node.Volumes;

/// <summary>
/// Lets the connections to one node take turns. If a node that starts began hundreds of handshakes at once,
/// its peers would refuse most, and the others would time out and begin anew.
/// </summary>
internal sealed class QueuedFactory(IConnectionFactory factory, SemaphoreSlim turns) : IConnectionFactory
{
    /// <summary>So that four nodes together stay within a peer's limit of unidentified connections.</summary>
    public const int AtOnce = 16;

    public async ValueTask<ConnectionContext> ConnectAsync(
        EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        await turns.WaitAsync(cancellationToken);
        try
        {
            return await factory.ConnectAsync(endpoint, cancellationToken);
        }
        finally
        {
            _ = turns.Release();
        }
    }
}
