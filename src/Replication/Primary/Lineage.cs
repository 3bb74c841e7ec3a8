using Ublk.Replication.Store;

namespace Ublk.Replication.Primary;

/// <summary>
/// The epochs of a volume's history, newest last. Finds where a replica's history diverged from it.
/// </summary>
internal sealed class Lineage
{
    private readonly List<HistoryPoint> _points;

    private Lineage(List<HistoryPoint> points) => _points = points;

    /// <summary>The epoch before the newest; 0 without one.</summary>
    public ulong Former => _points.Count > 1 ? _points[^2].Epoch : 0;

    /// <summary>The newest history among the claims, extended by a new epoch.</summary>
    /// <param name="claims">All claims, at least one.</param>
    /// <param name="epoch">The new epoch and its first sequence.</param>
    public static Lineage Of(ReadOnlySpan<ReplicaClaim?> claims, HistoryPoint epoch)
    {
        ReplicaClaim? newest = null;
        foreach (ReplicaClaim? claim in claims)
        {
            bool isNewer = claim is not null &&
                (newest is null || ClaimRules.Compare(claim.LastHistory, newest.LastHistory) > 0);
            newest = isNewer ? claim : newest;
        }

        return new Lineage([.. newest!.History, epoch]);
    }

    /// <summary>
    /// Whether any replica knows of operations, or was voided, in an epoch after the given one. If so,
    /// anything that a user of the volume cached in the given epoch may be stale.
    /// </summary>
    /// <param name="claims">All claims.</param>
    public static bool WasWrittenSince(ReadOnlySpan<ReplicaClaim?> claims, ulong earlier)
    {
        foreach (ReplicaClaim? claim in claims)
        {
            ReadOnlySpan<HistoryPoint> theirs = claim is null ? [] : claim.History;
            for (int at = 0; at < theirs.Length; at++)
            {
                ulong last = at == theirs.Length - 1
                    ? claim!.HighestSequence : EpochHistory.EndBefore(theirs[at + 1]);
                ulong voidedIn = claim!.IsCopy ? claim.LastHistory.Epoch : claim.VoidedIn;
                bool isWritten = last >= theirs[at].Sequence || voidedIn == theirs[at].Epoch;
                if (theirs[at].Epoch > earlier && isWritten)
                {
                    return true;
                }
            }
        }

        return false;
    }

    /// <summary>
    /// Last sequence that a replica's history and this one have in common. If another epoch follows, there is
    /// a gap before it, and all known operations of the previous epoch are below that gap.
    /// </summary>
    public ulong CommonWith(ReadOnlySpan<HistoryPoint> theirs, ulong applied)
    {
        for (int at = theirs.Length - 1; at >= 0; at--)
        {
            int ours = _points.IndexOf(theirs[at]);
            if (ours >= 0)
            {
                ulong common = at == theirs.Length - 1 ? applied : EpochHistory.EndBefore(theirs[at + 1]);
                return ours == _points.Count - 1
                    ? common : Math.Min(common, EpochHistory.EndBefore(_points[ours + 1]));
            }
        }

        return 0;
    }

    /// <summary>
    /// Last sequence shared with all replicas whose history is not the newest; the maximum value if all have
    /// the newest history. Sequences above it may stand for different operations.
    /// </summary>
    /// <param name="claims">The claims that this history is based on.</param>
    public ulong CommonOfParted(ReadOnlySpan<ReplicaClaim?> claims)
    {
        ulong common = ulong.MaxValue;
        foreach (ReplicaClaim? claim in claims)
        {
            if (claim is not null && claim.LastHistory.Epoch != Former)
            {
                common = Math.Min(common, CommonWith(claim.History, claim.Applied));
            }
        }

        return common;
    }
}
