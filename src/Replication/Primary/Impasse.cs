using Ublk.Replication.State;
using Ublk.Replication.Store;

namespace Ublk.Replication.Primary;

/// <summary>
/// Detects that no connected replica has some region whole any more. Either all disks have failed in that
/// region, or the replica that had it was absent, and the others, which miss it, could not tell it what
/// changed. No copy can repair that. But each replica has durably recorded its earlier claim for the region,
/// so the epoch ends and the next one continues from the highest claim (docs/internals/replication.md,
/// section 7).
/// </summary>
/// <param name="givenUp">Replicas whose claims the next epoch does not wait for.</param>
internal sealed class Impasse(ReplicaMask givenUp)
{
    // How long to wait for a replica that has the region to return.
    private const long PatienceNs = 1_000_000_000;

    private ReplicaMask _unsound;
    private long _since = long.MaxValue;

    /// <summary>Notes the condition that a replica reports.</summary>
    /// <param name="isSound">Whether it is neither voided nor failed.</param>
    public void OnState(int place, bool isSound) => _unsound = _unsound.Set(place, !isSound);

    /// <summary>Whether the epoch has to end.</summary>
    /// <param name="waiting">Joining replicas that have promised and wait for a source.</param>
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

    // Whether some missing region has no source to copy it from.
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
