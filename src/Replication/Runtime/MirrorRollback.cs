using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <summary>
/// A mirror that cannot start because replicas are older than their live pages. Replacing them is right only
/// if another replica has newer data. Otherwise the older data is all there is, and the operator may accept
/// it: the pages are forgotten, and the mirror starts as after a reboot.
/// </summary>
internal static class MirrorRollback
{
    /// <summary>Refuses a mirror that was rolled back as a whole, or forgets its live pages.</summary>
    /// <param name="found">The replicas, of which too few with data are open.</param>
    /// <param name="failures">Why the others are not, by places.</param>
    /// <returns>The highest epoch in the forgotten pages; null if this is no such mirror.</returns>
    /// <exception cref="ReplicaStoreException">The rollback is not accepted, or cannot be yet.</exception>
    public static ulong? Settle(LocalVolumeFiles found, Exception?[] failures)
    {
        OlderReplica?[] places = [.. found.Options.Images.Zip(failures, OlderReplica.Of)];
        OlderReplica[] older = [.. places.OfType<OlderReplica>()];
        if (older.Length == 0 || found.Replicas.Any(files => files is not null && IsNewer(files, older)) ||
            failures.Any(failure => failure is BlockImageException { Error: BlockImageError.Busy }))
        {
            return null;
        }

        // A replica that is not named may have the newer data.
        found.RequireAllNamed(older.Max(replica => replica.Members) ?? places.Length);
        string finding = "older than the state that this host last saw, as after restoring a backup or a " +
            $"snapshot ({string.Join(", ", older.Select(replica => replica.Image))})";
        string[] unseen = [.. found.Problems.Where((_, place) => places[place] is null).OfType<string>()];
        if (unseen.Length > 0)
        {
            throw new ReplicaStoreException(ReplicaStoreError.Damaged,
                $"replicas are {finding}; keep them as they are. The others may have newer data: bring " +
                "them back, or format them with --replacement if they are lost, then start again: " +
                string.Join("; ", unseen));
        }

        if (!found.Options.AcceptsRollback)
        {
            throw new ReplicaStoreException(ReplicaStoreError.RolledBack,
                $"the whole mirror is {finding}. Its metadata is intact, but no replica has what was " +
                "written since");
        }

        Array.ForEach(older, replica => ReplicaLiveFile.Forget(replica.Image));
        return older.Max(replica => replica.RememberedEpoch);
    }

    // A replica that has been away since before the backup opens too, and must not replace the others.
    private static bool IsNewer(ReplicaFiles files, OlderReplica[] older) =>
        (files.Opened.Applied.Epoch, files.Opened.Applied.Sequence)
            .CompareTo(older.Max(replica => (replica.Holds.Epoch, replica.Holds.Sequence))) > 0;
}
