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
        if (MountsOn(device) is not [_, ..] mounts)
        {
            return null;
        }

        ChildResult result = await OwnProgram.StartOf([Verb, .. mounts]).WithEnvironment()
            .RunAsync(default, keep: 400, Limit, time, CancellationToken.None);
        return result.ExitCode switch
        {
            0 => null,
            null => $"that takes more than {Limit.TotalSeconds} s",
            _ => Phrase.OneLine(result.Output),
        };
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

    // In a container, the host's mounts are those of its first process.
    private static string[] MountsOn(string device)
    {
        HashSet<string> numbers = [.. BlockDevices.Above(device)];
        var mounts =
            from process in (string[])["/proc/self", "/proc/1"]
            where Path.Exists($"{process}/mountinfo")
            from mount in MountInfo.All(process)
            let number = mount.Type == "btrfs" ? PathStatus.BlockDeviceAt(mount.Source) : mount.Device
            where number is not null && numbers.Contains(number)
            select (mount.Device, Path: $"{process}/root{mount.Target}");
        return [.. mounts.DistinctBy(one => one.Device, StringComparer.Ordinal).Select(one => one.Path)];
    }
}
