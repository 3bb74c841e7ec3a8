using Ublk.ControlPlane.Contracts;
using Ublk.Uring.Native;

namespace Ublk.Node.Disks;

/// <summary>Inspects the file under a disk, which nothing inside the mount tells of.</summary>
internal static class BackingFile
{
    /// <summary>The label of the filesystems that 'disk add' makes.</summary>
    public const string Label = "qublk";

    // The kernel appends it once the file has lost its name, also to another file.
    private const string DeletedMark = " (deleted)";

    /// <summary>What is wrong with the file under a directory; null for nothing. Blocks.</summary>
    public static DiskFileFault? FaultOf(string directory)
    {
        try
        {
            if (LoopDevice.Under(directory) is not { } loop)
            {
                return null;
            }

            string Read(string name) => File.ReadAllText($"{loop}/{name}").TrimEnd('\n');
            string file = Read("loop/backing_file");
            if (file.EndsWith(DeletedMark, StringComparison.Ordinal))
            {
                return new(file[..^DeletedMark.Length], IsDeleted: true);
            }

            // The settings of a loop device that an operator has made are that operator's choice.
            bool isUnsafe = Read("loop/dio") == "0" || Read("queue/discard_max_bytes") != "0";
            return isUnsafe && Xfs.LabelOf(directory) == Label && FileFacts.At(file) is { IsRegular: true }
                ? new(file, IsDeleted: false) : null;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // The device is going away, which the disk's own check reports.
            return null;
        }
    }
}
