using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Client;

/// <summary>All that a remote client needs, as one JSON file. It holds a private key.</summary>
internal sealed record AccessFile
{
    private const int CurrentFormat = 1;

    private static readonly AccessJson s_json = new(new JsonSerializerOptions(AccessJson.Default.Options)
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    });

    public required int Format { get; init; }

    /// <summary>The cluster's identifier.</summary>
    public required string Cluster { get; init; }

    /// <summary>The name of the access. Like its role and end, for people: the metadata decides.</summary>
    public required string Name { get; init; }

    public required string Role { get; init; }

    public DateTimeOffset? ExpiresAt { get; init; }

    /// <summary>HOST:PORT of the nodes, in the order in which they are tried.</summary>
    public required IReadOnlyList<string> Addresses { get; init; }

    /// <summary>The name in the certificates of all nodes, for other clients.</summary>
    public required string ServerName { get; init; }

    /// <summary>The certificates of the cluster's authorities, PEM.</summary>
    public required string Authorities { get; init; }

    /// <summary>The client's certificate, PEM.</summary>
    public required string Certificate { get; init; }

    /// <summary>Its key, PEM.</summary>
    public required string Key { get; init; }

    /// <summary>The file of a new access.</summary>
    public static AccessFile Of(AccessView access, AccessKey key, RemoteView cluster) => new()
    {
        Format = CurrentFormat, Cluster = cluster.Cluster, Name = access.Name,
        Role = ValueWords.Of(access.Role), ExpiresAt = access.ExpiresAt, Addresses = cluster.Addresses,
        ServerName = ClusterAuthority.SharedName, Authorities = cluster.Authorities,
        Certificate = key.CertificatePem, Key = key.KeyPem,
    };

    /// <summary>Reads and checks the text of a file.</summary>
    /// <param name="source">Where it is from, for messages, which never quote the text.</param>
    /// <exception cref="CommandException">It is no access file, or is damaged.</exception>
    public static AccessFile Parse(string text, string source)
    {
        string? problem;
        try
        {
            AccessFile? file = JsonSerializer.Deserialize(text.TrimStart('\uFEFF'), s_json.AccessFile);
            problem = file is null ? "it is empty" : file.Problem();
            if (problem is null)
            {
                return file! with { Addresses = [.. file.Addresses.Select(address => address.Trim())] };
            }
        }
        catch (JsonException wrong)
        {
            problem = text.AsSpan().IsWhiteSpace() ? "it is empty"
                : $"a member is missing or is not valid JSON, at line {wrong.LineNumber + 1}";
        }

        throw new CommandException(ExitCode.BadImage,
            $"{source} is not a usable access file: {problem}",
            "use what this command prints on a node: qublk access create NAME --role read");
    }

    /// <summary>Reads a text that was checked before; null if it is empty, or no access file.</summary>
    public static AccessFile? Peek(string text)
    {
        try
        {
            return text.Contains('{', StringComparison.Ordinal)
                ? JsonSerializer.Deserialize(text.TrimStart('\uFEFF'), s_json.AccessFile) : null;
        }
        catch (JsonException)
        {
            return null;
        }
    }

    /// <summary>Refuses the text of a file whose key is too powerful for a standby to store.</summary>
    public static string CheckedForStandby(string text) =>
        Peek(text) is { } file && file.Role == ValueWords.Of(AccessRole.Administer)
            ? throw new CommandException(ExitCode.Usage,
                $"access {file.Name} may delete everything in the source cluster, and a standby would " +
                "store its key in this cluster",
                "make another there: qublk access create NAME --role standby --volumes VOLUME")
            : text;

    public string Text() => JsonSerializer.Serialize(this, s_json.AccessFile);

    /// <summary>The client's certificate with its key.</summary>
    public X509Certificate2 LoadCertificate() => X509Certificate2.CreateFromPem(Certificate, Key);

    // A record would print the key.
    public override string ToString() => $"access {Name}";

    private string? Problem()
    {
        if (Format != CurrentFormat)
        {
            return $"it has format {Format}, and this program reads format {CurrentFormat}";
        }

        if (Addresses.Count == 0 ||
            Addresses.Any(address => !HostPort.TryParse(address?.Trim() ?? "", out _)))
        {
            return "'addresses' must list one or more of HOST:PORT";
        }

        if (ClusterRules.ProblemOfName(Name) is { } problem)
        {
            return $"'name': {problem}";
        }

        try
        {
            LoadCertificate().Dispose();
            return AuthorityLine.CertificatesIn(Authorities).Count > 0 ? null
                : "'authorities' holds no certificate";
        }
        catch (Exception damaged) when (damaged is CryptographicException or ArgumentException)
        {
            return "a certificate or the key is damaged, or they do not belong together";
        }
    }
}

[JsonSourceGenerationOptions(WriteIndented = true, PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, RespectNullableAnnotations = true,
    AllowTrailingCommas = true, ReadCommentHandling = JsonCommentHandling.Skip)]
[JsonSerializable(typeof(AccessFile))]
internal sealed partial class AccessJson : JsonSerializerContext;
