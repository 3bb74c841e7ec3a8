using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Goes once through a replica's missing regions, ahead of the copies. It asks a source which of them are
/// holes, and offers these to the replica (docs/internals/replication.md, rule 26).
/// </summary>
internal sealed class HoleSurvey(
    Epoch epoch, RequestIds ids, IPrimaryEffects effects, VolumeMachine volume, int target,
    CopyBacklog backlog)
{
    private (int Place, RequestId Id)? _asked;
    private RegionRuns _offered = RegionRuns.None;
    private int _next;
    private int _end;

    /// <summary>The region from which on background copies wait for the survey.</summary>
    public int Frontier => _asked is null ? int.MaxValue : _next;

    /// <summary>Whether it waits for no reply, and has regions left.</summary>
    public bool IsDue => _asked is null && backlog.Missing.NextIn(_next) < backlog.Missing.Grains;

    /// <summary>Regions that have become whole without a copy.</summary>
    public int SkippedRegions { get; private set; }

    /// <summary>Asks a source about the next regions; call it only if that is due.</summary>
    public void Ask(int source)
    {
        List<VersionRun> runs = [];
        int left = MessageLimits.MaxHoleRegions;
        for (int first = backlog.Missing.NextIn(_next);
            first < backlog.Missing.Grains && left > 0 && runs.Count < MessageLimits.MaxHoleRuns;
            first = backlog.Missing.NextIn(_end))
        {
            _end = Math.Min(backlog.Missing.NextOut(first), first + left);
            runs.Add(new VersionRun(first, _end - first, Sequence.None));
            left -= _end - first;
        }

        Send(source, new RegionRuns(runs));
    }

    /// <summary>Another replica is gone; if it was asked, the next source will be.</summary>
    public void OnLost(int place) => _asked = _asked?.Place == place ? null : _asked;

    /// <summary>Handles a reply.</summary>
    /// <returns>Whether it was asked for here.</returns>
    public bool TryTake(int place, RequestId id, RegionRuns holes)
    {
        if (_asked != (place, id))
        {
            return false;
        }

        _end = holes.CoveredUpTo(_end);
        if (place == target)
        {
            SkippedRegions += backlog.Finish(_offered, _offered.Where((region, _) => holes.Contains(region)));
        }
        else if (TryOffer(holes))
        {
            return true;
        }

        (_asked, _next) = (null, _end);
        return true;
    }

    // A region whose discard is not durable on W replicas needs intents, which only a copy gives it.
    private bool TryOffer(RegionRuns holes)
    {
        ulong committed = volume.Replicas.Committed;
        _offered = holes.Where((region, version) => version <= committed && backlog.IsFree(region))
            .Shortened();
        if (_offered.IsEmpty)
        {
            return false;
        }

        _end = _offered.CoveredUpTo(_end);
        backlog.Take(_offered);
        Send(target, _offered);
        return true;
    }

    private void Send(int place, RegionRuns regions)
    {
        RequestId id = ids.Next();
        _asked = (place, id);
        effects.Send(place, new HolesRequest
        {
            Epoch = epoch, Id = id, Position = new Sequence(volume.Window.Next - 1),
            IsOffer = place == target, Runs = new MessageList<VersionRun>(regions.Runs),
        });
    }
}
