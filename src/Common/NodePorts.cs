using System.Globalization;
using System.Net;

namespace Ublk.Common;

/// <summary>
/// The ports of a node with the address HOST:PORT: replica sessions use PORT, HTTP between nodes PORT + 1,
/// and the metadata log PORT + 2.
/// </summary>
internal static class NodePorts
{
    /// <summary>The default port of a node.</summary>
    public const int Default = 7450;

    /// <summary>Highest port that leaves room for the others.</summary>
    public const int Highest = IPEndPoint.MaxPort - LogStep;

    private const int HttpStep = 1;
    private const int LogStep = 2;

    /// <summary>The endpoint for replica sessions.</summary>
    /// <param name="address">The node's address, checked.</param>
    public static EndPoint Sessions(string address) => At(address, 0);

    /// <summary>The endpoint for HTTP between nodes.</summary>
    /// <param name="address">The node's address, checked.</param>
    public static EndPoint Http(string address) => At(address, HttpStep);

    /// <summary>The endpoint of the metadata log, if the node keeps one.</summary>
    /// <param name="address">The node's address, checked.</param>
    public static EndPoint Log(string address) => At(address, LogStep);

    /// <summary>The node's address, derived from its log endpoint.</summary>
    /// <param name="log">A result of <see cref="Log"/>.</param>
    public static string OfLog(EndPoint log) => HostPort.Format(log switch
    {
        IPEndPoint ip => new IPEndPoint(ip.Address, ip.Port - LogStep),
        DnsEndPoint name => new DnsEndPoint(name.Host, name.Port - LogStep),
        _ => throw new ArgumentException($"{log} is not a valid HOST:PORT", nameof(log)),
    });

    /// <summary>
    /// The canonical form of an address, with the default port if none is given; null if it is invalid.
    /// </summary>
    /// <param name="text">HOST or HOST:PORT.</param>
    public static string? Normalize(string text)
    {
        // Without brackets, an IPv6 address cannot have a port.
        text = text.AsSpan().Count(':') > 1 && text[0] != '[' ? $"[{text}]" : text;
        bool hasPort = text.LastIndexOf(':') > text.LastIndexOf(']');
        string whole = hasPort ? text : string.Create(CultureInfo.InvariantCulture, $"{text}:{Default}");
        return HostPort.TryParse(whole, out EndPoint? endPoint) && PortOf(endPoint) <= Highest
            ? HostPort.Format(endPoint) : null;
    }

    /// <summary>Whether a text is a host name or IP address without a port.</summary>
    public static bool IsHost(string text) => Normalize(text) is not null &&
        (text[0] == '[' ? text[^1] == ']' : text.AsSpan().Count(':') != 1);

    /// <summary>A host with the port of an address; null for no host.</summary>
    /// <param name="host">A checked host or address; null or empty for none.</param>
    /// <param name="address">The address that supplies the port, checked.</param>
    public static string? WithPortOf(string? host, string address) => Normalize(host ?? "") is { } whole
        ? HostPort.HostOf(whole) + address[address.LastIndexOf(':')..] : null;

    /// <summary>The port of an endpoint of a node.</summary>
    public static int PortOf(EndPoint endPoint) => endPoint is IPEndPoint ip ? ip.Port
        : ((DnsEndPoint)endPoint).Port;

    private static EndPoint At(string address, int step)
    {
        if (!HostPort.TryParse(address, out EndPoint? endPoint))
        {
            throw new ArgumentException($"{address} is not a valid HOST:PORT", nameof(address));
        }

        return endPoint switch
        {
            IPEndPoint ip => new IPEndPoint(ip.Address, ip.Port + step),
            _ => new DnsEndPoint(((DnsEndPoint)endPoint).Host, ((DnsEndPoint)endPoint).Port + step),
        };
    }
}
