using Ublk.Uring.Native;

namespace Ublk.Replication.Store;

/// <summary>
/// The metadata file that takes the place of one whose ring is too short for a growing volume
/// (docs/internals/disk-format.md). It counts for nothing until it is renamed. Its methods block.
/// </summary>
internal static class LongerRing
{
    /// <summary>Where the file is made.</summary>
    public static string PathOf(string image) => ReplicaFormat.MetadataPath(image) + ".new";

    /// <summary>The superblock for a size; null if the present ring is long enough.</summary>
    public static Superblock? For(Superblock present, long sizeBytes) =>
        RingSpace.IsEnough(present.RingRecords, sizeBytes) ? null
        : present with { RingRecords = RingSpace.RingRecordsFor(sizeBytes) };

    /// <summary>
    /// Allocates and erases the file. That is the slow part, so it is done while the log works.
    /// </summary>
    /// <returns>0, or −errno.</returns>
    public static int Prepare(string image, Superblock longer)
    {
        try
        {
            UnixFileMode mode = File.GetUnixFileMode(ReplicaFormat.MetadataPath(image));
            using FileStream file = Open(image, FileMode.Create);
            File.SetUnixFileMode(file.SafeFileHandle, mode);
            MetadataFile.Erase(file, longer, MetadataFile.TryReserve(file.Name, longer.FileBytes));
            return 0;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            Abandon(image);
            return failure is ReplicaStoreException { Error: ReplicaStoreError.NoSpace }
                ? -Errno.ENOSPC : -Errno.EIO;
        }
    }

    /// <summary>Gives the prepared file the state of a paused log.</summary>
    public static LogPosition Write(string image, Superblock longer, MetadataState state)
    {
        using FileStream file = Open(image, FileMode.Open);
        return MetadataFile.Write(file, longer, state);
    }

    /// <summary>
    /// Puts the file in place of the old one. Nothing may be appended before the name is synced.
    /// </summary>
    public static void Rename(string image) =>
        File.Move(PathOf(image), ReplicaFormat.MetadataPath(image), overwrite: true);

    /// <summary>Makes sure that no power cut brings an older metadata file back.</summary>
    public static void SyncName(string image) => StoreFiles.SyncDirectoryOf(PathOf(image));

    /// <summary>Frees the room of a file that was not renamed, if the disk allows it.</summary>
    public static void Abandon(string image)
    {
        try
        {
            File.Delete(PathOf(image));
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // The next opening tries again.
        }
    }

    private static FileStream Open(string image, FileMode mode) =>
        new(PathOf(image), mode, FileAccess.ReadWrite, FileShare.ReadWrite, bufferSize: 0);
}
