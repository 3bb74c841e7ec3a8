using System.Globalization;
using Ublk.Frontend.Ublk;

namespace Ublk.Node.Volumes.Devices;

/// <summary>A block device of the kernel's ublk driver, or of its NBD client.</summary>
internal readonly record struct DeviceNumber(int Number, bool IsNbd)
{
    private const string Nbd = "nbd";

    public string Path => IsNbd ? $"/dev/{this}" : KernelUblkDriver.BlockPath(Number);

    /// <summary>Null if the text is not that of a device.</summary>
    public static DeviceNumber? Parse(string text)
    {
        bool isNbd = text.StartsWith(Nbd, StringComparison.Ordinal);
        ReadOnlySpan<char> digits = text.AsSpan(isNbd ? Nbd.Length : 0);
        return int.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out int number)
            ? new DeviceNumber(number, isNbd) : null;
    }

    public override string ToString() => IsNbd ? $"{Nbd}{Number}" : $"{Number}";
}
