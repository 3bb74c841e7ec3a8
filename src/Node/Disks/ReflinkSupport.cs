using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Disks;

/// <summary>Whether the snapshots on a disk can share blocks, and what to do if they cannot.</summary>
/// <param name="FileDirectory">Where a disk in a file could lie on its filesystem; null for nowhere.</param>
/// <param name="KeptBytes">What such a file must leave free there.</param>
internal sealed record ReflinkSupport(bool HasReflinks, string? FileDirectory, long KeptBytes)
{
    private const long Gibibyte = 1 << 30;

    /// <summary>Tries a reflink, which XFS may lack; null if no file can be created. Blocks.</summary>
    /// <param name="root">The disk's path.</param>
    /// <param name="folder">A directory on the disk for a temporary file.</param>
    public static ReflinkSupport? Probe(string root, string folder)
    {
        string path = Path.Combine(folder, ".trial-reflink");
        try
        {
            File.WriteAllBytes(path, []);
            using FileHandle file = FileHandle.Open(path, FileAccess.ReadWrite);
            File.Delete(path);

            // ZFS clones only data that it has written out, and never tells which blocks are shared.
            return new(
                !FileExtents.IsNotSupported(file.CloneFrom(file, 0, 0)) && file.HasExtentMap(),
                FileDirectoryOf(root), DiskReserve.BesideReplicas(new DriveInfo(root).TotalSize));
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>What gives the disk's replicas reflinks; null if they have them.</summary>
    /// <param name="spareBytes">Its free space that no replica has reserved.</param>
    /// <param name="replicaBytes">The size of all its replicas.</param>
    public string? AdviceFor(DiskRecord disk, long spareBytes, long replicaBytes)
    {
        if (HasReflinks)
        {
            return null;
        }

        if (ContainerLayer.IsPresent)
        {
            return "give the container a disk with XFS, or set the Helm chart's value daemon.diskFile.size";
        }

        // The other half stays with the host. Snapshots take a fifth of a disk.
        long gibibytes = Math.Max(spareBytes / 2, replicaBytes * 5 / 4) / Gibibyte + 1;
        if (FileDirectory is null || (gibibytes * Gibibyte) + KeptBytes > spareBytes)
        {
            return $"install a blank device, and add it: qublk disk add DEVICE --replaces {disk.Name}";
        }

        string file = Path.Combine(FileDirectory, disk.Path is null ? "pool.img" : $"{disk.Name}-xfs.img");
        return $"qublk disk add {ShellWord.Quote(file)} --size {gibibytes}G --replaces {disk.Name}";
    }

    // Operators move and copy a data directory, so the file lies beside it if that is the same filesystem.
    private static string? FileDirectoryOf(string root)
    {
        if (new DriveInfo(root).DriveFormat is not ("ext4" or "xfs"))
        {
            return null;
        }

        return Path.GetDirectoryName(root) is { } parent &&
            PathStatus.DeviceOf(parent) == PathStatus.DeviceOf(root) ? $"{root}-disks" : root;
    }
}
