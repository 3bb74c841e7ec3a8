using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Peers;

/// <summary>
/// The first step of a node whose certificate expired while it was off. Peers refuse it until it has a new
/// one, and it must ask whether it is still a voter before acting as one. The voters certify it by its key
/// alone, and send the current metadata.
/// </summary>
internal sealed class ExpiredCertificateRenewal(
    NodeDirectory directory, NodeCredentials credentials, PeerClients peers)
{
    // Nodes are asked in parallel: some may be down, and each would cost a timeout.
    private const int MostAsked = 16;

    /// <summary>Asks the known nodes for a new certificate.</summary>
    /// <param name="files">The cached metadata, which is updated from the reply.</param>
    /// <returns>
    /// Whether it got one. If not, all peers may be off or expired too, and the node starts anyway.
    /// </returns>
    public async Task<bool> TryAsync(MetadataFiles files)
    {
        NodeIdentity self = directory.Identity!;
        MetadataView? known = files.ReadViewIfSound();
        string[] others =
        [
            .. (known?.Voters ?? [])
                .Concat((known?.State.Nodes ?? []).Where(node => node.Standing != NodeStanding.Removed)
                    .Select(node => NodePorts.Normalize(node.Address)).OfType<string>())
                .Where(address => address != self.Address).Distinct(StringComparer.Ordinal).Take(MostAsked),
        ];
        var request = new PeerCertifyRequest(self.Node, credentials.RequestAgain());
        PeerCertifyResponse?[] answers =
            await Task.WhenAll(others.Select(address => AskAsync(address, request)));

        // Use the newest reply: a voter may have been isolated.
        PeerCertifyResponse? best =
            answers.OfType<PeerCertifyResponse>().MaxBy(answer => answer.View?.State.Revision);
        if (best is null)
        {
            return false;
        }

        credentials.UseCertificate(best.Certificate);
        if (best.View is { } view && view.State.Cluster == self.Cluster &&
            view.State.Revision > (known?.State.Revision ?? 0))
        {
            files.WriteView(view with { Applied = files.ReadViewIfSound()?.Applied });
        }

        return true;
    }

    private async Task<PeerCertifyResponse?> AskAsync(string address, PeerCertifyRequest request)
    {
        try
        {
            return await peers.CertifyAsync(address, request, CancellationToken.None);
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            return null;
        }
    }
}
