using System.Text;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Disks;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Cli.Disk;

/// <summary>A file that holds a disk. All its space is allocated in advance.</summary>
internal sealed class DiskFile(string path, DiskPrograms programs)
{
    /// <summary>XFS needs 300 MB.</summary>
    public const long MinBytes = 512L << 20;

    /// <summary>The instance of qublk-disk@.service that attaches it at a boot.</summary>
    public string Unit => $"qublk-disk@{string.Concat(Encoding.UTF8.GetBytes(path[1..]).Select(Escaped))}" +
        ".service";

    // A file has its real name only after it is formatted, so no existing file is ever formatted.
    private string Unfinished => $"{path}.{DiskSignature.UnfinishedLabel}";

    /// <summary>Refuses a size that the host's filesystem cannot guarantee.</summary>
    /// <param name="disks">
    /// The disks whose promises must hold. Even replicas that will move to the file grow where they are.
    /// </param>
    public void RequireSpace(long sizeBytes, IEnumerable<DiskView> disks, double overcommit)
    {
        if (FileFacts.At(path)?.SizeBytes is { } now && now > sizeBytes)
        {
            throw CommandException.Unchanged(
                $"{path} has {Sizes.Format(now)}, and a disk cannot shrink", "leave out --size");
        }

        string directory = MountInfo.NearestTo(Path.GetDirectoryName(path)!);

        // Others write each change to a new place, or are in memory or on another host.
        var host = new DriveInfo(directory);
        if (host.DriveFormat is not ("ext4" or "xfs"))
        {
            throw CommandException.Unchanged(
                $"{directory} is on {host.DriveFormat}, which cannot guarantee the space of a disk in a file",
                "choose a path on ext4 or XFS, or add a blank device, such as a volume of LVM or ZFS");
        }

        DiskView[] beside = [.. disks.Where(disk => !disk.IsDead() && disk.Path is { } at &&
            PathStatus.DeviceOf(at) == PathStatus.DeviceOf(directory))];
        long promised = (long)(beside.Sum(disk => disk.PromisedBytes) / overcommit);
        bool hasReplicas = beside.Any(disk => disk.Replicas > 0);
        long spare = Math.Max(
            hasReplicas ? DiskReserve.BesideReplicas(host.TotalSize) : DiskReserve.HostBytes,
            beside.Max(disk => disk.KeptFreeBytes) ?? 0);
        long most = DiskSurvey.AllocatedBytesOf(File.Exists(path) ? path : Unfinished) +
            Math.Max(0, host.AvailableFreeSpace - promised - spare);
        if (sizeBytes > most)
        {
            string later = hasReplicas ? ", and grow the file when the replicas have moved" : "";
            throw CommandException.Unchanged(
                $"{path} cannot have {Sizes.Format(sizeBytes)}: its filesystem has " +
                $"{Sizes.Format(host.AvailableFreeSpace)} free, and must keep {Sizes.Format(spare)}" +
                (promised > 0 ? $" and the {Sizes.Format(promised)} that are promised to replicas" : ""),
                most >> 30 > 0 ? $"free some space, or give at most --size {most >> 30}G{later}"
                    : "free some space, or choose another path");
        }
    }

    /// <param name="format">Formats the file at the path that it is given.</param>
    public async Task CreateAsync(long sizeBytes, Func<string, Task> format)
    {
        string directory = Directory.CreateDirectory(Path.GetDirectoryName(path)!).FullName;
        try
        {
            DurableFile.Replace(Unfinished, [], UnixFileMode.UserRead | UnixFileMode.UserWrite);
            Allocate(Unfinished, sizeBytes);
            await format(Unfinished);
            Allocate(Unfinished, sizeBytes);
            File.Move(Unfinished, path);
            DurableFile.SyncDirectory(directory);
        }
        finally
        {
            File.Delete(Unfinished);
        }
    }

    /// <summary>Extends it, and fills any holes, which a copy may have.</summary>
    public void Allocate(long sizeBytes) => Allocate(path, sizeBytes);

    /// <summary>Returns its one loop device. qublk-disk@.service does the same at a boot.</summary>
    public async Task<string> AttachAsync()
    {
        string loop = await programs.RunAsync(
            "losetup", "--find", "--nooverlap", "--direct-io=on", "--show", path);

        // A discard would punch a hole into the file. The limit also stops requests to write zeros.
        await File.WriteAllTextAsync($"/sys/block/{Path.GetFileName(loop)}/queue/discard_max_bytes", "0");

        // A device that existed already has kept its mode.
        _ = await programs.RunAsync("losetup", "--direct-io=on", loop);
        return loop;
    }

    private static void Allocate(string path, long sizeBytes)
    {
        using FileHandle file = FileHandle.Open(path, FileAccess.ReadWrite);
        long before = new FileInfo(path).Length;

        // XFS wants free space even for a range that is allocated.
        long from = DiskSurvey.AllocatedBytesOf(path) < before ? 0 : before;
        int result = from < sizeBytes ? file.Reserve(from, sizeBytes - from) : 0;
        if ((result < 0 ? result : file.Sync()) is < 0 and int error)
        {
            _ = file.Truncate(before);
            throw new SystemCallException($"allocate {Sizes.Format(sizeBytes)} for {path}", error);
        }
    }

    // The rules of systemd.unit(5) for a path.
    private static string Escaped(byte letter, int index) => (char)letter switch
    {
        '/' => "-",
        '.' when index > 0 => ".",
        var plain when char.IsAsciiLetterOrDigit(plain) || plain is '_' or ':' => $"{plain}",
        _ => $@"\x{letter:x2}",
    };
}
