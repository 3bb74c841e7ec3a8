using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace Ublk.ControlPlane.Metadata;

/// <summary>A floating address, which is written ADDRESS[/BITS][@INTERFACE].</summary>
/// <param name="Interface">Null for the one that is in its subnet.</param>
internal sealed record ServiceAddress(IPAddress Address, int? PrefixBits, string? Interface)
{
    // IFNAMSIZ, without the terminator.
    private const int MaxInterfaceLength = 15;

    /// <summary>Null if the text is not an address that a host can have in its subnet.</summary>
    public static ServiceAddress? Parse(string? text)
    {
        string[] place = (text ?? "").Split('@', 2), parts = place[0].Split('/', 2);
        string? wire = place.ElementAtOrDefault(1);
        if (!IPAddress.TryParse(parts[0], out IPAddress? address) || !IsOfHost(address, parts[0]) ||
            (wire is not null && !IsInterface(wire)))
        {
            return null;
        }

        if (parts.Length == 1)
        {
            return new(address, null, wire);
        }

        return parts[1].All(char.IsAsciiDigit) &&
            int.TryParse(parts[1], NumberStyles.None, CultureInfo.InvariantCulture, out int bits) &&
            bits > 0 && bits <= 8 * address.GetAddressBytes().Length ? new(address, bits, wire) : null;
    }

    // The parser also accepts short and octal forms, ports and zones.
    private static bool IsOfHost(IPAddress address, string text) =>
        address.AddressFamily == AddressFamily.InterNetwork
            ? address.ToString() == text && address.GetAddressBytes()[0] is > 0 and < 224 and not 127
            : text.All(letter => char.IsAsciiHexDigit(letter) || letter == ':') &&
                address.GetAddressBytes()[0] is > 0 and < 0xFE;

    private static bool IsInterface(string name) => name is { Length: > 0 and <= MaxInterfaceLength } and
        not "lo" && name.All(letter => char.IsAsciiLetterOrDigit(letter) || letter is '-' or '_' or '.');
}
