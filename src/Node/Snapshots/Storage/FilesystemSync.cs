using System.ComponentModel;
using Ublk.Common;
using Ublk.Node.Disks;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// Writes back the filesystems on a device, so that a snapshot has the files that were saved before it. A
/// child does that: a daemon that is killed while it waits for its own device could never exit.
/// </summary>
internal static class FilesystemSync
{
    /// <summary>The child's first argument; the mount points follow.</summary>
    public const string Verb = "sync-filesystems";

    /// <summary>After that the cut goes ahead, so that a busy volume still gets its backups.</summary>
    public static TimeSpan Limit { get; } = TimeSpan.FromSeconds(30);

    /// <returns>What went wrong; null for nothing.</returns>
    public static async Task<string?> RunAsync(string device, TimeProvider time)
    {
        List<string> paths = [];
        string? problem = null;
        foreach (IGrouping<string, (string Path, MountInfo Mount)> filesystem in MountsOn(device))
        {
            // The child reports a path that may not be looked at.
            string[] visible = [.. from one in filesystem
                where PathStatus.MountOf(one.Path) is not { } id || $"{id}" == one.Mount.Id
                select one.Path];
            paths.AddRange(visible.Take(1));
            problem = visible is [] ? $"another mount hides {filesystem.First().Mount.Target}" : problem;
        }

        return paths is [] ? problem : await AskChildAsync(paths, time) ?? problem;
    }

    public static int RunInChild(string[] mounts)
    {
        ExitCode code = ExitCode.Success;
        foreach (string mount in mounts)
        {
            int result = FileHandle.TryOpen(mount, FileAccess.Read, OpenOptions.None, out FileHandle? root);
            using (root)
            {
                result = root?.SyncFilesystem() ?? result;
            }

            if (result < 0)
            {
                Output.Note($"{mount}: {Errno.Describe(result)}");
                code = ExitCode.Failure;
            }
        }

        return (int)code;
    }

    private static async Task<string?> AskChildAsync(List<string> paths, TimeProvider time)
    {
        try
        {
            ChildResult result = await OwnProgram.StartOf([Verb, .. paths]).WithEnvironment()
                .RunAsync(default, keep: 400, Limit, time, CancellationToken.None);
            return result.ExitCode switch
            {
                0 => null,
                null => $"that takes more than {Limit.TotalSeconds} s",
                _ => Phrase.OneLine(result.Output),
            };
        }
        catch (Win32Exception failure)
        {
            return ChildProcess.ReasonOf(failure);
        }
    }

    // In a container, the host's mounts are those of its first process.
    private static ILookup<string, (string Path, MountInfo Mount)> MountsOn(string device)
    {
        HashSet<string> numbers = [.. BlockDevices.Above(device)];
        var mounts =
            from process in (string[])["/proc/self", "/proc/1"]
            where Path.Exists($"{process}/mountinfo")
            from mount in MountInfo.All(process)
            let number = mount.Type == "btrfs" ? PathStatus.BlockDeviceAt(mount.Source) : mount.Device
            where number is not null && numbers.Contains(number)
            select (Path: $"{process}/root{mount.Target}", Mount: mount);
        return mounts.ToLookup(one => one.Mount.Device, StringComparer.Ordinal);
    }
}
