using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// An epoch that begins with one complete replica, the leader, and lagging followers
/// (docs/internals/replication.md, section 6.5). The leader first gets what it lacks. The followers start
/// with all uncertain regions missing, and get them copied while the volume serves.
/// </summary>
internal sealed class LedStart
{
    private readonly ReconcilePlan _plan;
    private readonly ReplicaClaim _claim;
    private readonly bool _hasParted;

    // For each region, the followers that get it before the start, as the leader does.
    private readonly Dictionary<int, ReplicaMask> _reconciled = [];

    private LedStart(ReconcilePlan plan, ReplicaClaim claim, bool hasParted, int leader, GrainMap lacks)
    {
        _plan = plan;
        _claim = claim;
        _hasParted = hasParted;
        Leader = leader;
        Lacks = lacks;
    }

    /// <summary>The leader's place.</summary>
    public int Leader { get; }

    /// <summary>The replicas that power losses have voided, if one of them leads (rule 27).</summary>
    public ReplicaMask Outage { get; private init; }

    /// <summary>Regions that the leader gets before the epoch starts.</summary>
    public GrainMap Lacks { get; }

    /// <summary>The missing regions that the followers have reported.</summary>
    public Join?[] Joins { get; } = new Join?[ReplicaMask.Places];

    /// <summary>
    /// Regions that get the start's version on the leader: those copied to it, and those whose version may
    /// belong to an operation that it dropped. Other regions keep their version, so that a replica with the
    /// same version misses nothing. The exception is a leader whose history has diverged from the volume's:
    /// its numbers stand for other operations (seed 975005982).
    /// </summary>
    public GrainMap Stamped
    {
        get
        {
            var stamped = new GrainMap(Lacks.Grains);
            foreach ((int first, int count) in (_hasParted ? _plan.Uncertain : Lacks).EachRun())
            {
                stamped.Add(first, count);
            }

            foreach (IntentRun run in _claim.Intents)
            {
                long first = run.FirstGrain / StoreFormat.GrainsPerRegion;
                long last = (run.FirstGrain + run.Count - 1) / StoreFormat.GrainsPerRegion;
                stamped.AddWithin(first, last - first + 1);
            }

            // Missing regions have versions of writes whose data the leader lacks (seed 931005496).
            foreach (MissingRun run in _claim.Missing)
            {
                stamped.AddWithin(run.FirstRegion, run.Count);
            }

            return stamped;
        }
    }

    /// <summary>
    /// Uncertain regions in which the leader may hold data that is not durable on W replicas. W replicas must
    /// have them before C passes the start. After an outage only flushed writes are owed, and W have those.
    /// </summary>
    public IEnumerable<int> Touched
    {
        get
        {
            foreach ((int first, int count) in _plan.Uncertain.EachRun())
            {
                for (int region = first; region < first + count; region++)
                {
                    bool isTouched = Lacks.Contains(region) ||
                        Outage.IsEmpty && _claim.Uncommitted.Contains(region) ||
                        _claim.IsMissing(region);
                    if (isTouched)
                    {
                        yield return region;
                    }
                }
            }
        }
    }

    /// <summary>Chooses the leader: the sound replica that lacks the fewest regions.</summary>
    /// <param name="claims">The claims that the plan is based on.</param>
    /// <param name="history">The history that the volume goes on from.</param>
    /// <param name="targets">The replicas that are to start the epoch.</param>
    /// <param name="outage">Voided replicas that may lead, because none is sound.</param>
    /// <returns>The start; null if no replica can lead, or none would follow.</returns>
    public static LedStart? TryPlan(
        ReconcilePlan plan, ReplicaClaim?[] claims, Lineage history, ReplicaMask targets, ReplicaMask outage)
    {
        LedStart? best = null;
        foreach (int place in targets.Count > 1 && plan.Failed.IsEmpty ? targets : outage)
        {
            if (claims[place] is { } claim && (!claim.IsVoid || outage.Has(place)))
            {
                GrainMap lacks = plan.LacksOf(place);
                bool hasParted = claim.LastHistory.Epoch != history.Former;
                best = best is null || lacks.Count < best.Lacks.Count
                    ? new LedStart(plan, claim, hasParted, place, lacks) { Outage = outage } : best;
            }
        }

        foreach (int place in best is null ? default : targets.Without(best.Leader))
        {
            best!.KeepOutOfOrder(place, claims[place]!);
        }

        return best;
    }

    /// <summary>What a follower may still decide after an outage; null if there is nothing.</summary>
    public UndecidedRegions? Undecided(VolumeConfiguration configuration)
    {
        var regions = new GrainMap(Lacks.Grains);
        ReplicaMask witnesses = Outage;
        for (int region = _plan.Uncertain.NextIn(0); region < regions.Grains && !witnesses.IsEmpty;
            region = _plan.Uncertain.NextIn(region + 1))
        {
            if (!Lacks.Contains(region))
            {
                regions.Add(region, 1);
                witnesses &= _plan.WitnessesOf(region, Leader);
            }
        }

        // A leader that is a quorum by itself is read and written at once.
        return regions.Count == 0 || configuration.HasWriteQuorum(ReplicaMask.Of(Leader))
            ? null : new UndecidedRegions(Leader, witnesses, regions);
    }

    /// <summary>The replicas that get a region of <see cref="Lacks"/> before the epoch starts.</summary>
    public ReplicaMask TargetsOf(int region) => _reconciled.GetValueOrDefault(region).With(Leader);

    /// <summary>The missing regions that a follower starts with: all uncertain ones.</summary>
    /// <param name="position">The epoch's position, which the follower claims in reconciled regions.</param>
    public MissingRun[] MissingAt(int place, ReplicaClaim claim, Epoch epoch, Sequence position)
    {
        // Its own claim tells a voided follower that it is sound again.
        HistoryPoint accepted = Outage.Has(place) ? new(claim.LastHistory.Epoch, claim.Applied) : default;
        var runs = new List<MissingRun>();
        foreach ((int first, int count) in _plan.Uncertain.EachRun())
        {
            for (int from = first, to = first; from < first + count; from = to)
            {
                bool isReconciled = TargetsOf(from).Has(place);
                while (to < first + count && TargetsOf(to).Has(place) == isReconciled)
                {
                    to++;
                }

                runs.Add(isReconciled
                    ? new MissingRun(from, to - from, epoch, position)
                    : new MissingRun(from, to - from, new(accepted.Epoch), new(accepted.Sequence)));
            }
        }

        return [.. runs];
    }

    // The claim of a missing region cannot name what was applied out of order there. The follower would be
    // voided for forgetting it (rule 1), and the leader alone is no quorum for the next epoch.
    private void KeepOutOfOrder(int place, ReplicaClaim claim)
    {
        foreach (OutOfOrderEntry entry in claim.OutOfOrder)
        {
            (int first, int last) = StoreFormat.RegionsOf(entry.OffsetBytes, entry.LengthBytes);
            for (int region = first; region <= Math.Min(last, Lacks.Grains - 1); region++)
            {
                if (!claim.IsMissing(region))
                {
                    _reconciled[region] = _reconciled.GetValueOrDefault(region).With(place);
                    Lacks.Add(region, 1);
                }
            }
        }
    }
}
