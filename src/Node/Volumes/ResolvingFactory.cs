using System.Net;
using Microsoft.AspNetCore.Connections;

namespace Ublk.Node.Volumes;

/// <summary>Resolves the host name at each connect: its address may change or appear later.</summary>
/// <param name="factory">Connects to addresses.</param>
internal sealed class ResolvingFactory(IConnectionFactory factory) : IConnectionFactory
{
    /// <inheritdoc/>
    public async ValueTask<ConnectionContext> ConnectAsync(
        EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        if (endpoint is DnsEndPoint name)
        {
            IPAddress[] found = await Dns.GetHostAddressesAsync(name.Host, cancellationToken)
                .ConfigureAwait(false);
            endpoint = found.Length > 0 ? new IPEndPoint(found[0], name.Port)
                : throw new IOException($"host {name.Host} has no address");
        }

        return await factory.ConnectAsync(endpoint, cancellationToken).ConfigureAwait(false);
    }
}
