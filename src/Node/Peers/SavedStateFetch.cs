using System.Security.Cryptography.X509Certificates;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Sessions;

namespace Ublk.Node.Peers;

/// <summary>
/// Replaces a node's saved copy of the metadata, if that is damaged or missing. Without it the node knows no
/// member's key, so for this one request it trusts any node that the cluster's authority vouches for.
/// </summary>
internal sealed class SavedStateFetch(NodeDirectory directory, TimeProvider time)
{
    private const int MostAsked = 16;

    // A busy voter may miss the limit of a first handshake, and must not be taken for a lost one.
    private const int SurvivorRounds = 3;

    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(5);

    private readonly MetadataFiles _files = new(directory.MetadataPath);

    /// <summary>The saved copy; null if there is none, but the node has a log or founds a cluster.</summary>
    /// <param name="seeds">More addresses to ask.</param>
    /// <exception cref="CommandException">The node has no metadata, and no other node answers.</exception>
    public async Task<MetadataView?> ReadAsync(IReadOnlyList<string> seeds)
    {
        if (_files.ReadViewIfSound() is { } saved)
        {
            return saved;
        }

        _ = Directory.CreateDirectory(directory.MetadataPath);
        if ((await AskAllAsync(seeds)).MaxBy(one => one.View.State.Revision) is { View: var best })
        {
            var fetched = new MetadataView(best.State, best.Voters, null);
            try
            {
                _files.WriteView(fetched);
            }
            catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
            {
                // The node runs with it all the same, and saves the next state if it can.
            }

            return fetched;
        }

        if (!_files.HasLog && directory.ReadBeginning() is null)
        {
            // The service manager starts a daemon again that ends with this code.
            throw new CommandException(ExitCode.Failure,
                $"{_files.ViewPath} is damaged or missing, and no other node has sent the metadata",
                "start the daemon of another node; if one runs, name its address with --peers");
        }

        return null;
    }

    /// <summary>
    /// The leader that a running node names, and a running voter whose log may be intact. Each is a first
    /// address, or null for none.
    /// </summary>
    public async Task<(string? Leader, string? Voter)> SurvivorsAsync(MetadataFound found)
    {
        var book = new AddressBook(directory.MetadataPath, () => found.State);
        string self = directory.Identity!.Address;
        string[] asked = [.. found.Voters.Where(voter => voter != self).Select(book.Resolve)];
        List<Answer> answers = [];
        for (int round = 0; round < SurvivorRounds; round++)
        {
            answers.AddRange(await AskAllAsync(asked));
        }

        IEnumerable<string> voters =
            from answer in answers
            where !answer.IsLogLost
            from voter in answer.View.Voters
            where book.Resolve(voter) == answer.Address
            select voter;
        return (answers.Select(one => one.View.Leader).FirstOrDefault(one => one is not null && one != self),
            voters.FirstOrDefault());
    }

    private async Task<Answer[]> AskAllAsync(IReadOnlyList<string> seeds)
    {
        NodeIdentity self = directory.Identity!;
        IEnumerable<string> known = new AddressBook(directory.MetadataPath, () => ClusterState.Empty).Contacts
            .Where(contact => contact.Node != self.Node).Select(contact => contact.Address).Reverse();
        var credentials = new NodeCredentials(directory, () => ClusterState.Empty, time);
        Answer?[] answers = await Task.WhenAll(seeds.Concat(known).Distinct(StringComparer.Ordinal)
            .Take(MostAsked).Select(address => AskAsync(address, credentials)));
        return [.. answers.OfType<Answer>().Where(answer => answer.View.State.Cluster == self.Cluster)];
    }

    private async Task<Answer?> AskAsync(string address, NodeCredentials credentials)
    {
        using var late = new CancellationTokenSource(s_limit, time);
        try
        {
            _ = credentials.Trust.Hear(await PeerHttp.IntroductionAtAsync(address, late.Token));
            using var way = new PeerHttp(address, credentials.Tls.Certificate(), Identify);
            ViewReply reply =
                await way.AskAsync(PeerRoutes.View, null, PeerJson.Default.ViewReply, late.Token);
            return reply.ToView(ClusterState.Empty) is { } view
                ? new Answer(address, view, reply.IsLogLost is true) : null;
        }
        catch (Exception silent) when (silent is PeerHttpException or OperationCanceledException)
        {
            return null;
        }

        PeerIdentity Identify(X509Certificate2 shown) => new(
            default,
            credentials.Trust.IsIssued(shown, []) && time.GetUtcNow() < CertificateLife.Of(shown).EndsAt
                ? null : "its certificate has expired, or is not from this cluster's authority");
    }

    private sealed record Answer(string Address, MetadataView View, bool IsLogLost);
}
