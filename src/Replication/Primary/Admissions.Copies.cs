using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <content>Copies missing regions to joining replicas.</content>
internal sealed partial class Admissions
{
    private const int WantedAtOnce = 8;

    private readonly CopyPace _pace;
    private readonly HostWatch _watch;
    private int _turn;
    private long _nextUsual = long.MinValue;

    private bool IsCopying =>
        Array.Exists(_joins, join => join is { Stage: JoinStage.Copying, Backlog.IsEmpty: false });

    public CopyPace Pace => _pace;

    /// <summary>
    /// Notes the start of a host request, and measures its latency during a resync or scrub.
    /// </summary>
    /// <returns>The callback to use for the request.</returns>
    public IBlockCompletion Watch(IBlockCompletion completion, bool isScrubbing)
    {
        _pace.OnRequest(Now);
        return IsCopying || isScrubbing ? _watch.Begin(completion) : completion;
    }

    private bool IsBackground() =>
        _volume is { Replicas.CanServe: true } volume && _pace.IsHostIdle(volume.RequestCount, Now);

    // As many as do not slow the host down; the maximum if the host has to wait for the whole resync.
    private int RegionsNow(int underWay)
    {
        if (!IsCopying)
        {
            return 0;
        }

        if (_volume is { Replicas.CanServe: true } volume)
        {
            return _pace.RegionsAt(volume.RequestCount, underWay, Now);
        }

        return _options.RegionsAtOnce;
    }

    /// <summary>Copies a range first to the replicas that miss it, because a request waits for it.</summary>
    public void CopyFirst(long offsetBytes, long lengthBytes, CopyWaiter waiter)
    {
        (int first, int last) = StoreFormat.RegionsOf(offsetBytes, lengthBytes);
        foreach (Join? join in _joins)
        {
            for (int region = first; region <= last && join is { Stage: JoinStage.Copying }; region++)
            {
                join.Backlog?.Want(region, waiter);
            }
        }

        Copies.Hurry(first, last);
        Copies.Begin();
    }

    /// <inheritdoc cref="HoleSurvey.SkippedRegions"/>
    public int SkippedAt(int place) => _joins[place]?.Survey?.SkippedRegions ?? 0;

    /// <summary>Handles the reply of a source, or of a replica that was offered holes.</summary>
    public void OnHoles(int place, RequestId id, RegionRuns holes)
    {
        foreach (VersionRun run in holes.Runs)
        {
            Undecided?.Remove(run.FirstRegion, run.Count);
        }

        for (int target = 0; target < _joins.Length; target++)
        {
            if (_joins[target] is { Survey: { } survey } join && survey.TryTake(place, id, holes))
            {
                EndList(target, join); // Requests may wait for regions of the offer, whole or not.
            }
        }
    }

    // Until C has passed the epoch's start, a survey could offer none of the regions that were discarded.
    private void Survey()
    {
        foreach (Join? join in _joins)
        {
            if (join?.Survey is not { IsDue: true } survey ||
                _volume!.Replicas.Committed < _promotion.FirstSequence - 1)
            {
                continue;
            }

            ReplicaMask sources = _volume.Replicas.Counting;
            foreach (int place in _volume.Replicas.Counting)
            {
                sources = sources.Set(place, _effects.IsOpen(place));
            }

            if (!sources.IsEmpty)
            {
                survey.Ask(Nearest(sources));
            }
        }
    }

    // Regions that a request waits for have a few extra copy slots.
    private RegionCopy? NextCopy(int underWay)
    {
        Survey();
        int usual = RegionsNow(underWay);
        RegionCopy? copy =
            underWay < usual + WantedAtOnce ? NextCopy(join => join.Backlog!.TakeWanted()) : null;
        copy?.IsUrgent = true;
        if (copy is null && underWay < usual && Now >= _nextUsual)
        {
            copy = NextCopy(join => join.Backlog!.TakeNext(join.Survey?.Frontier ?? int.MaxValue));
            _nextUsual = _options.CopyIntervalNs == 0 || copy is null
                ? _nextUsual : Now + _options.CopyIntervalNs;
        }

        return copy;
    }

    private RegionCopy? NextCopy(Func<Join, int> take)
    {
        for (int turn = 0; turn < _joins.Length; turn++)
        {
            _turn = (_turn + 1) % _joins.Length;
            if (_joins[_turn] is not { Stage: JoinStage.Copying, Backlog: { } backlog } join)
            {
                continue;
            }

            for (int tries = 0; tries < WantedAtOnce && take(join) is >= 0 and int region; tries++)
            {
                // Pieces of a failed copy would make the target refuse part of the next one, whose other
                // pieces would do the same to the one after it, for ever (second-loss seed 6391458).
                bool mustWait = Copies.HasPieceInFlight(_turn, region) || WaitsForDecision(_turn, region);
                int source = mustWait ? -1 : SourceFor(_turn, region);
                if (source >= 0)
                {
                    return CopyOf(region, source, _turn, join);
                }

                backlog.Return(region, isLater: true);
            }
        }

        return null;
    }

    // A piece for the leader may outlast its copy.
    private bool WaitsForDecision(int target, int region) => Undecided is { } undecided &&
        (Copies.HasPieceInFlight(undecided.Leader, region) ||
            (undecided.Contains(region) && (!undecided.Witnesses.Has(target) || Copies.IsCopying(region))));

    private RegionCopy CopyOf(int region, int source, int target, Join join)
    {
        (long OffsetBytes, int LengthBytes) range = StoreFormat.RangeOfRegion(region, _membership.SizeBytes);
        bool isNew = join.Backlog!.New.Contains(region);
        join.Rewrites ??= new RewriteStreak(_options.RewriteStreak);
        if (Undecided?.Contains(region) == true)
        {
            return new RegionCopy(
                Copies, region, range, source, ReplicaMask.Of(target), failed: default, [],
                mendsSource: false)
            {
                Witnesses = ReplicaMask.Of(target),
            };
        }

        return new RegionCopy(
            Copies, region, range, source, ReplicaMask.Of(target),
            join.HasFailed ? ReplicaMask.Of(target) : default, [], mendsSource: false)
        {
            IsNew = isNew || range.LengthBytes == StoreFormat.RegionBytes && join.Rewrites.TakeUncompared(),
            Changes = !isNew && !join.HasFailed && _effects.IsOpen(source) && _effects.IsOpen(target)
                ? new(Copies, target) : null,
        };
    }

    private int SourceFor(int target, int region)
    {
        (long offset, int length) = StoreFormat.RangeOfRegion(region, _membership.SizeBytes);
        ReplicaMask whole = _volume!.Replicas.WholeIn(offset, length).Without(target);
        return _joins[target]!.Unreadable.Remove(region, out int unreadable)
            ? Nearest(whole.Without(unreadable)) : Nearest(whole);
    }

    // A lagging replica knows the versions of the regions that it does not miss.
    private int SourceOfVersions(int target)
    {
        int counting = Nearest(_volume!.Replicas.Counting.Without(target));
        return counting >= 0 ? counting : Nearest(_volume.Replicas.Useful.Without(target));
    }

    private int Nearest(ReplicaMask sources) => _options.Local >= 0 && sources.Has(_options.Local)
        ? _options.Local : sources.FirstOutside(default, -1);

    private void OnCopied(RegionCopy copy)
    {
        Undecided?.Remove(copy.Region, 1);
        int place = copy.Targets.FirstOutside(default, -1);
        if (place >= 0 && _joins[place] is { Stage: JoinStage.Copying } join)
        {
            if (copy is { DifferingBlocks: { } blocks, LengthBytes: StoreFormat.RegionBytes })
            {
                join.Rewrites?.OnCompared(blocks);
            }

            // After a power loss the source may not know the region's last operation. Cap it at the stream's
            // position, or the region would wait for it forever (seed 1000038414).
            ulong issued = Math.Min(copy.Issued, _volume!.Window.Next - 1);
            RequestId id = _ids.Next();
            join.Closing.Add(id.Value, copy.Region);
            if (copy.Changes?.Blocks is var (lower, upper))
            {
                _effects.Send(
                    place,
                    new ChangedBlocks(_options.Epoch, id, copy.Region, copy.Changes.Since, lower, upper));
            }

            _effects.Send(place, new RegionDone(
                _options.Epoch, id, copy.Region, new Sequence(issued)));
        }
    }

    private void OnCopyFailed(RegionCopy copy, int place, AnswerStatus status)
    {
        int target = copy.Targets.FirstOutside(default, -1);
        if (target >= 0 && _joins[target] is { Stage: JoinStage.Copying } join)
        {
            // If the source is gone or busy, retry after the other regions.
            bool isUnreadable = place == copy.Source && status == AnswerStatus.IoError;
            if (isUnreadable ||
                status is AnswerStatus.NotCurrent or AnswerStatus.Busy or AnswerStatus.Corrupt)
            {
                if (isUnreadable)
                {
                    join.Unreadable[copy.Region] = place;
                }

                // An earlier session may have made it whole. It takes no pieces then, but compares as equal.
                if (place == target && status == AnswerStatus.NotCurrent)
                {
                    join.Backlog!.New.Remove(copy.Region, 1);
                }

                join.Backlog!.Return(copy.Region, isLater: status == AnswerStatus.Busy);
            }
            else
            {
                _effects.Close(
                    target, CloseReason.Failed, AnswerWords.NotCopied(copy.Region, status, place != target));
            }
        }
    }
}
