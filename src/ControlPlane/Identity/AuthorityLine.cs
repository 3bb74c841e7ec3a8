using System.Security.Cryptography.X509Certificates;
using Ublk.Wire.Security;

namespace Ublk.ControlPlane.Identity;

/// <summary>
/// The succession of a cluster's certificate authorities, as one PEM text: the current authority's
/// certificate; those of former authorities that are still trusted, newest first; and the handover from each
/// authority to the next (<see cref="KeyHandover"/>), oldest first. A node that trusts any of them can follow
/// the handovers to the current one.
/// </summary>
internal static class AuthorityLine
{
    private const int MaxHandovers = 1000;

    /// <summary>Adds a new authority to the line.</summary>
    /// <param name="line">The line so far.</param>
    /// <param name="handover">The handover from the current authority to the next, PEM.</param>
    /// <param name="next">Certificate of the next one, PEM.</param>
    public static string Extend(string line, string handover, string next) =>
        string.Join('\n', next, line, handover);

    /// <summary>The line without some former authorities. Their handovers stay.</summary>
    /// <param name="keys">SHA-256 of their keys.</param>
    public static string Without(string line, IReadOnlyList<string> keys) => string.Join(
        '\n',
        CertificatesIn(line)
            .Where(one => !keys.Contains(ClusterAuthority.HashOf(one.PublicKey), StringComparer.Ordinal))
            .Select(one => one.ExportCertificatePem()).Concat(KeyHandover.TextsIn(line, MaxHandovers)));

    /// <summary>The authorities of a line, in its order.</summary>
    public static AuthorityTerm[] TermsIn(string line) =>
    [
        .. CertificatesIn(line)
            .Select(one => new AuthorityTerm(
                ClusterAuthority.HashOf(one.PublicKey), CertificateLife.Of(one))),
    ];

    /// <summary>
    /// SHA-256 of the key that a join token pins: the oldest authority that outlives the token. Handovers
    /// lead from it to all later ones, so any member can authenticate itself to the joining node.
    /// </summary>
    /// <param name="until">When the token expires.</param>
    public static string KeyForTokens(string line, DateTimeOffset until)
    {
        X509Certificate2[] all = Unbroken(line);
        X509Certificate2 oldest =
            all.LastOrDefault(one => one.NotAfter.ToUniversalTime() > until.UtcDateTime) ?? all[0];
        return ClusterAuthority.HashOf(oldest.PublicKey);
    }

    /// <summary>The current authority, and the former ones from which handovers lead to it.</summary>
    public static X509Certificate2[] Unbroken(string line)
    {
        X509Certificate2Collection all = CertificatesIn(line);
        return [.. all.Where(
            one => TrustedIn(line, ClusterAuthority.HashOf(one.PublicKey)).Contains(all[0]))];
    }

    /// <summary>All certificates in a text, in its order.</summary>
    /// <param name="pem">PEM text; may contain other blocks.</param>
    /// <exception cref="System.Security.Cryptography.CryptographicException">One is corrupt.</exception>
    public static X509Certificate2Collection CertificatesIn(string pem)
    {
        var found = new X509Certificate2Collection();
        found.ImportFromPem(pem);
        return found;
    }

    /// <summary>The authorities in a text that are known, or are successors of a known one.</summary>
    /// <param name="pem">Untrusted PEM text.</param>
    /// <param name="known">SHA-256 of the keys of the known authorities.</param>
    /// <exception cref="System.Security.Cryptography.CryptographicException">One is corrupt.</exception>
    public static X509Certificate2Collection TrustedIn(string pem, params IEnumerable<string> known)
    {
        var keys = new HashSet<string>(known, StringComparer.Ordinal);
        foreach (KeyHandover handover in KeyHandover.ReadAll(pem, MaxHandovers))
        {
            _ = keys.Contains(handover.From) && keys.Add(handover.To);
        }

        return [.. CertificatesIn(pem).Where(one => keys.Contains(ClusterAuthority.HashOf(one.PublicKey)))];
    }

    /// <summary>
    /// Whether one of the authorities issued a certificate. Ignores validity periods: the certificate's
    /// expiry is reported separately, and an expired authority that still issues is overdue, not foreign.
    /// </summary>
    public static bool IsIssuedBy(
        X509Certificate2 certificate, IEnumerable<X509Certificate2> authorities,
        X509Certificate2Collection chain)
    {
        // Try each separately: they share a name, and chain building takes the first match by name.
        foreach (X509Certificate2 authority in authorities)
        {
            using var path = new X509Chain { ChainPolicy = ChainPolicies.Only([authority], chain) };
            path.ChainPolicy.VerificationFlags = X509VerificationFlags.IgnoreNotTimeValid;
            if (path.Build(certificate))
            {
                return true;
            }
        }

        return false;
    }
}
