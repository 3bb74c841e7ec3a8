using Ublk.Replication.Store;

namespace Ublk.Replication.Runtime;

/// <summary>
/// A replica whose files are intact, but older than its live page: they were put back from a backup or a
/// snapshot, or their disk lost writes.
/// </summary>
/// <param name="Members">Replicas of its volume; null if it has recorded none.</param>
public sealed record OlderReplica(string Image, HistoryPoint Holds, ulong RememberedEpoch, int? Members)
{
    /// <summary>Examines a replica that was refused; null if something else is wrong with it.</summary>
    public static OlderReplica? Of(string image, Exception? refusal)
    {
        if (refusal is not ReplicaStoreException { Error: ReplicaStoreError.Damaged })
        {
            return null;
        }

        try
        {
            // In no boot, no page is trusted. If that ends the damage, the page alone objected.
            OpenedReplica alone = ReplicaStore.Inspect(image, boot: default);
            using ReplicaLiveFile? live = ReplicaLiveFile.OpenExisting(image);
            return live is null ? null : new OlderReplica(
                image, alone.Applied, live.Page.Applied.Epoch, alone.State.Configuration?.Members.Length);
        }
        catch (IOException)
        {
            return null;
        }
    }

    /// <summary>
    /// Why files that opened are older all the same; null if they are not. If a later backup is put back
    /// after an earlier one was served, it has enough records, but lacks the epoch of its live page.
    /// </summary>
    internal static string? RefusalOf(ReplicaFiles files) =>
        ReplicaStore.KnowsRecords(files.Opened.Trust) &&
        files.Live.Page.Applied.Epoch > files.Opened.State.History.Last.Epoch
            ? $"{files.Path} is older than the state that this host last saw; " +
                $"{StoreFiles.Replace(files.Path)}" : null;
}
