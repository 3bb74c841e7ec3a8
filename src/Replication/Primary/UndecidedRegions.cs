using Ublk.Replication.State;
using Ublk.Replication.Store;

namespace Ublk.Replication.Primary;

/// <summary>
/// The regions that the leader after an outage has not given to any follower yet. Nobody has read or written
/// them in this epoch, so their first copy may still outvote the leader (docs/internals/replication.md,
/// rule 36). That copy goes to a witness, and no other one of the region runs beside it.
/// </summary>
internal sealed class UndecidedRegions(int leader, ReplicaMask witnesses, GrainMap regions)
{
    /// <summary>The followers that claim as much as the leader, and are still being copied to.</summary>
    public ReplicaMask Witnesses { get; private set; } = witnesses;

    public int Leader => leader;

    public bool IsOpen => !Witnesses.IsEmpty && regions.Count > 0;

    public bool Contains(int region) => IsOpen && region < regions.Grains && regions.Contains(region);

    /// <summary>Regions are about to be whole on a follower.</summary>
    public void Remove(long first, long count)
    {
        if (first < regions.Grains)
        {
            regions.Remove((int)first, (int)Math.Min(count, regions.Grains - first));
        }
    }

    /// <summary>A replica has left the stream, or misses nothing any more.</summary>
    public void Leave(int place) => Witnesses = place == leader ? default : Witnesses.Without(place);
}
