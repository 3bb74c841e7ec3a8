using System.Text.Json.Serialization;

namespace Ublk.Node.Common;

/// <summary>Files with what an export needs for TLS, each PEM.</summary>
/// <param name="Certificate">The server's certificate, and what leads to its authority.</param>
/// <param name="Key">The key of that certificate, without a password.</param>
/// <param name="Authority">Certificates of those whose clients may connect.</param>
internal sealed record ExportTlsFiles(string Certificate, string Key, string Authority);

/// <summary>Where NBD clients find something, and what they must show; kept beside a device, too.</summary>
internal sealed record NbdOffer
{
    /// <summary>Where to listen.</summary>
    public required NbdAddress Address { get; init; }

    /// <summary>The export's name; may be empty.</summary>
    public string Name { get; init; } = "";

    /// <summary>What TLS needs; null without.</summary>
    public ExportTlsFiles? Tls { get; init; }

    /// <summary>How clients name the export.</summary>
    [JsonIgnore]
    public string Uri => Address.UriOf(Name, Tls is not null);
}
