namespace Ublk.Node.Common;

/// <summary>
/// A symbolic link to a device, for who needs a path that stays the same: the kernel chooses the numbers of
/// devices anew at each boot.
/// </summary>
internal static class DeviceLink
{
    /// <summary>Makes it, in the place of an older one.</summary>
    /// <param name="path">Its path; the directory is made, too.</param>
    /// <param name="device">Number of the device.</param>
    public static void Make(string path, int device)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        string fresh = $"{path}.new";
        File.Delete(fresh);
        File.CreateSymbolicLink(fresh, TargetOf(device));
        File.Move(fresh, path, overwrite: true);
    }

    /// <summary>Removes it with the device; one that is another device's by now stays.</summary>
    /// <param name="path">Its path.</param>
    /// <param name="device">Number of the device.</param>
    public static void Remove(string path, int device)
    {
        if (new FileInfo(path).LinkTarget == TargetOf(device))
        {
            File.Delete(path);
        }
    }

    private static string TargetOf(int device) => $"/dev/ublkb{device}";
}
