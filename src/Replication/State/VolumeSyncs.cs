using Ublk.Wire.Ids;

namespace Ublk.Replication.State;

/// <summary>
/// The short way to answer a flush: when every replica has synced its image, a recovery may choose any of
/// them, so none needs to record D first (docs/internals/replication.md, rule 24). That saves each a disk
/// write and a disk flush. The host must not wait for a slow replica, so one that is late makes the flush
/// take the long way, through the records of W replicas; if that happens often, all flushes do for a while.
/// </summary>
/// <param name="firstSequence">First sequence of the epoch.</param>
/// <param name="pause">How long the short way is avoided after a replica was often late, in ticks.</param>
internal sealed class VolumeSyncs(
    ReplicaTable replicas, ulong firstSequence, long pause, VolumeClock clock, IVolumeEffects effects)
{
    // A pause begins when more than one flush in five is late, and at the earliest after three of them.
    private const int LateWeight = 4, MaxLateness = 3 * LateWeight;

    private ulong _asked;
    private View _askedIn;
    private int _lateness;
    private long _pausedUntil = long.MinValue;

    /// <summary>Highest sequence that was on stable media on all replicas; 0 before any.</summary>
    public ulong OnAll { get; private set; }

    /// <summary>When the replicas were last asked.</summary>
    public long AskedAt { get; private set; }

    /// <summary>When a replica last answered.</summary>
    public long AnsweredAt { get; private set; }

    /// <summary>
    /// Whether all replicas count, so that their syncs can answer a flush. The first flush of an epoch is
    /// recorded, because claims must show that its writer has written (rule 7).
    /// </summary>
    public bool IsPossible => replicas.Counting.HasAll(replicas.Configuration.Members) &&
        replicas.Committed >= firstSequence && effects.CanAllSync;

    /// <summary>Asks all replicas to sync, unless the long way is to be taken.</summary>
    /// <param name="through">An operation that they were sent.</param>
    public bool TryAsk(ulong through)
    {
        if (clock.Now < _pausedUntil || !IsPossible)
        {
            return false;
        }

        // A replica that left the stream meanwhile has forgotten what it was asked.
        if (through > _asked || _askedIn != replicas.View)
        {
            (_asked, _askedIn, AskedAt) = (Math.Max(_asked, through), replicas.View, clock.Now);
            foreach (int place in replicas.Configuration.Members)
            {
                effects.SendSync(place, _asked);
            }
        }

        return true;
    }

    /// <summary>A replica has synced.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="through">The sequence.</param>
    public void OnSynced(int replica, ulong through)
    {
        replicas.ReportSynced(replica, through);
        AnsweredAt = clock.Now;
        ulong lowest = ulong.MaxValue;
        foreach (int place in replicas.Configuration.Members)
        {
            lowest = Math.Min(lowest, replicas[place].Synced);
        }

        if (lowest > OnAll && IsPossible)
        {
            OnAll = lowest;
        }
    }

    /// <summary>Whether W replicas have synced, so that only the others hold a flush up.</summary>
    /// <param name="through">The flush's sequence.</param>
    public bool IsOnQuorum(ulong through)
    {
        ReplicaMask synced = default;
        foreach (int place in replicas.Counting)
        {
            synced = synced.Set(place, replicas[place].Synced >= through);
        }

        return replicas.Configuration.HasWriteQuorum(synced);
    }

    /// <summary>The last replica has answered in time.</summary>
    public void OnPrompt() => _lateness = Math.Max(0, _lateness - 1);

    /// <summary>A flush no longer waits for the last replica.</summary>
    public void OnLate()
    {
        _lateness = Math.Min(MaxLateness, _lateness + LateWeight);
        _pausedUntil = _lateness == MaxLateness ? clock.Now + pause : _pausedUntil;
    }
}
