using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Store;

/// <summary>
/// Identifies the boot, the disk and its mounting. Unsynced state is trusted only if all are unchanged.
/// </summary>
public static class SystemBoot
{
    /// <summary>Boot id, backing device and mounting of an image, as of now.</summary>
    /// <param name="image">Path of the image; if it does not exist, device and mounting are 0.</param>
    /// <exception cref="IOException">The boot id cannot be read.</exception>
    public static BootEntry Of(string image) => File.Exists(image)
        ? new(Guid.Parse(BootClock.BootId), BlockImage.BackingInstanceOf(image))
        {
            Mounting = Mounting.Of(image),
        }
        : new(Guid.Parse(BootClock.BootId), 0);
}
