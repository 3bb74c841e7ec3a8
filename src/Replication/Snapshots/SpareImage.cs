using Ublk.Replication.Store;
using Ublk.Uring.Native;

namespace Ublk.Replication.Snapshots;

/// <summary>
/// A second file with the blocks of a snapshot, from which the next snapshot is made by cloning only what has
/// changed. It comes from the image of a deleted snapshot in the same way. So neither a creation nor a
/// deletion goes through all extents of an old image. All calls block.
/// </summary>
public static class SpareImage
{
    /// <summary>The spare of a snapshot's image.</summary>
    public static string PathOf(string image) => image + ".spare";

    /// <summary>Gives the image of a deleted snapshot the blocks of a later one, durably.</summary>
    /// <param name="mark">That of the deleted snapshot, which has the size of the later one.</param>
    /// <returns>
    /// The image's new path; null if somebody uses it, or if the later one cannot tell what has changed, or
    /// cannot share its blocks.
    /// </returns>
    public static string? TryUpdate(string deletedImage, ChangeMark mark, SavedImage later)
    {
        if (new FileInfo(deletedImage).Length != later.SizeBytes ||
            later.ChangedSince(mark) is not { } changed)
        {
            return null;
        }

        // The name goes first, so that nobody opens the deleted snapshot after the check.
        string path = deletedImage + ".next";
        File.Move(deletedImage, path, overwrite: true);
        using FileHandle file = FileHandle.Open(path, FileAccess.ReadWrite);
        if (!file.IsOnlyUser(names: 1))
        {
            return null;
        }

        using FileHandle source = FileHandle.Open(later.ImagePath, FileAccess.Read);
        return SnapshotWriter.StepsOf(changed, later.SizeBytes)
            .All(step => SnapshotWriter.TryClone(file, source, step)) && file.Sync() >= 0 ? path : null;
    }

    /// <summary>
    /// Makes the spare of an image the next snapshot's; false if there is none. One that somebody uses, as
    /// by copying the directory, is deleted instead.
    /// </summary>
    public static bool TryUse(string image, string newImage)
    {
        if (!TryTake(image, newImage))
        {
            return false;
        }

        using FileHandle file = FileHandle.Open(newImage, FileAccess.ReadWrite);
        if (file.IsOnlyUser(names: 1))
        {
            return true;
        }

        File.Delete(newImage);
        return false;
    }

    /// <summary>Renames the spare of an image, so that nobody else uses it; false if there is none.</summary>
    public static bool TryTake(string image, string newPath)
    {
        if (!File.Exists(PathOf(image)))
        {
            return false;
        }

        try
        {
            File.Move(PathOf(image), newPath, overwrite: true);
        }
        catch (FileNotFoundException)
        {
            return false;
        }

        // No power cut may give the old name to other bytes.
        StoreFiles.SyncDirectoryOf(newPath);
        return true;
    }
}
