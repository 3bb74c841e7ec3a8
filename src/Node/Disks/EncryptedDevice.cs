using Ublk.Uring;

namespace Ublk.Node.Disks;

/// <summary>Asks the kernel whether dm-crypt lies below a filesystem, whoever has set that up.</summary>
internal static class EncryptedDevice
{
    // cryptsetup begins a mapping's UUID with its type. Its other types, such as VERITY, hide nothing.
    private static readonly string[] s_types = ["CRYPT-LUKS", "CRYPT-PLAIN"];

    /// <summary>Whether all that is written to a directory is known to be encrypted. Blocks.</summary>
    public static bool Holds(string directory)
    {
        try
        {
            return PathStatus.DeviceOf(directory) is { } device && IsEncrypted($"/sys/dev/block/{device}");
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // The device is going away, which the disk's own check reports.
            return false;
        }
    }

    private static bool IsEncrypted(string device)
    {
        if (File.Exists($"{device}/dm/uuid") && File.ReadAllText($"{device}/dm/uuid") is var uuid &&
            Array.Exists(s_types, type => uuid.StartsWith(type, StringComparison.Ordinal)))
        {
            return true;
        }

        if (Directory.Exists($"{device}/loop"))
        {
            // A disk in a file. In a container, the file's path may mean something else, or nothing.
            string file = File.ReadAllText($"{device}/loop/backing_file").TrimEnd('\n');
            return PathStatus.DeviceOf(file) is { } outer && $"/sys/dev/block/{outer}" != device &&
                IsEncrypted($"/sys/dev/block/{outer}");
        }

        // LVM or RAID.
        return Directory.Exists($"{device}/slaves") &&
            Directory.GetFileSystemEntries($"{device}/slaves") is [_, ..] below &&
            Array.TrueForAll(below, IsEncrypted);
    }
}
