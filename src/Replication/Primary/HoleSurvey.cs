using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Goes through a replica's missing regions, ahead of the copies. It asks a source which of them are
/// holes, and offers these to the replica (docs/internals/replication.md, rule 26).
/// </summary>
internal sealed class HoleSurvey(
    Epoch epoch, RequestIds ids, IPrimaryEffects effects, VolumeMachine volume, int target,
    CopyBacklog backlog)
{
    /// <summary>
    /// After this many regions were read, the next ones are searched again. A search leaves out the discards
    /// that are not durable yet, and mkfs or fstrim make many GiB of them in a second.
    /// </summary>
    public const int RepeatAfterRegions = 256;

    private (int Place, RequestId Id)? _asked;
    private RegionRuns _offered = RegionRuns.None;
    private int _next;
    private int _end;
    private int _missingAtReply;
    private bool _isRepeat;

    /// <summary>The region from which on background copies wait for the survey.</summary>
    public int Frontier => _asked is null || _isRepeat ? int.MaxValue : _next;

    /// <summary>Whether it waits for no reply, and has regions to ask about.</summary>
    public bool IsDue => _asked is null && backlog.Missing.Count > 0 &&
        (HasRegionsLeft || _missingAtReply - backlog.Missing.Count >= RepeatAfterRegions);

    /// <summary>Regions that have become whole without a copy.</summary>
    public int SkippedRegions { get; private set; }

    private bool HasRegionsLeft => backlog.Missing.NextIn(_next) < backlog.Missing.Grains;

    /// <summary>Asks a source about the next regions; call it only if that is due.</summary>
    public void Ask(int source)
    {
        if (!HasRegionsLeft)
        {
            (_next, _isRepeat) = (0, true);
        }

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

        int skipped = SkippedRegions;
        _end = holes.CoveredUpTo(_end);
        if (place == target)
        {
            SkippedRegions += backlog.Finish(_offered, _offered.Where((region, _) => holes.Contains(region)));
        }
        else if (TryOffer(holes))
        {
            return true;
        }

        // A repeat goes on only while it finds holes, or a full volume would be searched all the time.
        _next = _isRepeat && SkippedRegions == skipped ? backlog.Missing.Grains : _end;
        (_asked, _missingAtReply) = (null, backlog.Missing.Count);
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
