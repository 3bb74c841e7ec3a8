using System.Net.Security;
using System.Security.Authentication;
using Microsoft.AspNetCore.Connections;
using Ublk.Wire.Sessions;

namespace Ublk.Wire.Security;

/// <summary>The identity and trust settings of one side of a TLS connection.</summary>
public sealed record TlsOptions
{
    /// <summary>
    /// This side's certificate with its key and chain. Called for each handshake, on any thread, so that the
    /// certificate can be renewed. Create it with <c>offline: true</c>, so that nothing is downloaded.
    /// </summary>
    public required Func<SslStreamCertificateContext> Certificate { get; init; }

    /// <summary>Identifies the peer by its certificate; nothing else is trusted.</summary>
    public required IPeerTrust Trust { get; init; }

    /// <summary>The server name to send when connecting (SNI, RFC 6066 section 3); null for none.</summary>
    public string? ServerName { get; init; }

    /// <summary>
    /// Moves an incoming connection to the loop for its server name (empty if it sent none); if null,
    /// connections are not moved. Called on any thread, before the peer is authenticated. If it fails, the
    /// connection ends.
    /// </summary>
    public Func<ConnectionContext, string, Task<ConnectionContext>>? HomeOf { get; init; }

    /// <summary>
    /// Whether the peer is a node, which is offered the faster records of <see cref="RecordCipher"/>. If not,
    /// the connection is standard TLS with the host's choice of ciphers.
    /// </summary>
    public bool IsBetweenNodes { get; init; } = true;

    /// <summary>TLS versions accepted from clients; nodes need nothing older than 1.3.</summary>
    public SslProtocols Protocols { get; init; } = SslProtocols.Tls13;

    /// <summary>
    /// Handshake timeout, above 0. A silent or slow client occupies a connection for this long.
    /// </summary>
    public TimeSpan HandshakeLimit { get; init; } = TimeSpan.FromSeconds(5);
}
