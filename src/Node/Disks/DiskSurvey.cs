using Ublk.ControlPlane.Contracts;
using Ublk.Uring.Native;

namespace Ublk.Node.Disks;

/// <summary>A disk's room, and the files of its replicas, at one moment.</summary>
/// <param name="Files">The paths in the folder of its replicas.</param>
/// <param name="AllocatedBytes">The space that each image takes, by its path.</param>
/// <param name="WrittenAt">When each image was last written, by its path.</param>
internal sealed record DiskSurvey(
    IReadOnlySet<string> Files, IReadOnlyDictionary<string, long> AllocatedBytes,
    IReadOnlyDictionary<string, DateTimeOffset> WrittenAt)
{
    private const int SectorBytes = 512;

    /// <summary>Of a disk that cannot be read.</summary>
    public static DiskSurvey Empty { get; } = Of([]);

    public long FreeBytes { get; private init; }

    public long TotalBytes { get; private init; }

    /// <summary>The number of each image's extents, by its path; null where that is unknown.</summary>
    public required IReadOnlyDictionary<string, long?> Extents { get; init; }

    /// <summary>Null unless the disk lies in a file, and something is wrong with that.</summary>
    public DiskFileFault? FileFault { get; private init; }

    /// <summary>Null for a disk that cannot be read.</summary>
    public bool? IsEncrypted { get; private init; }

    /// <summary>Blocks.</summary>
    public static DiskSurvey Read(string folder) =>
        Of(Directory.GetFileSystemEntries(folder)).WithRoomOf(folder) with
        {
            FileFault = BackingFile.FaultOf(folder), IsEncrypted = EncryptedDevice.Holds(folder),
        };

    /// <summary>The space that a file takes; 0 if it is missing. Blocks.</summary>
    public static long AllocatedBytesOf(string path) =>
        (long)(FileFacts.At(path)?.Sectors ?? 0) * SectorBytes;

    /// <summary>Blocks.</summary>
    public DiskSurvey WithRoomOf(string folder)
    {
        var drive = new DriveInfo(folder);
        return this with { FreeBytes = drive.AvailableFreeSpace, TotalBytes = drive.TotalSize };
    }

    private static DiskSurvey Of(string[] files)
    {
        string[] images = Array.FindAll(files, path => path.EndsWith(".img", StringComparison.Ordinal));
        return new DiskSurvey(
            files.ToHashSet(StringComparer.Ordinal),
            images.ToDictionary(path => path, AllocatedBytesOf, StringComparer.Ordinal),
            images.ToDictionary(
                path => path, path => new DateTimeOffset(File.GetLastWriteTimeUtc(path)),
                StringComparer.Ordinal))
        {
            Extents = images.ToDictionary(path => path, Xfs.ExtentsOf, StringComparer.Ordinal),
        };
    }
}
