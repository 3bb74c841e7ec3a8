using System.Diagnostics.CodeAnalysis;
using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// The volume that a drill makes for itself. Its fixed name is the cluster's lock on drills. Its ID has a
/// fixed prefix, so an operator's volume of the same name is never taken for it.
/// </summary>
internal static class DrillVolume
{
    public const string Name = "qublk-drill";

    private const string IdPrefix = "d2111d2111d2";

    public static string NextId() => IdPrefix + HexIds.NextText()[IdPrefix.Length..];

    public static bool Is([NotNullWhen(true)] VolumeRecord? volume) =>
        volume?.Name == Name && volume.Id.StartsWith(IdPrefix, StringComparison.Ordinal);
}
