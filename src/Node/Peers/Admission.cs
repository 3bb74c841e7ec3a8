using System.Security.Cryptography;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Identity;
using Ublk.Node.Metadata;
using Ublk.Wire.Ids;

namespace Ublk.Node.Peers;

/// <summary>Admits nodes to the cluster, by a token. Any thread.</summary>
/// <param name="metadata">The cluster's.</param>
/// <param name="life">How long certificates are good for that are issued here.</param>
/// <param name="time">Clock.</param>
internal sealed class Admission(ClusterMetadata metadata, TimeSpan life, TimeProvider time)
{
    /// <summary>Takes one use of a token, and gives a node its number and certificate.</summary>
    /// <param name="order">What the node says.</param>
    /// <param name="cancellationToken">Gives up.</param>
    /// <exception cref="CommandException">The token is no good, or the name is taken: nothing was changed.
    /// </exception>
    /// <exception cref="MetadataException">This node cannot; another one is named.</exception>
    public async Task<JoinAnswer> AdmitAsync(JoinOrder order, CancellationToken cancellationToken)
    {
        using ClusterAuthority issuer = Issuer();
        ThrowIfApart(order);
        var specification = new NodeSpecification(
            order.Name, order.Address, order.Domain, KeyOf(order.Request));
        CommandAnswer answer = await metadata.ExecuteAsync(
            new AdmitNode(
                order.Token, JoinToken.HashOf(order.Secret), time.GetUtcNow().ToUnixTimeMilliseconds(),
                specification),
            cancellationToken).ConfigureAwait(false);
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

        return new JoinAnswer(
            answer.Number, issuer.Issue(new NodeId(answer.Number), order.Request, life),
            await metadata.ViewAsync(0, TimeSpan.Zero, withSecrets: false, cancellationToken)
                .ConfigureAwait(false));
    }

    /// <summary>Certifies a key of a node that the metadata have as one of its keys.</summary>
    /// <param name="order">The node, and its request.</param>
    /// <returns>The certificate, PEM.</returns>
    /// <exception cref="CommandException">It is not one of its keys.</exception>
    /// <exception cref="MetadataException">This node cannot; another one is named.</exception>
    public string Certify(CertifyOrder order)
    {
        using ClusterAuthority issuer = Issuer();
        NodeRecord? node = metadata.State.Node(order.Node);
        if (node?.Keys.Contains(KeyOf(order.Request), StringComparer.Ordinal) != true)
        {
            throw new CommandException(
                ExitCode.NoPermission, $"that is not a key of node {order.Node}, as the metadata have it");
        }

        return issuer.Issue(new NodeId(order.Node), order.Request, life);
    }

    /// <summary>
    /// The same for who is trusted with nothing else, because its certificate has ended: only for the key
    /// that it has proved to have just now. So whoever else asks, and whatever it has copied, gets nothing.
    /// </summary>
    /// <param name="order">The node, and its request.</param>
    /// <param name="shown">SHA-256 of the key of this connection's other end; null for none.</param>
    /// <param name="cancellationToken">Gives up.</param>
    /// <exception cref="CommandException">It is not one of its keys, or not that one.</exception>
    /// <exception cref="MetadataException">This node cannot; another one is named.</exception>
    public async Task<CertifyAnswer> ReadmitAsync(
        CertifyOrder order, string? shown, CancellationToken cancellationToken)
    {
        if (KeyOf(order.Request) != shown)
        {
            throw new CommandException(
                ExitCode.NoPermission, "a node whose certificate has ended can renew its own only");
        }

        return new CertifyAnswer(Certify(order))
        {
            View = await metadata.ViewAsync(0, TimeSpan.Zero, withSecrets: false, cancellationToken)
                .ConfigureAwait(false),
        };
    }

    // Before anything is changed: what a clock that is far off issues is over already for everybody else.
    private ClusterAuthority Issuer()
    {
        AuthorityRecord authority = KeptAuthority();
        var issuer = ClusterAuthority.Load(authority.CertificatePem, authority.KeyPem, time);
        if (time.GetUtcNow() >= issuer.Life.BeganAt - ClockGap.Longest)
        {
            return issuer;
        }

        using (issuer)
        {
            throw new CommandException(ExitCode.Failure,
                $"the clock of the node at {metadata.Address} says {ClockGap.Text(time.GetUtcNow())}, and " +
                $"the cluster's authority was made on {ClockGap.Text(issuer.Life.BeganAt)}; set that clock");
        }
    }

    private void ThrowIfApart(JoinOrder order)
    {
        // Anybody may say anything here.
        long shownMs = Math.Clamp(
            order.NowMs, 0, DateTimeOffset.MaxValue.ToUnixTimeMilliseconds());
        string? problem = shownMs == 0 ? null : ClockGap.ProblemOf(
            $"node {order.Name}", DateTimeOffset.FromUnixTimeMilliseconds(shownMs),
            $"the node at {metadata.Address}", time.GetUtcNow());
        if (problem is not null)
        {
            throw new CommandException(ExitCode.Failure, $"the node is not admitted: {problem}");
        }
    }

    private AuthorityRecord KeptAuthority() => metadata.State.Authority is { KeyPem.Length: > 0 } authority
        ? authority : throw new MetadataException(
            MetadataError.NotLeader, "this node does not keep the cluster's metadata")
        {
            Leader = metadata.Leader ?? (metadata.Voters is [{ } first, ..] ? first : null),
        };

    private static string KeyOf(string request)
    {
        try
        {
            return ClusterAuthority.HashOfRequest(request);
        }
        catch (CryptographicException failure)
        {
            throw new CommandException(ExitCode.Usage, $"the signing request: {failure.Message}");
        }
    }
}
