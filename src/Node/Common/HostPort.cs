using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Net;

namespace Ublk.Node.Common;

/// <summary>
/// The text of a voter's address, HOST:PORT, with [ADDRESS]:PORT for IPv6: what files and log entries hold.
/// A voter is known by this text, so one address has one text.
/// </summary>
internal static class HostPort
{
    /// <summary>As text.</summary>
    /// <param name="endPoint">An <see cref="IPEndPoint"/> or <see cref="DnsEndPoint"/>.</param>
    /// <exception cref="ArgumentException">Another kind, or without a port.</exception>
    public static string Format(EndPoint endPoint) => endPoint switch
    {
        IPEndPoint { Port: > 0 } ip => ip.ToString(),
        DnsEndPoint { Port: > 0 } dns => string.Create(
            CultureInfo.InvariantCulture, $"{dns.Host.ToLowerInvariant()}:{dns.Port}"),
        _ => throw new ArgumentException($"{endPoint} is no HOST:PORT", nameof(endPoint)),
    };

    /// <summary>From text.</summary>
    /// <param name="text">HOST:PORT.</param>
    /// <param name="endPoint">Equal for equal text.</param>
    public static bool TryParse(string text, [NotNullWhen(true)] out EndPoint? endPoint)
    {
        endPoint = null;
        int colon = text.LastIndexOf(':');
        ReadOnlySpan<char> digits = text.AsSpan(colon + 1);
        bool hasPort = ushort.TryParse(
            digits, NumberStyles.None, CultureInfo.InvariantCulture, out ushort port) && port > 0;
        if (colon <= 0 || !hasPort)
        {
            return false;
        }

        ReadOnlySpan<char> host = text.AsSpan(0, colon);
        bool isBracketed = host[0] == '[' && host[^1] == ']';
        if (IPAddress.TryParse(isBracketed ? host[1..^1] : host, out IPAddress? address))
        {
            bool isV6 = address.AddressFamily == System.Net.Sockets.AddressFamily.InterNetworkV6;
            endPoint = isV6 == isBracketed ? new IPEndPoint(address, port) : null;
        }
        else if (Uri.CheckHostName(host.ToString()) == UriHostNameType.Dns)
        {
            endPoint = new DnsEndPoint(host.ToString().ToLowerInvariant(), port);
        }

        return endPoint is not null;
    }

    /// <summary>The one object form of an address, so that equal ones compare equal.</summary>
    /// <param name="endPoint">As it was given.</param>
    /// <exception cref="ArgumentException">Not a HOST:PORT.</exception>
    public static EndPoint Normalize(EndPoint endPoint) =>
        TryParse(Format(endPoint), out EndPoint? normal) ? normal
            : throw new ArgumentException($"{endPoint} is no HOST:PORT", nameof(endPoint));
}
