namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// A volume's NBD address with TLS, and the paths of the TLS files on the attached node. It replaces the
/// plain address.
/// </summary>
/// <param name="Address">A path, or HOST:PORT; empty for the default socket.</param>
/// <param name="Certificate">The server's certificate.</param>
/// <param name="Authority">The CA certificates that client certificates are checked against.</param>
internal sealed record SecureNbd(string Address, string Certificate, string Key, string Authority);
