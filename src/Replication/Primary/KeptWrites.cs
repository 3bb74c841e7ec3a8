using Ublk.Replication.State;
using Ublk.Replication.Store;

namespace Ublk.Replication.Primary;

/// <summary>
/// Which acknowledged writes a recovery is sure to keep. A host may go on only if that is all of them, or its
/// next flush would vouch for writes that are gone (docs/internals/replication.md, rule 25).
/// </summary>
/// <param name="Through">Every acknowledged write up to this one is kept.</param>
/// <param name="HasAllOfThisNode">Whether all are kept that a writer on this node has acknowledged.</param>
internal readonly record struct KeptWrites(HistoryPoint Through, bool HasAllOfThisNode)
{
    /// <summary>Nothing is lost.</summary>
    public static KeptWrites All { get; } = new(new HistoryPoint(ulong.MaxValue, ulong.MaxValue), true);

    /// <summary>What a recovery keeps that follows a plan.</summary>
    /// <param name="claims">All claims, also of replicas that the plan leaves for a resync.</param>
    /// <param name="uncertain">The regions that are uncertain by all of them.</param>
    /// <param name="outage">See <see cref="LedStart.Outage"/>.</param>
    public static KeptWrites Of(
        PrimaryOptions options, ReplicaClaim?[] claims, GrainMap uncertain, ReconcilePlan plan,
        ReplicaMask outage)
    {
        if (options.Configuration.HasRecoveryQuorum(ClaimRules.SoundOf(claims)))
        {
            return All;
        }

        // A write that is not durable on W has an intent or a missing region on some claimant.
        HistoryPoint through = All.Through;
        for (int region = uncertain.NextIn(0); region < uncertain.Grains;
            region = uncertain.NextIn(region + 1))
        {
            HistoryPoint best = claims[plan.SourceOf(region)]!.ClaimOf(region);
            through = ClaimRules.Compare(best, through) < 0 ? best : through;
        }

        // No flush will wait for what only some of these have.
        foreach (int place in outage)
        {
            var durable = new HistoryPoint(claims[place]!.LastHistory.Epoch, claims[place]!.Durable);
            through = ClaimRules.Compare(durable, through) < 0 ? durable : through;
        }

        // The local replica is in every quorum while it is in the stream, and leaving that raises the view.
        // If its disk had no room, it has writes that it has not applied, and claims their intents.
        bool isLocalCurrent = options.Local >= 0 && options.Configuration.Members.Has(options.Local) &&
            claims[options.Local] is { IsVoid: false, Missing.Count: 0, Intents.Count: 0 } local &&
            (local.LastHistory.Epoch, local.View) == ClaimRules.NewestView(claims);
        return new KeptWrites(through, isLocalCurrent || through == All.Through);
    }

    /// <summary>Whether all of a host's writes are kept.</summary>
    /// <param name="unflushed">
    /// Its <see cref="VolumePrimary.Unflushed"/>; null if that has ended with this node's former process.
    /// </param>
    public bool Includes(HistoryPoint? unflushed) =>
        unflushed is { } last ? ClaimRules.Compare(Through, last) >= 0 : HasAllOfThisNode;
}
