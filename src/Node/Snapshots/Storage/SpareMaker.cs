using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>Turns the image of a deleted copy into the <see cref="SpareImage"/> of the newest one.</summary>
internal static class SpareMaker
{
    /// <summary>What is left of the deleted copy's files afterwards is rubbish. Blocks.</summary>
    public static async Task TryMakeAsync(SnapshotStore store, KeptCopy deleted)
    {
        KeptCopy? newest = store.Copies.Where(one => one.Record.Replica == deleted.Record.Replica)
            .MaxBy(one => one.Record.TakenAt);
        if (newest is null || !IsSoundClone(newest) || !IsSoundClone(deleted) ||
            newest.Record.SizeBytes != deleted.Record.SizeBytes ||
            File.Exists(SpareImage.PathOf(newest.Files.Image)))
        {
            return;
        }

        try
        {
            deleted.Files.DeleteRecord();
            await using SavedImage later = newest.Open();
            ChangeMark mark = SnapshotRules.Mark(deleted.Record.Mark);
            if (SpareImage.TryUpdate(deleted.Files.Image, mark, later) is { } updated)
            {
                // A copy that is still kept has not been shortened while it was cloned.
                await store.IfKeptAsync(
                    newest, () => File.Move(updated, SpareImage.PathOf(newest.Files.Image), overwrite: true));
            }
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            // The next snapshot then clones all extents.
        }
    }

    // The versions are written last. What somebody has written to the image since, as by mounting it, must
    // not pass into later snapshots.
    private static bool IsSoundClone(KeptCopy copy) =>
        copy.Record is { Method: SnapshotMethod.Reflink, IsDamaged: false } &&
        File.GetLastWriteTimeUtc(copy.Files.Image) <= File.GetLastWriteTimeUtc(copy.Files.Versions);
}
