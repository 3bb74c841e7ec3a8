using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// An epoch that begins with one replica that has everything, and others that lag (docs/REPLICATION.md,
/// section 6.5): the one that leads gets first what it lacks; the others start with all that is uncertain
/// missing, and have it copied while the volume serves.
/// </summary>
internal sealed class LedStart
{
    private readonly ReconcilePlan _plan;
    private readonly ReplicaClaim _claim;
    private readonly bool _hasParted;

    // By region, followers that get it before the start, as the leader does.
    private readonly Dictionary<int, ReplicaMask> _reconciled = [];

    private LedStart(ReconcilePlan plan, ReplicaClaim claim, bool hasParted, int leader, GrainMap lacks)
    {
        _plan = plan;
        _claim = claim;
        _hasParted = hasParted;
        Leader = leader;
        Lacks = lacks;
    }

    /// <summary>Who leads.</summary>
    public int Leader { get; }

    /// <summary>Regions that it gets before the epoch starts.</summary>
    public GrainMap Lacks { get; }

    /// <summary>What the others have told of what they miss.</summary>
    public Join?[] Joins { get; } = new Join?[ReplicaMask.Places];

    /// <summary>
    /// Regions whose version at the leader is that of the start: what was copied to it, and where its version
    /// may be of an operation that it dropped. The others keep theirs, so that who has the same misses
    /// nothing; but not where its history has parted from the volume's: there its numbers stand for other
    /// operations (seed 975005982).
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

            // Versions of what was written while it was missing, which it does not hold (seed 931005496).
            foreach (MissingRun run in _claim.Missing)
            {
                stamped.AddWithin(run.FirstRegion, run.Count);
            }

            return stamped;
        }
    }

    /// <summary>
    /// Uncertain regions that may hold at the leader what is not on stable media on W: before C passes the
    /// start, W have them.
    /// </summary>
    public IEnumerable<int> Touched
    {
        get
        {
            foreach ((int first, int count) in _plan.Uncertain.EachRun())
            {
                for (int region = first; region < first + count; region++)
                {
                    bool isTouched = Lacks.Contains(region) || _claim.Uncommitted.Contains(region) ||
                        _claim.IsMissing(region);
                    if (isTouched)
                    {
                        yield return region;
                    }
                }
            }
        }
    }

    /// <summary>Chooses who leads: the sound one that lacks least.</summary>
    /// <param name="plan">What is uncertain.</param>
    /// <param name="claims">The claims that it was made of.</param>
    /// <param name="history">The history that the volume goes on from.</param>
    /// <param name="targets">Who is to start.</param>
    /// <returns>The start; null where nobody can lead, or nobody would follow.</returns>
    public static LedStart? TryPlan(
        ReconcilePlan plan, ReplicaClaim?[] claims, Lineage history, ReplicaMask targets)
    {
        LedStart? best = null;
        foreach (int place in targets.Count > 1 && plan.Failed.IsEmpty ? targets : default)
        {
            if (claims[place] is { IsVoid: false, TellsUncommitted: true } claim)
            {
                GrainMap lacks = plan.LacksOf(place);
                bool hasParted = claim.LastHistory.Epoch != history.Former;
                best = best is null || lacks.Count < best.Lacks.Count
                    ? new LedStart(plan, claim, hasParted, place, lacks) : best;
            }
        }

        foreach (int place in best is null ? default : targets.Without(best.Leader))
        {
            best!.KeepOutOfOrder(place, claims[place]!);
        }

        return best;
    }

    /// <summary>Who gets a region of <see cref="Lacks"/> before the epoch starts.</summary>
    /// <param name="region">The region.</param>
    public ReplicaMask TargetsOf(int region) => _reconciled.GetValueOrDefault(region).With(Leader);

    /// <summary>What a follower starts without: all that is uncertain.</summary>
    /// <param name="place">The follower.</param>
    /// <param name="epoch">The new epoch.</param>
    /// <param name="position">Its position, which the follower claims where it was reconciled.</param>
    public MissingRun[] MissingAt(int place, Epoch epoch, Sequence position)
    {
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
                    : new MissingRun(from, to - from, default, default));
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
