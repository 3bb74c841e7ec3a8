using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Store;

/// <summary>Identifies the boot and the disk. Unsynced state is trusted only if both are unchanged.</summary>
public static class SystemBoot
{
    /// <summary>Boot id and backing device of an image, as of now.</summary>
    /// <param name="image">Path of the image; if it does not exist, the device is 0.</param>
    /// <exception cref="IOException">The boot id cannot be read.</exception>
    public static BootEntry Of(string image) => new(
        Guid.Parse(BootClock.BootId),
        File.Exists(image) ? BlockImage.BackingInstanceOf(image) : 0);
}
