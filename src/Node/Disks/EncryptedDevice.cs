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
            return AreEncrypted(BlockDevices.Under(directory));
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // The device is going away, which the disk's own check reports.
            return false;
        }
    }

    private static bool AreEncrypted(string[] devices) =>
        devices is not [] && Array.TrueForAll(devices, IsEncrypted);

    private static bool IsEncrypted(string device)
    {
        if (File.Exists($"{device}/dm/uuid") && File.ReadAllText($"{device}/dm/uuid") is var uuid &&
            Array.Exists(s_types, type => uuid.StartsWith(type, StringComparison.Ordinal)))
        {
            return true;
        }

        if (BlockDevices.LoopFileOf(device) is { } file)
        {
            // A disk in a file. In a container, the file's path may mean something else, or nothing.
            string[] outer = BlockDevices.Under(file);
            return !Array.Exists(outer, one => BlockDevices.NumberOf(one) == BlockDevices.NumberOf(device)) &&
                AreEncrypted(outer);
        }

        return AreEncrypted(BlockDevices.PartsOf(device));
    }
}
