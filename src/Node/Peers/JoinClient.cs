using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.Wire.Ids;
using Ublk.Wire.Sessions;

namespace Ublk.Node.Peers;

/// <summary>
/// Joins this node to a cluster with a token. The secret is sent only after the peer has been authenticated
/// against the authority key that the token pins.
/// </summary>
internal sealed class JoinClient(JoinToken token)
{
    // An unreachable node fails much sooner, at the connect timeout.
    private static readonly TimeSpan s_attemptLimit = TimeSpan.FromSeconds(60);

    /// <summary>Asks the nodes that the token names, and those that they name.</summary>
    /// <exception cref="CommandException">No member admits the node.</exception>
    public async Task<PeerJoinResponse> JoinAsync(
        PeerJoinRequest request, CancellationToken cancellationToken)
    {
        var left = new Queue<string>(token.Addresses);
        var asked = new HashSet<string>(StringComparer.Ordinal);
        var problems = new List<string>();
        while (left.TryDequeue(out string? address))
        {
            if (!asked.Add(address))
            {
                continue;
            }

            using var late = new CancellationTokenSource(s_attemptLimit);
            using var both = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, late.Token);
            try
            {
                return await AskAsync(address, request, both.Token);
            }
            catch (PeerHttpException failure) when (failure.Status == HttpStatusCode.MisdirectedRequest)
            {
                if (JsonSerializer.Deserialize(failure.Body, PeerJson.Default.LeaderHint)?.Leader is { } hint)
                {
                    left.Enqueue(hint);
                }

                problems.Add($"{address} does not keep the metadata");
            }
            catch (PeerHttpException failure) when ((int)failure.Status is >= 400 and < 500)
            {
                throw failure.ToCommand(address);
            }
            catch (PeerHttpException failure)
            {
                problems.Add($"{address}: {failure.Message}");
            }
            catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
            {
                problems.Add($"{address} has not answered within {s_attemptLimit.TotalSeconds} s");
            }
        }

        throw new CommandException(ExitCode.TimedOut,
            $"no cluster member admitted this node: {string.Join("; ", problems)}");
    }

    private async Task<PeerJoinResponse> AskAsync(
        string address, PeerJoinRequest request, CancellationToken cancellationToken)
    {
        X509Certificate2Collection authorities = await AuthoritiesAtAsync(address, cancellationToken);
        using var way = new PeerHttp(address, certificate: null, shown => Identify(shown, authorities));
        return await way.AskAsync(
            PeerRoutes.Join, JsonSerializer.SerializeToUtf8Bytes(request, PeerJson.Default.PeerJoinRequest),
            PeerJson.Default.PeerJoinResponse, cancellationToken);
    }

    // The peer is not authenticated yet, so only what the token proves is accepted. The authority may have
    // been replaced since the token was created.
    private async Task<X509Certificate2Collection> AuthoritiesAtAsync(
        string address, CancellationToken cancellationToken)
    {
        string pem = await PeerHttp.IntroductionAtAsync(address, cancellationToken);
        X509Certificate2Collection trusted = [];
        try
        {
            trusted = AuthorityLine.TrustedIn(pem, token.Authority);
        }
        catch (CryptographicException)
        {
            // Reported below.
        }

        return trusted.Count > 0 ? trusted : throw new CommandException(ExitCode.NoPermission,
            $"{address} is not in the cluster that the token is for: its authority has another key");
    }

    private static PeerIdentity Identify(X509Certificate2 shown, X509Certificate2Collection authorities)
    {
        // The clock of a new host may be wrong, and the token names the authority's key.
        NodeId? node = AuthorityLine.IsIssuedBy(shown, authorities, [])
            ? ClusterAuthority.NodeOf(shown) : null;
        return new PeerIdentity(
            node ?? default, node is null ? "its certificate is not from this cluster's authority" : null);
    }
}
