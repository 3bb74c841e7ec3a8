using System.Globalization;
using Ublk.Common;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>A part of a disk in a setting, such as the part that snapshots and cuts may take.</summary>
/// <param name="Percent">A share of the filesystem.</param>
/// <param name="Bytes">A size instead; null for the share.</param>
internal sealed record SnapshotRoom(int Percent, long? Bytes = null)
{
    public static SnapshotRoom Default { get; } = new(20);

    /// <summary>Reads "20%" or a size.</summary>
    public static bool TryParse(string text, out SnapshotRoom room)
    {
        if (text.EndsWith('%'))
        {
            bool isNumber = int.TryParse(
                text.AsSpan()[..^1], NumberStyles.None, CultureInfo.InvariantCulture, out int percent);
            room = new SnapshotRoom(percent);
            return isNumber && percent <= 100;
        }

        // A bare 20 is a forgotten percent sign rather than 20 bytes.
        bool isSize = Sizes.TryParse(text, out long bytes);
        room = new SnapshotRoom(0, bytes);
        return isSize && bytes >= 1 << 20;
    }

    public long BytesOf(long diskBytes) => Bytes ?? (long)((Int128)diskBytes * Percent / 100);

    public override string ToString() => Bytes is { } bytes ? Sizes.Format(bytes) : $"{Percent}%";
}
