using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Peers;

/// <summary>
/// Closes connections beyond a limit that grows with the cluster. A fixed one for the largest cluster would
/// let strangers take much memory from a small one. Any thread.
/// </summary>
internal sealed class PeerConnectionLimit(Func<ClusterState> state, ILogger log)
{
    private const int Spare = 256;

    // Its commands and its reads; a watch, heartbeats and reports.
    private const int OfMember = (2 * PeerClients.RequestsAtOnce) + 8;

    private int _open;

    public ConnectionDelegate Around(ConnectionDelegate next) => async connection =>
    {
        int limit = Spare + (OfMember * state().Nodes.Count(node => node.IsMember));
        try
        {
            if (Interlocked.Increment(ref _open) <= limit)
            {
                await next(connection);
            }
            else
            {
                PeerLog.Refused(log, $"{connection.RemoteEndPoint}", $"{limit} connections are open already");
            }
        }
        finally
        {
            _ = Interlocked.Decrement(ref _open);
        }
    };
}
