using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Ublk.Common;

/// <summary>Where an export listens: a unix socket by its path, or a host and a port of TCP.</summary>
/// <param name="SocketPath">Absolute path; null for TCP.</param>
/// <param name="Host">Name or address; empty for a unix socket.</param>
/// <param name="Port">Port, 0 lets the system choose.</param>
internal sealed record NbdAddress(string? SocketPath, string Host, int Port)
{
    /// <summary>Longest path in bytes. Source: unix(7), sun_path with its zero byte.</summary>
    private const int MaxPathBytes = 107;

    /// <summary>Longest host name; the resolver throws an argument error for longer ones.</summary>
    private const int MaxHostLength = 254;

    /// <summary>
    /// Parses HOST:PORT or [IPV6]:PORT if the text has a colon and no slash, otherwise a path.
    /// </summary>
    /// <param name="problem">The error message; null on success.</param>
    public static bool TryParse(string text, out NbdAddress? address, out string? problem)
    {
        address = null;
        problem = null;
        int colon = text.LastIndexOf(':');
        if (colon < 0 || text.Contains('/'))
        {
            bool isPath = text.Length > 0 && !text.Contains('\0');
            string path = isPath ? Path.GetFullPath(text) : "";
            if (path.Length == 0 || Encoding.UTF8.GetByteCount(path) > MaxPathBytes)
            {
                problem = $"the path of a socket must have 1 to {MaxPathBytes} bytes: '{path}'";
                return false;
            }

            address = new NbdAddress(path, "", 0);
            return true;
        }

        string host = text[..colon];
        host = host.StartsWith('[') && host.EndsWith(']') ? host[1..^1] : host;
        bool isPort = int.TryParse(text[(colon + 1)..], NumberStyles.None, null, out int port);
        if (host.Length is 0 or > MaxHostLength || !isPort || port > IPEndPoint.MaxPort)
        {
            problem = $"'{text}' is neither HOST:PORT nor a path (a port is at most {IPEndPoint.MaxPort}, " +
                "and a path with a colon needs its directory)";
            return false;
        }

        address = new NbdAddress(null, host, port);
        return true;
    }

    /// <summary>The endpoint to bind.</summary>
    /// <exception cref="SocketException">The host is not known.</exception>
    public EndPoint Resolve() => SocketPath is { } path
        ? new UnixDomainSocketEndPoint(path)
        : new IPEndPoint(
            IPAddress.TryParse(Host, out var number) ? number : Dns.GetHostAddresses(Host)[0], Port);

    /// <summary>This address with the port that was actually bound.</summary>
    public NbdAddress At(EndPoint bound) => bound is IPEndPoint ip ? this with { Port = ip.Port } : this;

    /// <summary>The address for clients: one that listens everywhere is replaced by the node's.</summary>
    /// <param name="node">The node's address as HOST:PORT; null if it is not known.</param>
    public NbdAddress OnNode(string? node)
    {
        if (!IPAddress.TryParse(Host, out IPAddress? number) || !HostPort.IsWildcard(number))
        {
            return this;
        }

        // [::] accepts IPv4 too, but 0.0.0.0 cannot be reached at an IPv6 address.
        return node is not null && TryParse(node, out NbdAddress? own, out _) &&
            (Host.Contains(':') || !own!.Host.Contains(':'))
            ? this with { Host = own!.Host } : this with { Host = Dns.GetHostName() };
    }

    /// <summary>Whether a text is a TCP address, which no permissions guard, even on loopback.</summary>
    public static bool IsTcp(string? text) =>
        text is not null && TryParse(text, out NbdAddress? address, out _) && address!.SocketPath is null;

    /// <summary>Why a TCP address without TLS is refused.</summary>
    public static string RiskOf(string text) =>
        $"NBD at {text} would have no TLS, so anyone who can connect to that port could use the data";

    /// <summary>
    /// The URI of an export. Source: the NBD URI specification (uri.md of the nbd project).
    /// </summary>
    /// <param name="hasTls">Whether clients have to use TLS.</param>
    public string UriOf(string exportName, bool hasTls)
    {
        string scheme = hasTls ? "nbds" : "nbd";
        string name = Uri.EscapeDataString(exportName);
        return SocketPath is { } path
            ? $"{scheme}+unix:///{name}?socket={Uri.EscapeDataString(path).Replace("%2F", "/")}"
            : $"{scheme}://{this}/{name}";
    }

    public override string ToString() =>
        SocketPath ?? (Host.Contains(':') ? $"[{Host}]:{Port}" : $"{Host}:{Port}");
}
