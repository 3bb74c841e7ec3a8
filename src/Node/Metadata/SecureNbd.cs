namespace Ublk.Node.Metadata;

/// <summary>
/// Where NBD clients find a volume over TLS, and the files for that on whichever node has it. It stands in
/// place of the plain address, never beside it: a program that does not know it serves no NBD client at all,
/// rather than all of them without TLS.
/// </summary>
/// <param name="Address">A path, or HOST:PORT; empty for the usual socket.</param>
/// <param name="Certificate">The server's certificate.</param>
/// <param name="Key">Its key.</param>
/// <param name="Authority">Certificates of those whose clients may connect.</param>
internal sealed record SecureNbd(string Address, string Certificate, string Key, string Authority);
