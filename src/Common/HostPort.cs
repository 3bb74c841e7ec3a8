using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Net;

namespace Ublk.Common;

/// <summary>
/// A voter's address as stored in files and log entries: HOST:PORT, or [ADDRESS]:PORT for IPv6. This text
/// identifies the voter, so each address has one canonical form.
/// </summary>
internal static class HostPort
{
    /// <summary>Formats an address.</summary>
    /// <param name="endPoint">An <see cref="IPEndPoint"/> or <see cref="DnsEndPoint"/>.</param>
    /// <exception cref="ArgumentException">The endpoint is of another type, or has no port.</exception>
    public static string Format(EndPoint endPoint) => endPoint switch
    {
        IPEndPoint { Port: > 0 } ip => ip.ToString(),
        DnsEndPoint { Port: > 0 } dns => string.Create(
            CultureInfo.InvariantCulture, $"{dns.Host.ToLowerInvariant()}:{dns.Port}"),
        _ => throw new ArgumentException($"{endPoint} is not a valid HOST:PORT", nameof(endPoint)),
    };

    /// <summary>The host of a checked address, with the brackets of IPv6.</summary>
    public static string HostOf(string address) => address[..address.LastIndexOf(':')];

    /// <summary>Whether a listener at this address accepts connections at all of its host's.</summary>
    public static bool IsWildcard(IPAddress address) =>
        address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any);

    /// <summary>The same for a text, with or without a port.</summary>
    public static bool IsWildcard(string address) =>
        IPEndPoint.TryParse(address, out IPEndPoint? parsed) && IsWildcard(parsed.Address);

    /// <summary>Parses an address.</summary>
    /// <param name="endPoint">The result; equal texts give equal endpoints.</param>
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

    /// <summary>The canonical endpoint of an address, so that equal addresses compare equal.</summary>
    /// <exception cref="ArgumentException">Not a HOST:PORT.</exception>
    public static EndPoint Normalize(EndPoint endPoint) =>
        TryParse(Format(endPoint), out EndPoint? normal) ? normal
            : throw new ArgumentException($"{endPoint} is not a valid HOST:PORT", nameof(endPoint));
}
