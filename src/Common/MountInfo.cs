using System.Text.RegularExpressions;
using Ublk.Uring;

namespace Ublk.Common;

/// <summary>A line of /proc/self/mountinfo, as proc_pid_mountinfo(5) describes it.</summary>
/// <param name="Id">The number of the mount.</param>
/// <param name="Device">That of its filesystem, as MAJOR:MINOR.</param>
/// <param name="Root">The path within that filesystem.</param>
/// <param name="Options">Those of this mount.</param>
/// <param name="FilesystemOptions">Those that all mounts of the filesystem share.</param>
internal sealed partial record MountInfo(
    string Id, string Device, string Root, string Target, string[] Options, string Type,
    string[] FilesystemOptions)
{
    /// <summary>What is mounted, such as the path of a device.</summary>
    public string Source { get; private init; } = "";

    /// <summary>
    /// Names the space that it takes from. All subvolumes of a btrfs and all datasets of a ZFS pool share
    /// theirs, although stat(2) gives each a device of its own.
    /// </summary>
    public string Pool => Type == "zfs" ? $"zfs {Source.Split('/')[0]}" : Device;

    /// <summary>Whether a reboot erases it.</summary>
    public bool IsInMemory => Type is "tmpfs" or "devtmpfs" or "ramfs" or "rootfs";

    // File.ReadLines would also split at a carriage return, which the kernel does not escape.
    public static IEnumerable<MountInfo> All(string process = "/proc/self") =>
        File.ReadAllText($"{process}/mountinfo").Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(Parse);

    /// <summary>The mount that a path lies on; null if that is unknown.</summary>
    public static MountInfo? Of(string path) =>
        PathStatus.MountOf(path) is { } id ? All().FirstOrDefault(mount => mount.Id == $"{id}") : null;

    /// <summary>A path, or the directory in which it would be made.</summary>
    public static string NearestTo(string path)
    {
        string at = Path.GetFullPath(path);
        while (!Path.Exists(at) && Path.GetDirectoryName(at) is { } parent)
        {
            at = parent;
        }

        return at;
    }

    public static MountInfo Parse(string line)
    {
        string[] words = line.Split(' ');
        return new MountInfo(
            words[0], words[2], Unescaped(words[3]), Unescaped(words[4]), words[5].Split(','),
            words[Array.IndexOf(words, "-", 6) + 1], words[^1].Split(','))
        {
            Source = Unescaped(words[^2]),
        };
    }

    private static string Unescaped(string text) =>
        Escape().Replace(text, match => $"{(char)Convert.ToInt32(match.Value[1..], 8)}");

    [GeneratedRegex(@"\\[0-7]{3}", RegexOptions.None, matchTimeoutMilliseconds: 1000)]
    private static partial Regex Escape();
}
