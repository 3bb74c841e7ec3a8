namespace Ublk.Common;

/// <summary>
/// A symbolic link that gives a device a stable path; device numbers can change at each boot.
/// </summary>
internal static class DeviceLink
{
    /// <summary>Creates the link, replacing an existing one.</summary>
    /// <param name="path">Its path; the directory is created if needed.</param>
    public static void Make(string path, string device)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        string fresh = $"{path}.{Path.GetRandomFileName()}";
        File.CreateSymbolicLink(fresh, device);
        File.Move(fresh, path, overwrite: true);
    }

    /// <summary>Removes the link, unless it now points to another device.</summary>
    public static void Remove(string path, string device)
    {
        if (new FileInfo(path).LinkTarget == device)
        {
            File.Delete(path);
        }
    }
}
