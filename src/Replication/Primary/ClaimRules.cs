using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Pure functions that decide which claims a recovery needs (docs/internals/replication.md, rule 1), and what
/// follows from them.
/// </summary>
internal static class ClaimRules
{
    /// <summary>Whether the claims are enough to start changing data.</summary>
    /// <param name="claims">One for each place; null if the claim is absent or incomplete.</param>
    /// <param name="givenUp">Permanently lost replicas, whose claims are not awaited.</param>
    public static bool AreEnough(
        VolumeConfiguration configuration, ReadOnlySpan<ReplicaClaim?> claims, ReplicaMask givenUp = default)
    {
        ReplicaMask granted = default, voidedNow = default, usable = default;
        (ulong Epoch, ulong View) newest = NewestView(claims);
        for (int place = 0; place < claims.Length; place++)
        {
            if (claims[place] is { } claim)
            {
                granted = granted.With(place);
                usable = usable.Set(place, claim.IsUsable);
                voidedNow = voidedNow.Set(place, IsVoidedNow(claim, newest));
            }
        }

        // One outage voided W replicas: only flushed writes are guaranteed, and W have all of them.
        bool isOwedOnlyFlushed = configuration.HasWriteQuorum(voidedNow);
        return configuration.HasPromiseQuorum(granted) &&
            configuration.HasWriteQuorum(usable) &&
            (configuration.HasRecoveryQuorum(SoundOf(claims)) ||
                (granted | givenUp).HasAll(configuration.Members) || isOwedOnlyFlushed);
    }

    /// <summary>The places whose claims are there and not void.</summary>
    public static ReplicaMask SoundOf(ReadOnlySpan<ReplicaClaim?> claims)
    {
        ReplicaMask sound = default;
        for (int place = 0; place < claims.Length; place++)
        {
            sound = sound.Set(place, claims[place] is { IsVoid: false });
        }

        return sound;
    }

    /// <summary>The newest view that any of the claims knows.</summary>
    public static (ulong Epoch, ulong View) NewestView(ReadOnlySpan<ReplicaClaim?> claims)
    {
        (ulong Epoch, ulong View) newest = default;
        foreach (ReplicaClaim? claim in claims)
        {
            var view = (claim?.LastHistory.Epoch ?? 0, claim?.View ?? 0);
            newest = view.CompareTo(newest) > 0 ? view : newest;
        }

        return newest;
    }

    /// <summary>
    /// Whether a replica may be left for a resync although it has sent its claim. It may if the others are
    /// enough without it (R of them sound, if it is sound), or if one of them claims at least as much in
    /// every region. Otherwise it may hold the only copy of an acknowledged write.
    /// </summary>
    /// <param name="others">The claims without it.</param>
    public static bool MayBeLeft(
        VolumeConfiguration configuration, ReadOnlySpan<ReplicaClaim?> others, ReplicaClaim lagging,
        ReplicaMask givenUp)
    {
        ReplicaMask usable = default;
        bool isCovered = false;
        for (int place = 0; place < others.Length; place++)
        {
            usable = usable.Set(place, others[place] is { IsUsable: true });
            isCovered |= others[place] is { IsVoid: false } other && Covers(other, lagging);
        }

        bool isOwed = !lagging.IsVoid && !configuration.HasRecoveryQuorum(SoundOf(others));
        return isCovered && configuration.HasWriteQuorum(usable) ||
            !isOwed && AreEnough(configuration, others, givenUp);
    }

    private static bool Covers(ReplicaClaim one, ReplicaClaim other)
    {
        bool isLater = one.LastHistory.Epoch > other.LastHistory.Epoch;
        bool isSame = one.LastHistory == other.LastHistory && one.Applied >= other.Applied &&
            other.OutOfOrder.All(entry => entry.Sequence.Value <= one.Applied);
        return one.Missing.Count == 0 && (isLater || isSame);
    }

    /// <summary>First sequence of the new epoch.</summary>
    /// <param name="claims">All claims.</param>
    /// <param name="origin">See <see cref="PrimaryOptions.Origin"/>.</param>
    public static ulong FirstSequence(ReadOnlySpan<ReplicaClaim?> claims, ulong origin = 0)
    {
        ulong highest = 0;
        foreach (ReplicaClaim? claim in claims)
        {
            highest = Math.Max(highest, claim?.HighestSequence ?? 0);
        }

        // A new volume has no operation, and an imported one has one.
        return highest + (highest <= 1 ? origin : 0) + EpochHistory.Gap + 1;
    }

    /// <summary>Which of two claims of a region is higher: negative when the first is lower.</summary>
    /// <param name="left">The first.</param>
    /// <param name="right">The second.</param>
    public static int Compare(HistoryPoint left, HistoryPoint right) =>
        left.Epoch != right.Epoch
        ? left.Epoch.CompareTo(right.Epoch) : left.Sequence.CompareTo(right.Sequence);

    // A replica with missing regions may have learned the newest view after its power loss. A replica that
    // does not know that view was voided before the others continued without it.
    private static bool IsVoidedNow(ReplicaClaim claim, (ulong Epoch, ulong View) newest) =>
        (claim.Flags & ReplicaFlags.Voided) != ReplicaFlags.None && claim.VoidedIn == newest.Epoch &&
        claim.LastHistory.Epoch == newest.Epoch && (claim.Missing.Count == 0 || WasFollowing(claim)) &&
        claim.View == newest.View;

    // It has had no start since its power loss, so it knew its view before. What it misses, it has missed
    // since it entered this epoch, and it still claims the flushed writes that it had there.
    private static bool WasFollowing(ReplicaClaim claim) =>
        !claim.HasFailed && !claim.Flags.HasFlag(ReplicaFlags.MemoryIntact) &&
        claim.Missing.All(run => run.OldEpoch.Value > 0 && run.OldEpoch.Value < claim.LastHistory.Epoch);
}
