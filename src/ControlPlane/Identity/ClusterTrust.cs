using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Security.Cryptography.X509Certificates;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Ids;
using Ublk.Wire.Sessions;

namespace Ublk.ControlPlane.Identity;

/// <summary>
/// Decides which peers a node trusts. A peer must present an unexpired certificate from the cluster's
/// authority, for a current member, with a key registered for that member. A removed node or revoked key is
/// therefore refused as soon as this node learns of it. A node that was offline may know only a peer's former
/// key; that key can introduce its successor. Any thread.
/// </summary>
/// <param name="state">What this node knows of the cluster.</param>
internal sealed class ClusterTrust(
    TrustedAuthorities authorities, Func<ClusterState> state, TimeProvider time) : IPeerTrust
{
    // Limits the size of an introduction, and the number of key rotations that this node may have missed.
    private const int MaxIntroduced = 1000;

    private readonly ConditionalWeakTable<X509Certificate2, ClusterTrust> _issued = [];

    // Maps each key to the key that introduced it.
    private readonly ConcurrentDictionary<string, string> _introduced = new(StringComparer.Ordinal);

    public PeerIdentity Identify(X509Certificate2 certificate, X509Certificate2Collection chain)
    {
        // Do not parse the contents of a certificate from an unknown issuer.
        if (!IsIssued(certificate, chain))
        {
            return new PeerIdentity(default, "its certificate is not from this cluster's authority");
        }

        NodeId node = ClusterAuthority.NodeOf(certificate) ?? default;
        string? refusal = RefusalOf(certificate, node);
        return new PeerIdentity(refusal is null ? node : default, refusal);
    }

    /// <summary>
    /// Processes a peer's introduction (<see cref="NodeCredentials.Introduction"/>). Accepts only handovers
    /// signed by keys that are known here.
    /// </summary>
    /// <param name="introduction">Untrusted PEM text.</param>
    /// <returns>Whether a key or authority was added, so that a refused peer may now be trusted.</returns>
    public bool Hear(string introduction)
    {
        bool isNew = authorities.Hear(
            introduction, state().Nodes.Where(node => node.IsMember).SelectMany(node => node.Keys));
        HashSet<string> known = [.. state().Nodes.SelectMany(node => node.Keys), .. _introduced.Keys];
        foreach (KeyHandover handover in KeyHandover.ReadAll(introduction, MaxIntroduced))
        {
            if (known.Contains(handover.From) && _introduced.Count < MaxIntroduced && known.Add(handover.To))
            {
                isNew |= _introduced.TryAdd(handover.To, handover.From);
            }
        }

        return isNew;
    }

    /// <summary>
    /// The member that a certificate of the cluster's authority names, if only its key is unknown here. The
    /// member's introduction may vouch for that key.
    /// </summary>
    public NodeRecord? MemberWithOtherKey(X509Certificate2 certificate) =>
        IsIssued(certificate, []) && ClusterAuthority.NodeOf(certificate) is { } node &&
        state().Node(node.Value) is { } member && !IsKeyOf(member, certificate) ? member : null;

    /// <summary>
    /// Whether a trusted authority has issued a certificate. Expiry is checked separately so that it can be
    /// reported. The start time is not checked: the cluster knows the key, and a host whose clock is behind
    /// after a power cut must still reach the others.
    /// </summary>
    public bool IsIssued(X509Certificate2 certificate, X509Certificate2Collection chain)
    {
        // Cached per certificate object, which a connection keeps and which never changes.
        if (_issued.TryGetValue(certificate, out _))
        {
            return true;
        }

        if (!AuthorityLine.IsIssuedBy(certificate, authorities.Now, chain))
        {
            return false;
        }

        _issued.AddOrUpdate(certificate, this);
        return true;
    }

    // Expiry is checked last: a node refused for it is otherwise a valid member, and can renew.
    private string? RefusalOf(X509Certificate2 certificate, NodeId node)
    {
        DateTimeOffset end = new(certificate.NotAfter.ToUniversalTime());
        NodeRecord? known = state().Node(node.Value);
        if (node.Value == 0)
        {
            return "its certificate names no node";
        }

        if (known is null)
        {
            return $"node {node} is not in this cluster, or was removed";
        }

        if (!IsKeyOf(known, certificate))
        {
            return $"the key of its certificate does not belong to node {known.Name}, or was revoked";
        }

        if (time.GetUtcNow() > end)
        {
            return $"the certificate of node {known.Name} has expired on {ClockGap.Text(end)}, " +
                "by the clock of this node";
        }

        return null;
    }

    // Once this node knows that a key is revoked, the keys it introduced are no longer trusted.
    private bool IsKeyOf(NodeRecord node, X509Certificate2 certificate)
    {
        string? key = ClusterAuthority.HashOf(certificate.PublicKey);
        while (key is not null && !node.Keys.Contains(key, StringComparer.Ordinal))
        {
            key = _introduced.GetValueOrDefault(key);
        }

        return key is not null;
    }
}
