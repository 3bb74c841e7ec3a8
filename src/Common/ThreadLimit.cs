using System.Globalization;

namespace Ublk.Common;

/// <summary>The limit on tasks of this process's control group, which TasksMax sets.</summary>
internal static class ThreadLimit
{
    /// <summary>How many more threads that group and its parents allow; null without a limit.</summary>
    public static long? Remaining()
    {
        try
        {
            return File.ReadLines("/proc/self/cgroup").SelectMany(DirectoriesOf).Min(RemainingIn);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    // A line is "ID:CONTROLLERS:PATH", without controllers for version 2 (cgroups(7)).
    private static IEnumerable<string> DirectoriesOf(string line)
    {
        if (line.Split(':', 3) is [_, ("" or "pids") and var hierarchy, var group])
        {
            for (string? path = group; path is not null; path = Path.GetDirectoryName(path))
            {
                yield return Path.Join("/sys/fs/cgroup", hierarchy, path);
            }
        }
    }

    private static long? RemainingIn(string directory) =>
        NumberIn($"{directory}/pids.max") - NumberIn($"{directory}/pids.current");

    private static long? NumberIn(string path) => File.Exists(path) &&
        long.TryParse(File.ReadAllText(path), CultureInfo.InvariantCulture, out long number) ? number : null;
}
