using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Ublk.ControlPlane.Identity;

/// <summary>
/// The authorities that a node trusts: those of its metadata, and successors that these have introduced.
/// Their dates do not matter here, because the leader drops an expired one once no member uses it. Any
/// thread.
/// </summary>
/// <param name="line">What this node knows of them (<see cref="AuthorityLine"/>).</param>
internal sealed class TrustedAuthorities(Func<string> line)
{
    private readonly Lock _hearing = new();
    private volatile Known _known = new("", [], []);

    /// <summary>The authorities trusted now.</summary>
    public IEnumerable<X509Certificate2> Now => Read().All;

    /// <summary>
    /// The authorities that a node's own certificate should be from, because all its peers and clients
    /// accept them; the same object until they change.
    /// </summary>
    public X509Certificate2[] Preferred => Read().Preferred;

    /// <summary>Processes an introduction; accepts only handovers signed by trusted keys.</summary>
    /// <param name="introduction">Untrusted PEM text.</param>
    /// <param name="members">The keys of members, one of which vouches after a recovery from a copy.</param>
    /// <returns>Whether an authority was added.</returns>
    public bool Hear(string introduction, IEnumerable<string>? members = null)
    {
        lock (_hearing)
        {
            Known before = Read();
            string[] keys = [.. Now.Select(one => ClusterAuthority.HashOf(one.PublicKey))];
            try
            {
                X509Certificate2[] fresh =
                [
                    .. AuthorityLine.TrustedIn(introduction, keys.Concat(members ?? []))
                        .Where(one => !keys.Contains(ClusterAuthority.HashOf(one.PublicKey))),
                ];
                if (fresh.Length > 0)
                {
                    _known = before with { All = [.. before.All, .. fresh], Preferred = fresh };
                }

                return fresh.Length > 0;
            }
            catch (CryptographicException)
            {
                return false;
            }
        }
    }

    // Introduced authorities are kept until the line in the metadata changes.
    private Known Read()
    {
        string now = line();
        Known known = _known;
        if (known.Line != now)
        {
            _known = known =
                new Known(now, [.. AuthorityLine.CertificatesIn(now)], AuthorityLine.Unbroken(now));
        }

        return known;
    }

    private sealed record Known(string Line, X509Certificate2[] All, X509Certificate2[] Preferred);
}
