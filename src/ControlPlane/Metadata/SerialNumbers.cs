using System.Security.Cryptography;
using System.Text;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// The serial numbers that guests see. They come from the name and not the ID, so that a restored volume can
/// take the place of the disk that a guest knows. Guests store them, so these forms never change.
/// </summary>
internal static class SerialNumbers
{
    // What virtio-blk allows.
    private const int MaxLength = 20;

    public static string Of(VolumeRecord volume) =>
        volume.HasHashedSerial ? Hashed(volume.Name) : Plain(volume.Name);

    /// <summary>Whether a new name needs the hashed form, because a volume has its plain one.</summary>
    /// <param name="oldName">
    /// That of a volume which is renamed. It keeps the plain form only if it loses a suffix, such as
    /// "-restored". One that is renamed to "-old" must leave that form to its successor.
    /// </param>
    public static bool IsTaken(ClusterState state, string name, string? oldName) =>
        name.Length >= MaxLength && state.Volumes.Any(volume => Of(volume) == Plain(name) &&
            !(volume.Name == oldName && volume.Name.StartsWith(name, StringComparison.Ordinal)));

    private static string Plain(string name) => name[..Math.Min(name.Length, MaxLength)];

    private static string Hashed(string name) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(name)))[..MaxLength];
}
