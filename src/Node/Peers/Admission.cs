using System.Security.Cryptography;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Ids;

namespace Ublk.Node.Peers;

/// <summary>Admits nodes to the cluster, by a token. Any thread.</summary>
/// <param name="life">The lifetime of the certificates issued here.</param>
internal sealed class Admission(
    ClusterMetadata metadata, JoinPlanner planner, AddressBook book, NodeCredentials own, TimeSpan life,
    TimeProvider time)
{
    /// <summary>Takes one use of a token, and gives a node its number and certificate.</summary>
    /// <exception cref="CommandException">
    /// The token is invalid, or the name is taken; nothing was changed.
    /// </exception>
    /// <exception cref="MetadataException">This node is not a voter; names a node to ask.</exception>
    public async Task<PeerJoinResponse> AdmitAsync(
        PeerJoinRequest peerRequest, CancellationToken cancellationToken)
    {
        using ClusterAuthority issuer = Issuer();
        ThrowIfApart(peerRequest);
        ThrowIfMisdated(peerRequest.Token);
        if (peerRequest.Level < ClusterRules.PreviousLevel)
        {
            throw new CommandException(ExitCode.Busy,
                $"the node is not admitted: it runs a release before {ClusterRules.PreviousRelease}",
                "install the version that the other nodes run, and repeat the command");
        }

        if (metadata.State.Level > peerRequest.Level)
        {
            throw new CommandException(ExitCode.Busy, "the node is not admitted: " +
                CommandLevels.TooOld($"node {peerRequest.Name}", metadata.State.Level, peerRequest.Level));
        }

        var specification = new NodeSpecification(
            peerRequest.Name, planner.AddressOf(peerRequest), peerRequest.Domain, KeyOf(peerRequest.Request))
        {
            IsWitness = planner.IsWitness(peerRequest),
        };
        ClusterCommand command = await planner.PlanAsync(
            peerRequest,
            new AdmitNode(
                peerRequest.Token, JoinToken.HashOf(peerRequest.Secret),
                time.GetUtcNow().ToUnixTimeMilliseconds(),
                specification),
            cancellationToken);
        CommandAnswer answer = await metadata.ExecuteAsync(command, cancellationToken);
        if (answer.Status != CommandStatus.Done)
        {
            throw new CommandException(
                answer.Status switch
                {
                    CommandStatus.Exists => ExitCode.Busy,
                    CommandStatus.Invalid => ExitCode.Usage,
                    _ => ExitCode.NoPermission,
                },
                $"the node is not admitted: {answer.Problem}");
        }

        book.Merge(
            [new NodeContact(answer.Number, specification.Address, null, peerRequest.Level, Version: 1)]);
        return new PeerJoinResponse(
            answer.Number, issuer.Issue(new NodeId(answer.Number), peerRequest.Request, life),
            await metadata.ViewAsync(0, TimeSpan.Zero, withSecrets: false, cancellationToken))
        {
            Contacts = book.Contacts,
        };
    }

    /// <summary>Issues a certificate for a key that the metadata lists for a node.</summary>
    /// <returns>The certificate, PEM.</returns>
    /// <exception cref="CommandException">The key is not listed for the node.</exception>
    /// <exception cref="MetadataException">This node is not a voter; names a node to ask.</exception>
    public string Certify(PeerCertifyRequest peerRequest)
    {
        using ClusterAuthority issuer = Issuer();
        NodeRecord? node = metadata.State.Node(peerRequest.Node);
        if (node?.Keys.Contains(KeyOf(peerRequest.Request), StringComparer.Ordinal) != true)
        {
            throw new CommandException(
                ExitCode.NoPermission, $"the metadata does not list that key for node {peerRequest.Node}");
        }

        return issuer.Issue(new NodeId(peerRequest.Node), peerRequest.Request, life);
    }

    /// <summary>
    /// Issues a certificate to a peer that is untrusted because its certificate has expired, but only for the
    /// key that it proved in this connection's handshake. A copied certificate or request is not enough.
    /// </summary>
    /// <param name="shown">SHA-256 of the peer's key on this connection; null for none.</param>
    /// <exception cref="CommandException">The key is not listed, or is not the peer's.</exception>
    /// <exception cref="MetadataException">This node is not a voter; names a node to ask.</exception>
    public async Task<PeerCertifyResponse> ReadmitAsync(
        PeerCertifyRequest peerRequest, string? shown, CancellationToken cancellationToken)
    {
        if (KeyOf(peerRequest.Request) != shown)
        {
            throw new CommandException(
                ExitCode.NoPermission, "a node whose certificate has expired can renew only its own");
        }

        return new PeerCertifyResponse(Certify(peerRequest))
        {
            View = await metadata.ViewAsync(0, TimeSpan.Zero, withSecrets: false, cancellationToken),
        };
    }

    // Checked before any change: a clock far behind issues certificates that other nodes see as expired.
    // If this node's own certificate has begun, it is rather the authority that a wrong clock has dated.
    private ClusterAuthority Issuer()
    {
        AuthorityRecord authority = KeptAuthority();
        var issuer = ClusterAuthority.Load(authority.CertificatePem, authority.KeyPem, time);
        if (!issuer.Life.IsAhead(time.GetUtcNow()) || !own.Life.IsAhead(time.GetUtcNow()))
        {
            return issuer;
        }

        using (issuer)
        {
            throw new CommandException(ExitCode.Failure,
                $"the clock of the node at {metadata.Address} says {ClockGap.Text(time.GetUtcNow())}, and " +
                $"the cluster's authority was made on {ClockGap.Text(issuer.Life.BeganAt)}",
                "set that clock if it is wrong; if it is right, run: qublk cluster rotate");
        }
    }

    private void ThrowIfApart(PeerJoinRequest peerRequest)
    {
        // This value is untrusted.
        long shownMs = Math.Clamp(
            peerRequest.NowMs, 0, DateTimeOffset.MaxValue.ToUnixTimeMilliseconds());
        string? problem = shownMs == 0 ? null : ClockGap.ProblemOf(
            $"node {peerRequest.Name}", DateTimeOffset.FromUnixTimeMilliseconds(shownMs),
            $"the node at {metadata.Address}", time.GetUtcNow());
        if (problem is not null)
        {
            throw new CommandException(ExitCode.Failure, $"the node is not admitted: {problem}");
        }
    }

    // A token from a clock that was years ahead would be valid until then.
    private void ThrowIfMisdated(string token)
    {
        long latestMs = (time.GetUtcNow() + RequestRules.MaxTtl).ToUnixTimeMilliseconds();
        if (metadata.State.Tokens.Any(
            one => one.Id == token && WrongClock.IsAhead(one.ExpiresAtMs, latestMs)))
        {
            throw new CommandException(ExitCode.NoPermission,
                "the node is not admitted: the token is dated in the future, so a clock is or was wrong",
                "check the clocks, and make another token: qublk token create");
        }
    }

    private AuthorityRecord KeptAuthority() => metadata.State.Authority is { KeyPem.Length: > 0 } authority
        ? authority : throw new MetadataException(
            MetadataError.NotLeader, "this node does not keep the cluster's metadata")
        {
            Leader = (metadata.Leader ?? (metadata.Voters is [{ } first, ..] ? first : null)) is { } voter
                ? book.Resolve(voter) : null,
        };

    private static string KeyOf(string request)
    {
        try
        {
            return ClusterAuthority.HashOfRequest(request);
        }
        catch (CryptographicException failure)
        {
            throw new CommandException(ExitCode.Usage, $"invalid signing request: {failure.Message}");
        }
    }
}
