using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Finds the regions ahead of a scrub that are holes on every replica, and so are equal without being read
/// (docs/internals/replication.md, rule 26).
/// </summary>
internal sealed class ScrubHoles(ScrubWorld world)
{
    private RegionRuns _holes = RegionRuns.None;
    private ReplicaMask _awaited;
    private RequestId _id;
    private int _end;
    private int _comparedSinceAsked;

    /// <summary>The replicas that have the holes.</summary>
    public ReplicaMask Asked { get; private set; }

    /// <summary>How many regions from one on need no comparison; null until the replicas reply.</summary>
    public int? CountFrom(int region)
    {
        bool isOutdated = region >= _end || _comparedSinceAsked >= HoleSurvey.RepeatAfterRegions;
        if (_awaited.IsEmpty && (isOutdated || !Asked.HasAll(world.Volume.Replicas.Counting)))
        {
            Ask(region);
        }

        int? count = _awaited.IsEmpty ? _holes.EndOfRun(region) - region : null;
        _comparedSinceAsked += count == 0 ? 1 : 0;
        return count;
    }

    /// <summary>Handles a reply, if it was asked for here.</summary>
    public void OnHoles(int place, RequestId id, RegionRuns holes)
    {
        if (_awaited.Has(place) && id == _id)
        {
            _awaited = _awaited.Without(place);
            _holes = _holes.Where((region, _) => holes.Contains(region));
            _end = holes.CoveredUpTo(_end);
        }
    }

    /// <summary>A replica is gone; if it has not replied, the others are asked again.</summary>
    public void OnLost(int place)
    {
        if (_awaited.Has(place))
        {
            (_awaited, _end) = (default, 0);
        }
    }

    private void Ask(int first)
    {
        Asked = world.Volume.Replicas.Counting;
        _end = Math.Min(world.Regions, first + MessageLimits.MaxHoleRegions);
        (_holes, _comparedSinceAsked) = (RegionRuns.None, 0);
        bool canTell = Asked.Count >= world.LeastCompared;
        foreach (int place in Asked)
        {
            canTell &= world.Effects.IsOpen(place);
        }

        if (!canTell)
        {
            return;
        }

        (_awaited, _id) = (Asked, world.NextId());
        _holes = new RegionRuns([new VersionRun(first, _end - first, Sequence.None)]);
        foreach (int place in Asked)
        {
            world.Effects.Send(place, new HolesRequest
            {
                Epoch = world.Epoch, Id = _id, Runs = new MessageList<VersionRun>(_holes.Runs),
            });
        }
    }
}
