using System.Globalization;
using System.Net;

namespace Ublk.Node.Common;

/// <summary>
/// Where things of a node are, by its address HOST:PORT: sessions with its replicas at that port, what nodes
/// say to each other over HTTP at the next one, the log of the metadata at the one after that.
/// </summary>
internal static class NodePorts
{
    /// <summary>Port of a node for whom none was chosen.</summary>
    public const int Default = 7450;

    /// <summary>Highest port that leaves room for the others.</summary>
    public const int Highest = IPEndPoint.MaxPort - LogStep;

    private const int HttpStep = 1;
    private const int LogStep = 2;

    /// <summary>Where its replicas are.</summary>
    /// <param name="address">The node's address, checked.</param>
    public static EndPoint Sessions(string address) => At(address, 0);

    /// <summary>Where it speaks HTTP with other nodes.</summary>
    /// <param name="address">The node's address, checked.</param>
    public static EndPoint Http(string address) => At(address, HttpStep);

    /// <summary>Where its part of the log is, if it has one.</summary>
    /// <param name="address">The node's address, checked.</param>
    public static EndPoint Log(string address) => At(address, LogStep);

    /// <summary>The node's address, by that of its part of the log.</summary>
    /// <param name="log">An answer of <see cref="Log"/>.</param>
    public static string OfLog(EndPoint log) => HostPort.Format(log switch
    {
        IPEndPoint ip => new IPEndPoint(ip.Address, ip.Port - LogStep),
        DnsEndPoint name => new DnsEndPoint(name.Host, name.Port - LogStep),
        _ => throw new ArgumentException($"{log} is no HOST:PORT", nameof(log)),
    });

    /// <summary>
    /// An address in its one form, with the default port where none is given; null for one that is none.
    /// </summary>
    /// <param name="text">HOST or HOST:PORT.</param>
    public static string? Normalize(string text)
    {
        bool hasPort = text.LastIndexOf(':') > text.LastIndexOf(']');
        string whole = hasPort ? text : string.Create(CultureInfo.InvariantCulture, $"{text}:{Default}");
        return HostPort.TryParse(whole, out EndPoint? endPoint) && PortOf(endPoint) <= Highest
            ? HostPort.Format(endPoint) : null;
    }

    private static int PortOf(EndPoint endPoint) => endPoint is IPEndPoint ip ? ip.Port
        : ((DnsEndPoint)endPoint).Port;

    private static EndPoint At(string address, int step)
    {
        if (!HostPort.TryParse(address, out EndPoint? endPoint))
        {
            throw new ArgumentException($"{address} is no HOST:PORT", nameof(address));
        }

        return endPoint switch
        {
            IPEndPoint ip => new IPEndPoint(ip.Address, ip.Port + step),
            _ => new DnsEndPoint(((DnsEndPoint)endPoint).Host, ((DnsEndPoint)endPoint).Port + step),
        };
    }
}
