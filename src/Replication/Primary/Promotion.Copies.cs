using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <content>What is copied before the epoch starts.</content>
internal sealed partial class Promotion
{
    private int _nextRegion;

    // All uncertain regions, to all targets; or, in a led start, the regions that the leader lacks.
    private GrainMap Copied => Led?.Lacks ?? _plan!.Uncertain;

    private RegionCopy? NextCopy()
    {
        if (Stage != PrimaryStage.Reconciling || Copied.NextIn(_nextRegion) is var region &&
            region == Copied.Grains)
        {
            return null;
        }

        _nextRegion = region + 1;
        int source = _plan!.SourceOf(region);
        ReplicaMask targets = Led?.TargetsOf(region) ?? _targets;
        return new RegionCopy(
            Copies, region, _plan.RangeOf(region), source, targets, _plan.Failed,
            _plan.OverlaysOf(region, source), mendsSource: targets.Has(source))
        {
            Witnesses = _plan.WitnessesOf(region, source) & targets,
        };
    }

    private void OnCopyFailed(RegionCopy copy, int place, AnswerStatus status)
    {
        _effects.Close(place, CloseReason.Failed, AnswerWords.NotCopied(copy.Region, status));
        Fail(ReplicaMask.Of(place));
    }

    private void EndWhenCopied()
    {
        if (Stage == PrimaryStage.Reconciling && Copies.IsIdle && Copied.NextIn(_nextRegion) == Copied.Grains)
        {
            Start();
        }
    }

    private void Start()
    {
        Stage = PrimaryStage.Starting;
        foreach (int place in _targets)
        {
            if (Led is { } led && led.Leader != place)
            {
                StartLagging(place, led);
            }
            else
            {
                SendStamps(place, Led?.Stamped ?? _plan!.Uncertain);
                _effects.Send(place, StartAt(Position, Position));
            }
        }
    }

    private void StartLagging(int place, LedStart led)
    {
        led.Joins[place] = new Join(JoinStage.Copying);
        ReplicaClaim claim = _claims[place]!;
        MissingRun[] missing = led.MissingAt(place, claim, _options.Epoch, new Sequence(Position));
        StreamMessages.SendMissing(_effects, place, _options.Epoch, missing);
        ulong common = History!.CommonWith(claim.History, claim.Applied);
        _effects.Send(place, StartAt(Position, Math.Min(common, Position - 1)));
    }

    // On all reconciled replicas, every region that might have differed gets the epoch's position as its
    // version.
    private void SendStamps(int place, GrainMap stamped)
    {
        const int Page = MessageLimits.RegionsPerVersionPage;
        for (int first = stamped.NextIn(0); first < stamped.Grains;)
        {
            int page = first / Page, end = Math.Min(stamped.Grains, (page + 1) * Page);
            var runs = new List<VersionRun>();
            while (first < end)
            {
                int stop = Math.Min(end, stamped.NextOut(first));
                runs.Add(new VersionRun(first, stop - first, new Sequence(Position)));
                first = stamped.NextIn(stop);
            }

            _effects.Send(place, new Versions
            {
                Epoch = _options.Epoch, Page = page, Runs = new MessageList<VersionRun>(runs.ToArray()),
            });
        }
    }
}
