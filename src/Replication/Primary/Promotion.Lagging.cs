using Ublk.Replication.State;
using Ublk.Replication.Store;

namespace Ublk.Replication.Primary;

/// <content>The host waits for no replica that lags (docs/internals/replication.md, section 6).</content>
internal sealed partial class Promotion
{
    private ReplicaMask _lagging;

    // If the others are enough without it, a lagging replica is treated as if it had connected a moment
    // later, and gets a resync. The replica whose removal leaves the fewest uncertain regions goes first.
    private void LeaveLagging()
    {
        while (_plan!.Uncertain.Count > _options.RegionsBeforeServing)
        {
            int lagging = -1;
            foreach (int place in _complete)
            {
                if (TryPlanWithout(place) is { } plan && plan.Plan.Uncertain.Count < _plan.Uncertain.Count)
                {
                    (_plan, History) = plan;
                    lagging = place;
                }
            }

            if (lagging < 0)
            {
                return;
            }

            _complete = _complete.Without(lagging);
            _targets = _targets.Without(lagging);
            _lagging = _lagging.With(lagging);
        }
    }

    // The voided replicas that may lead (rule 27).
    private ReplicaMask LeadersAfterOutage()
    {
        if (_plan!.Uncertain.Count <= _options.RegionsAfterOutage || !_plan.Failed.IsEmpty ||
            !ClaimRules.SoundOf(_claims).IsEmpty)
        {
            return default;
        }

        // Only a power loss voids a replica that misses nothing. If W have had one, only flushed writes are
        // owed, and their claims tell the truth about those.
        ReplicaMask leaders = default;
        foreach (int place in _targets)
        {
            leaders = leaders.Set(place, _effects.IsOpen(place) && _claims[place]!.Missing.Count == 0);
        }

        return _options.Configuration.HasWriteQuorum(leaders) ? leaders : default;
    }

    // The versions needed here are available: if any two replicas differ in a page, all were asked for it.
    private (ReconcilePlan Plan, Lineage History)? TryPlanWithout(int place)
    {
        ReplicaClaim?[] others = ClaimsOf(_complete.Without(place));
        if (!ClaimRules.MayBeLeft(_options.Configuration, others, _claims[place]!, _options.GivenUp))
        {
            return null;
        }

        var history = Lineage.Of(others, new HistoryPoint(_options.Epoch.Value, FirstSequence));
        var plan = new ReconcilePlan(others, history, _options);
        plan.Find(plan.PagesToCompare());
        return (plan, history);
    }
}
