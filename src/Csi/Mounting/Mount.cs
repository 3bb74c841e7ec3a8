using System.Text.RegularExpressions;
using Ublk.Uring;

namespace Ublk.Csi.Mounting;

/// <summary>
/// A line of /proc/self/mountinfo. Unlike a look at the path, it works on a failed filesystem.
/// </summary>
/// <param name="Device">That of its filesystem, as MAJOR:MINOR.</param>
/// <param name="Root">The path within that filesystem.</param>
/// <param name="HasFailed">Whether the filesystem has stopped writing, although it was not asked to.</param>
internal sealed partial record Mount(
    string Target, string Device, string Root, string Type, bool IsReadOnly, bool HasFailed)
{
    /// <summary>Whether its filesystem still does what it was mounted for.</summary>
    public bool Works() =>
        !HasFailed && PathStatus.DeviceOf(Target) is not null && !PathStatus.IsShutDown(Target);

    public static IEnumerable<Mount> All() => File.ReadLines("/proc/self/mountinfo").Select(Parse);

    /// <summary>What is mounted at a path, on top; null for nothing.</summary>
    public static Mount? At(string path)
    {
        string real = Resolved(Path.TrimEndingDirectorySeparator(Path.GetFullPath(path)));
        return All().LastOrDefault(mount => mount.Target == real);
    }

    public static Mount Parse(string line)
    {
        string[] words = line.Split(' ');
        string[] own = words[5].Split(','), shared = words[^1].Split(',');
        return new Mount(
            Unescaped(words[4]), words[2], Unescaped(words[3]), words[Array.IndexOf(words, "-", 6) + 1],
            IsReadOnly: own.Contains("ro"),
            HasFailed: shared.Contains("shutdown") || shared.Contains("emergency_ro") ||
                (shared.Contains("ro") && own.Contains("rw")));
    }

    /// <summary>Removes all mounts at a path.</summary>
    public static async Task RemoveAsync(string path, SystemPrograms programs)
    {
        while (At(path) is { } mount)
        {
            await programs.RunAsync(["umount", "--no-canonicalize", mount.Target]);
        }
    }

    /// <summary>
    /// Also removes the copies that other containers took when they started with a directory above the path.
    /// They would keep the device in use, and the kernel drops them only with their mount point.
    /// </summary>
    public static async Task RemoveEverywhereAsync(string path, SystemPrograms programs)
    {
        await RemoveAsync(path, programs);
        try
        {
            UnixFileMode mode = File.GetUnixFileMode(path);
            Directory.Delete(path);
            _ = Directory.CreateDirectory(path, mode);
        }
        catch (IOException)
        {
            // It is missing, or has somebody's files. If a copy stays, the detach says so.
        }
    }

    /// <summary>Follows the links among the directories above a path.</summary>
    public static string Resolved(string path)
    {
        if (Path.GetDirectoryName(path) is not { } parent)
        {
            return path;
        }

        parent = Resolved(parent);
        while (new FileInfo(parent).LinkTarget is { } target)
        {
            parent = Resolved(Path.GetFullPath(target, Path.GetDirectoryName(parent)!));
        }

        return Path.Join(parent, Path.GetFileName(path));
    }

    private static string Unescaped(string text) =>
        Escape().Replace(text, match => $"{(char)Convert.ToInt32(match.Value[1..], 8)}");

    [GeneratedRegex(@"\\[0-7]{3}", RegexOptions.None, matchTimeoutMilliseconds: 1000)]
    private static partial Regex Escape();
}
