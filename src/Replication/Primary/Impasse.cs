using Ublk.Replication.State;
using Ublk.Replication.Store;

namespace Ublk.Replication.Primary;

/// <summary>
/// Notices that none of the replicas that are there has all of some region any more: the disks of all have
/// failed in it, or the one that had it was away while the others, which miss it, could not tell it what
/// changed. No copy can mend that. But each knows durably what it had there before: so the epoch ends, and
/// the next one goes on from the highest claim (docs/REPLICATION.md, section 7).
/// </summary>
/// <param name="givenUp">Replicas whose claims the next epoch does not wait for.</param>
internal sealed class Impasse(ReplicaMask givenUp)
{
    // So long somebody who has the region may take to come back.
    private const long PatienceNs = 1_000_000_000;

    private ReplicaMask _unsound;
    private long _since = long.MaxValue;

    /// <summary>A replica says how it is.</summary>
    /// <param name="place">Its place.</param>
    /// <param name="isSound">Whether it has lost nothing and failed in nothing.</param>
    public void OnState(int place, bool isSound) => _unsound = _unsound.Set(place, !isSound);

    /// <summary>Whether the epoch has to end.</summary>
    /// <param name="replicas">What is known of the replicas.</param>
    /// <param name="waiting">Latecomers that have promised, and wait for a source.</param>
    /// <param name="now">The clock.</param>
    public bool IsThere(ReplicaTable replicas, ReplicaMask waiting, long now)
    {
        VolumeConfiguration configuration = replicas.Configuration;
        ReplicaMask there = replicas.Connected | waiting, sound = there.Outside(_unsound);
        bool mayRecover = (there | givenUp).HasAll(configuration.Members) ||
            configuration.HasWriteQuorum(sound) && configuration.HasPromiseQuorum(sound);
        bool isStuck = replicas.Counting.IsEmpty && mayRecover && LacksSource(replicas);
        _since = isStuck ? Math.Min(_since, now) : long.MaxValue;
        return isStuck && now - _since >= PatienceNs;
    }

    // Whether there is something that nobody can be brought from anybody.
    private static bool LacksSource(ReplicaTable replicas)
    {
        int first = replicas.Useful.FirstOutside(default, -1);
        if (first < 0)
        {
            return true;
        }

        GrainMap missing = replicas.MissingAt(first)!;
        for (int region = missing.NextIn(0); region < missing.Grains; region = missing.NextIn(region + 1))
        {
            if (replicas.WholeIn((long)region * StoreFormat.RegionBytes, 1).IsEmpty)
            {
                return true;
            }
        }

        return false;
    }
}
