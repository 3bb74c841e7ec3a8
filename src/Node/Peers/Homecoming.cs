using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Identity;
using Ublk.Node.Metadata;

namespace Ublk.Node.Peers;

/// <summary>
/// What a node does first that was switched off past its certificate's end: nobody takes its word until it
/// has another one, and it has to ask whether it is a voter still before it acts as one. Who keeps the
/// metadata certify it by its key alone, and tell what has changed meanwhile.
/// </summary>
/// <param name="directory">The node's.</param>
/// <param name="credentials">What it shows.</param>
/// <param name="peers">The ways to others.</param>
internal sealed class Homecoming(NodeDirectory directory, NodeCredentials credentials, PeerClients peers)
{
    // At once, as some may be gone, and each would take its time.
    private const int MostAsked = 16;

    /// <summary>Asks everybody whom it knew.</summary>
    /// <param name="files">What it knew, and where the news are kept.</param>
    /// <returns>Whether it was certified. If not, all may be off, or as late: it goes on as it is.</returns>
    public async Task<bool> TryAsync(MetadataFiles files)
    {
        NodeIdentity self = directory.Identity!;
        MetadataView? known = files.ReadView();
        string[] others =
        [
            .. (known?.Voters ?? [])
                .Concat((known?.State.Nodes ?? []).Where(node => node.Standing != NodeStanding.Removed)
                    .Select(node => NodePorts.Normalize(node.Address)).OfType<string>())
                .Where(address => address != self.Address).Distinct(StringComparer.Ordinal).Take(MostAsked),
        ];
        var order = new CertifyOrder(self.Node, credentials.RequestAgain());
        CertifyAnswer?[] answers = await Task.WhenAll(others.Select(
            address => AskAsync(address, order))).ConfigureAwait(false);

        // Of two voters one may have been cut off, and know less.
        CertifyAnswer? best = answers.OfType<CertifyAnswer>().MaxBy(answer => answer.View?.State.Revision);
        if (best is null)
        {
            return false;
        }

        credentials.UseCertificate(best.Certificate);
        if (best.View is { } view && view.State.Cluster == self.Cluster &&
            view.State.Revision > (known?.State.Revision ?? 0))
        {
            files.WriteView(view);
        }

        return true;
    }

    private async Task<CertifyAnswer?> AskAsync(string address, CertifyOrder order)
    {
        try
        {
            return await peers.CertifyAsync(address, order, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            return null;
        }
    }
}
