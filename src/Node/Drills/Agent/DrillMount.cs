using Ublk.Node.Drills.Faults;
using Ublk.Node.Drills.History;

namespace Ublk.Node.Drills.Agent;

/// <summary>An ext4 filesystem on the drill volume's device, with one file for the load.</summary>
internal sealed class DrillMount
{
    private readonly string _point;
    private readonly string? _id;

    private DrillMount(string point) => (_point, _id) = (point, IdOf(point));

    public string FilePath => Path.Combine(_point, "load");

    /// <summary>What shows that it is still the same mount; null if it is not.</summary>
    public string? Proof =>
        _id is not null && IdOf(_point) == _id ? $"the filesystem stayed mounted, as mount {_id}" : null;

    public static async Task<DrillMount> CreateAsync(string device, string run)
    {
        string point = Directory.CreateDirectory(PointOf(run)).FullName;
        _ = await HostProgram.RunAsync("mkfs.ext4", ["-q", "-b", "4096", "-E", "nodiscard", device, "32M"]);
        _ = await HostProgram.RunAsync("mount", ["-t", "ext4", device, point]);
        var mount = new DrillMount(point);
        using FileStream file = File.Create(mount.FilePath);
        await file.WriteAsync(new byte[DrillLoad.FileBytes]);
        RandomAccess.FlushToDisk(file.SafeFileHandle);
        return mount;
    }

    /// <summary>Unmounts the filesystem of any drill, also one that an earlier agent has left.</summary>
    public static Task RemoveAsync(string run)
    {
        if (IdOf(PointOf(run)) is null)
        {
            return Task.CompletedTask;
        }

        return HostProgram.RunAsync("umount", ["--lazy", PointOf(run)]);
    }

    private static string PointOf(string run) => Path.GetFullPath(Path.Combine(run, "drill", "mnt"));

    // The mount of an open directory; null if it is its parent's. Source: proc_pid_fdinfo(5).
    private static string? IdOf(string point)
    {
        static string MountOf(string directory)
        {
            using var open = Uring.Native.FileHandle.Open(directory, FileAccess.Read);
            return File.ReadLines($"/proc/self/fdinfo/{open.DangerousGetHandle()}")
                .Select(line => line.Split('\t')).First(field => field[0] == "mnt_id:")[1];
        }

        return Directory.Exists(point) && MountOf(point) is var id &&
            id != MountOf(Path.GetDirectoryName(point)!)
            ? id : null;
    }
}
