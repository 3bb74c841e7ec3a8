using System.Net;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;

namespace Ublk.Client;

/// <summary>What <c>qublk access create</c> prints: where the nodes are, and both sides' proofs.</summary>
internal sealed class AccessFile
{
    private const int Format = 1;

    private static readonly JsonDocumentOptions s_lenient =
        new() { AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip };

    private readonly string _serverName;
    private readonly X509Certificate2Collection _authorities = [];
    private readonly SslStreamCertificateContext _certificate;

    private AccessFile(JsonElement file)
    {
        if (Member(file, "format", JsonValueKind.Number).GetDouble() is var format && format != Format)
        {
            throw new FormatException($"its format is {format}, and this Ublk.Client reads {Format}");
        }

        Daemons = [.. Member(file, "addresses", JsonValueKind.Array).EnumerateArray().Select(DaemonAt)];
        _serverName = Text(file, "serverName");
        _authorities.ImportFromPem(Text(file, "authorities"));
        if (Daemons.Count == 0 || _authorities.Count == 0)
        {
            throw new FormatException($"'{(Daemons.Count == 0 ? "addresses" : "authorities")}' is empty");
        }

        _certificate = SslStreamCertificateContext.Create(
            X509Certificate2.CreateFromPem(Text(file, "certificate"), Text(file, "key")), null,
            offline: true);
    }

    /// <summary>The nodes, in the order in which they are tried.</summary>
    public IReadOnlyList<Daemon> Daemons { get; }

    /// <summary>Parses a file's text.</summary>
    /// <param name="json">The text.</param>
    /// <param name="source">Where it is from, for messages.</param>
    public static AccessFile Parse(string json, string source)
    {
        try
        {
            using var document = JsonDocument.Parse(json.TrimStart('\uFEFF'), s_lenient);
            return new AccessFile(document.RootElement);
        }
        catch (Exception wrong) when (
            wrong is JsonException or FormatException or CryptographicException or ArgumentException
            or InvalidOperationException)
        {
            // The JSON parser's own message may quote the key.
            string problem = wrong switch
            {
                FormatException => wrong.Message,
                JsonException syntax => $"line {syntax.LineNumber + 1} is not valid JSON",
                _ => "a certificate or the key is damaged, or they do not belong together",
            };
            throw new ClusterException(ExitCodes.BadImage, $"{source} is not a usable access file: " +
                $"{problem}; use what this command prints on a node: qublk access create NAME --role read");
        }
    }

    public SslClientAuthenticationOptions TlsOptions() => new()
    {
        TargetHost = _serverName,
        EnabledSslProtocols = SslProtocols.Tls13,
        ClientCertificateContext = _certificate,
        CertificateChainPolicy = Trusting([]),
        // A resumed session would show no certificate.
        AllowTlsResume = false,
        RemoteCertificateValidationCallback = (_, certificate, _, errors) =>
            certificate is X509Certificate2 node && IsIssuedByCluster(node) &&
            !errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch)
            ? true : throw new AuthenticationException(
                $"its certificate is not a valid one for '{_serverName}' from this cluster's authority"),
    };

    // Each on its own: the authorities share a name, and chain building takes the first match by name.
    private bool IsIssuedByCluster(X509Certificate2 node) => _authorities.Any(authority =>
    {
        using var chain = new X509Chain { ChainPolicy = Trusting([authority]) };
        return chain.Build(node);
    });

    private static X509ChainPolicy Trusting(X509Certificate2Collection roots)
    {
        var policy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        policy.CustomTrustStore.AddRange(roots);
        return policy;
    }

    private Daemon DaemonAt(JsonElement address)
    {
        string text = address.ToString().Trim();
        int colon = text.LastIndexOf(':');
        string host = text[..Math.Max(colon, 0)].Trim('[', ']');
        return host.Length > 0 && ushort.TryParse(text.AsSpan(colon + 1), out ushort port) && port > 0
            ? new Daemon(text, new DnsEndPoint(host, port), this)
            : throw new FormatException($"the address '{text}' is not HOST:PORT");
    }

    private static string Text(JsonElement file, string name) =>
        Member(file, name, JsonValueKind.String).GetString() is { Length: > 0 } text
            ? text : throw new FormatException($"'{name}' is empty");

    private static JsonElement Member(JsonElement file, string name, JsonValueKind kind) =>
        file.ValueKind == JsonValueKind.Object && file.TryGetProperty(name, out JsonElement member) &&
        member.ValueKind == kind
            ? member : throw new FormatException($"'{name}' is missing, or of the wrong type");
}
