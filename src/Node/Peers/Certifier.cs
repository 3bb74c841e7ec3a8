using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Peers;

/// <summary>
/// Has keys of nodes certified, by whoever keeps the key of the cluster's authority: this node, or one of the
/// others that keep the metadata. None of them need lead. Any thread.
/// </summary>
/// <param name="own">What this node certifies itself.</param>
/// <param name="metadata">Says who the others are.</param>
/// <param name="peers">The ways to them.</param>
internal sealed class Certifier(Admission own, ClusterMetadata metadata, PeerClients peers)
{
    /// <summary>Asks one after the other.</summary>
    /// <param name="order">The node, and its request.</param>
    /// <param name="cancellationToken">Gives up.</param>
    /// <returns>The certificate, PEM.</returns>
    /// <exception cref="MetadataException">None of them does it; the message has the reason of each.
    /// </exception>
    public async Task<string> CertifyAsync(CertifyOrder order, CancellationToken cancellationToken)
    {
        var problems = new List<string>();
        try
        {
            return own.Certify(order);
        }
        catch (Exception elsewhere) when (elsewhere is MetadataException or CommandException)
        {
            problems.Add(elsewhere.Message);
        }

        foreach (string voter in metadata.Voters.Where(voter => voter != metadata.Address))
        {
            try
            {
                return (await peers.CertifyAsync(voter, order, cancellationToken).ConfigureAwait(false))
                    .Certificate;
            }
            catch (MetadataException failure)
            {
                problems.Add(failure.Message);
            }
        }

        throw new MetadataException(MetadataError.Unavailable, string.Join("; ", problems));
    }
}
