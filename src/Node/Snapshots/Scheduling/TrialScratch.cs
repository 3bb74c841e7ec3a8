using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>A place on one of this node's disks for the plain image of a trial restore.</summary>
/// <param name="Folder">It is deleted after each trial.</param>
/// <param name="SpareBytes">How much room the disk's replicas can spare.</param>
internal sealed record TrialScratch(string Disk, string Folder, long SpareBytes, bool IsEncrypted)
{
    private const string FolderName = "trial-restore";

    /// <summary>Null if the disk does not work. Blocks.</summary>
    public static TrialScratch? On(NodeDisk disk)
    {
        if (!disk.IsReadable || !Directory.Exists(disk.Folder))
        {
            return null;
        }

        // Of an added disk, only the folder of its replicas is the daemon's.
        string home = disk.Name == DiskRecord.FirstName ? Path.GetDirectoryName(disk.Folder)! : disk.Folder;
        var drive = new DriveInfo(home);

        // A tenth is where the disk counts as nearly full.
        return new(disk.Name, Path.Combine(home, FolderName),
            drive.AvailableFreeSpace - (drive.TotalSize / 10), EncryptedDevice.Holds(home));
    }

    /// <summary>
    /// Chooses a disk on which the image is no easier to read than the volumes or their backups are already.
    /// </summary>
    /// <returns>Why there is none; null if there is one.</returns>
    public static string? TryChoose(
        IReadOnlyList<TrialScratch> places, ScheduledBackup[] group, out string? folder)
    {
        BackupScheduleRecord schedule = group[0].Schedule;
        bool IsBesideReplicas(TrialScratch place) => Array.TrueForAll(
            group, one => one.Volume.Replicas.Any(replica => replica.IsOn(schedule.Node, place.Disk)));
        TrialScratch[] safe = [.. places.Where(place => place.IsEncrypted || IsBesideReplicas(place))];
        if (safe is [] && schedule.NamingKeyFile is null &&
            !(Path.IsPathRooted(schedule.Repository) && EncryptedDevice.Holds(schedule.Repository)))
        {
            safe = [.. places];
        }

        long sizeBytes = group.Sum(one => one.Volume.Configuration.SizeBytes);
        folder = safe.Where(place => place.SpareBytes >= sizeBytes)
            .OrderByDescending(place => place.IsEncrypted).ThenByDescending(place => place.SpareBytes)
            .FirstOrDefault()?.Folder;
        if (folder is not null)
        {
            return null;
        }

        return safe is []
            ? "the check needs a plain image, but the node has neither a replica nor an encrypted disk"
            : $"the image may take {Sizes.Format(sizeBytes)}, but the disk of the replicas can spare only " +
                Sizes.Format(Math.Max(0, safe.Max(place => place.SpareBytes)));
    }
}
