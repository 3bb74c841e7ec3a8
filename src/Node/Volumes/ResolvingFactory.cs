using System.Collections.Concurrent;
using System.Net;
using Microsoft.AspNetCore.Connections;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Volumes;

/// <summary>The endpoint of a node's replicas, wherever the node is at the time.</summary>
internal sealed class NodeEndPoint(AddressBook book, Func<NodeRecord> node) : EndPoint
{
    public NodeContact Contact => book.Of(node());

    public override string ToString() => Contact.Address;
}

/// <summary>
/// Looks up the node and its host name at each connect: an address may change or appear later. Prefers the
/// node's data address.
/// </summary>
internal sealed class ResolvingFactory(IConnectionFactory factory, TimeProvider time) : IConnectionFactory
{
    // TCP repeats its request ever more rarely, so a new attempt finds a mended link sooner.
    private static readonly TimeSpan s_connectLimit = TimeSpan.FromSeconds(2);

    // Leaves most of that time for the other address.
    private static readonly TimeSpan s_dataLimit = TimeSpan.FromMilliseconds(500);

    // When each data address was last silent while its node answered. Connections take turns, so hundreds
    // would need many seconds if each waited for it.
    private readonly ConcurrentDictionary<string, long> _silentAt = new(StringComparer.Ordinal);

    public async ValueTask<ConnectionContext> ConnectAsync(
        EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        late.CancelAfter(s_connectLimit);
        try
        {
            return await ReachAsync(endpoint, late.Token);
        }
        catch (OperationCanceledException silent) when (!cancellationToken.IsCancellationRequested)
        {
            throw new IOException($"{endpoint} did not answer in time", silent);
        }
    }

    private async Task<ConnectionContext> ReachAsync(EndPoint endpoint, CancellationToken cancellationToken)
    {
        if (endpoint is NodeEndPoint { Contact: var contact })
        {
            endpoint = NodePorts.Sessions(contact.Address);
            if (contact.DataAddress is { } data &&
                !(_silentAt.TryGetValue(data, out long at) && time.GetElapsedTime(at) < s_connectLimit))
            {
                using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
                late.CancelAfter(s_dataLimit);
                try
                {
                    return await ReachAsync(NodePorts.Sessions(data), late.Token);
                }
                catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
                {
                    // A host that has just returned answers only a repeated request, which takes a second.
                    long began = time.GetTimestamp();
                    ConnectionContext other = await ReachAsync(endpoint, cancellationToken);
                    if (time.GetElapsedTime(began) < s_dataLimit)
                    {
                        _silentAt[data] = began;
                    }

                    return other;
                }
                catch (Exception) when (!cancellationToken.IsCancellationRequested)
                {
                    // The other address reports the problem if the node itself is down.
                }
            }
        }

        if (endpoint is DnsEndPoint name)
        {
            IPAddress[] found = await Dns.GetHostAddressesAsync(name.Host, cancellationToken);
            endpoint = found.Length > 0 ? new IPEndPoint(found[0], name.Port)
                : throw new IOException($"host {name.Host} has no address");
        }

        return await factory.ConnectAsync(endpoint, cancellationToken);
    }
}
