using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.Runtime;

/// <summary>The result of preparing a replica's files for growth.</summary>
/// <param name="FormerBytes">The previous length of the image if it was extended; otherwise 0.</param>
/// <param name="Problem">The error message; null on success.</param>
internal readonly record struct ReplicaRoom(long FormerBytes, string? Problem)
{
    /// <summary>Whether the image was made longer.</summary>
    public bool IsMade => FormerBytes > 0;
}

/// <summary>Makes the files of a replica longer, for a volume that grows.</summary>
internal static class ReplicaGrowth
{
    /// <summary>
    /// Checks that a replica can grow by extending its files. Its data and state do not change, and
    /// <see cref="GiveBack"/> undoes it. Blocks.
    /// </summary>
    /// <param name="sizeBytes">The new size of the volume.</param>
    public static ReplicaRoom MakeRoom(ReplicaFiles files, long sizeBytes)
    {
        using Lock.Scope held = files.Resizing.EnterScope();
        BlockImage image = files.Image;
        if (files.Watch.LookAtPaths() is { } loss)
        {
            return new ReplicaRoom(0, loss);
        }

        long former = 0;
        try
        {
            string metadata = ReplicaFormat.MetadataPath(files.Path);
            if (LongerRing.For(files.Superblock, sizeBytes) is { FileBytes: var bytes } &&
                bytes > new DriveInfo(metadata).AvailableFreeSpace)
            {
                return new ReplicaRoom(0, $"no space for a new {metadata} of {ByteSize.Rounded(bytes)}");
            }

            long length = image.RefreshSize();
            if (length < sizeBytes && image.IsBlockDevice)
            {
                return new ReplicaRoom(
                    0, $"{image.Path} has only {ByteSize.Exact(length)}; make the device longer first");
            }

            if (length < sizeBytes)
            {
                former = length;
                BlockImage.Resize(image.Path, sizeBytes);
                _ = image.RefreshSize();
            }

            // Reserve the page's space now; it is remapped when the replica grows.
            string page = ReplicaFormat.LivePath(image.Path);
            using FileHandle live = FileHandle.Open(page, FileAccess.ReadWrite);
            int result = live.Reserve(0, LivePageLayout.BytesOf(MetadataState.RegionsOf(sizeBytes)));
            return new ReplicaRoom(
                former, result < 0 ? ReplicaLiveFile.NoSpace(page, result).Message : null);
        }
        catch (IOException failure)
        {
            return new ReplicaRoom(former, failure.Message);
        }
    }

    /// <summary>Undoes <see cref="MakeRoom"/> after a cancelled growth. Blocks.</summary>
    /// <returns>0, or −errno: then files stay longer than the volume, which harms nothing.</returns>
    public static int GiveBack(ReplicaFiles files, ReplicaRoom room)
    {
        try
        {
            if (room.FormerBytes > 0)
            {
                BlockImage.Resize(files.Image.Path, room.FormerBytes);
                _ = files.Image.RefreshSize();
            }

            return 0;
        }
        catch (Exception failure) when (failure is BlockImageException or SystemCallException)
        {
            return ResultOf(failure);
        }
    }

    /// <summary>
    /// Durably extends an image to at least the new size, then its checksums. The added range reads as zeros,
    /// even if the image was longer than the volume: all replicas must have the same bytes. Blocks.
    /// </summary>
    /// <param name="files">The replica; a block device must be long enough.</param>
    /// <param name="formerBytes">Size of the volume before.</param>
    /// <returns>0, or −errno.</returns>
    public static int Extend(ReplicaFiles files, long formerBytes, long sizeBytes)
    {
        using Lock.Scope held = files.Resizing.EnterScope();
        BlockImage image = files.Image;
        if (files.Watch.LookAtPaths() is not null)
        {
            return -Errno.EIO;
        }

        try
        {
            long length = image.RefreshSize();
            using FileHandle file = FileHandle.Open(image.Path, FileAccess.ReadWrite);
            int result = 0;
            if (image.IsBlockDevice)
            {
                result = length < sizeBytes ? -Errno.ENOSPC
                    : file.Zero(formerBytes, sizeBytes - formerBytes);
            }
            else
            {
                BlockImage.Resize(image.Path, formerBytes);
                BlockImage.Resize(image.Path, Math.Max(length, sizeBytes));
                _ = image.RefreshSize();
            }

            result = result < 0 ? result : file.Sync();
            files.ExtendedBytes = sizeBytes;
            return result < 0 || files.Checksums is null ? result
                : files.Checksums.WhileOpen(
                    checksums => ChecksumFile.Extend(checksums, formerBytes, sizeBytes));
        }
        catch (Exception failure) when (failure is BlockImageException or SystemCallException)
        {
            return ResultOf(failure);
        }
    }

    /// <summary>Makes a live page long enough; it is in memory.</summary>
    /// <param name="sizeBytes">The new size of the volume.</param>
    /// <returns>0, or −errno.</returns>
    public static int ExtendLive(ReplicaLiveFile live, long sizeBytes)
    {
        try
        {
            live.Grow(MetadataState.RegionsOf(sizeBytes));
            return 0;
        }
        catch (IOException)
        {
            return -Errno.ENOSPC;
        }
    }

    private static int ResultOf(Exception failure) => failure switch
    {
        SystemCallException call => -call.Number,
        BlockImageException { Error: BlockImageError.NoSpace } => -Errno.ENOSPC,
        _ => -Errno.EIO,
    };
}
