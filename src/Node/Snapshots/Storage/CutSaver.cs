using Ublk.Common;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>Saves a cut as the files of a snapshot, within the room that snapshots have.</summary>
internal static class CutSaver
{
    // Saving asks for room in small steps; the disk is looked at once for this much.
    private const long GrantBytes = 2 << 20;

    /// <summary>The end of the hold drops the cut, which stops the saving.</summary>
    public static async Task SaveAsync(SnapshotStore store, SnapshotLease lease, ReplicaCut cut)
    {
        long unused = 0;

        // A refusal takes nothing, because the saving goes on if only the record of changed blocks gets it.
        bool HasRoom(long bytes)
        {
            if (bytes > unused)
            {
                long available = store.Quota(lease.Disk).AvailableBytes;
                if (bytes > unused + available)
                {
                    throw new NoRoomException("the space for snapshots is used up", available);
                }

                long granted = Math.Min(available, Math.Max(bytes, GrantBytes));
                lease.SavingBytes += granted;
                unused += granted;
            }

            unused -= bytes;
            return true;
        }

        try
        {
            await using SavedImage? predecessor = await store.NeighbourAsync(lease.Replica, lease.Since);
            cut.Predecessor = predecessor;
            cut.SpaceBytes = store.Quota(lease.Disk).AvailableBytes;
            SaveMethod method = await cut.SaveAsync(
                lease.Files.Image, lease.Files.Versions, HasRoom, lease.Disk.Background,
                CancellationToken.None);
            await using SavedImage saved = SavedImage.Open(lease.Files.Image, lease.Files.Versions);
            (lease.Digest, lease.Method) = (saved.Digest(), method);
        }
        catch (CopyTooLargeException copy)
        {
            throw new CommandException(ExitCode.Failure,
                $"node {store.NodeName} has no space for snapshot {lease.Volume}@{lease.Name}: it would be " +
                $"a full copy of up to {Sizes.Format(copy.DataBytes)}, and {Sizes.Format(cut.SpaceBytes)} " +
                "are left for snapshots ('serve --snapshot-room')",
                "see 'qublk snapshot list'");
        }
        catch (NoRoomException)
        {
            SnapshotQuota quota = store.Quota(lease.Disk);
            throw new CommandException(ExitCode.Failure,
                $"node {store.NodeName} has no space for snapshot {lease.Volume}@{lease.Name}: its " +
                $"snapshots may take {Sizes.Format(quota.LimitBytes)} ('serve --snapshot-room'), and must " +
                $"leave {Sizes.Format(quota.ReserveBytes)} of its disk free",
                "see 'qublk snapshot list'");
        }
        finally
        {
            await cut.DisposeAsync();
        }
    }
}
