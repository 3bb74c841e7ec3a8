using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Prepares an exclusion while a candidate has too few claims: finds the replicas that may go on alone, and
/// flushes them (docs/internals/replication.md, section 12). A claim is also a promise, which gives E3.
/// </summary>
internal sealed class Survivors(PrimaryOptions options, IPrimaryEffects effects, Membership membership)
{
    private long _beganAt = long.MaxValue;
    private ReplicaMask _connected;
    private ReplicaMask _chosen;
    private ReplicaMask _asked;
    private ReplicaMask _flushed;

    /// <summary>The exclusion that may be proposed now; null for none.</summary>
    public Exclusion? Ready => !_chosen.IsEmpty && _flushed.HasAll(_chosen)
        ? new Exclusion(options.Configuration.Number, _chosen) : null;

    /// <summary>A replica has answered the opening of its session.</summary>
    public void OnSession(int place) => _connected = _connected.With(place);

    /// <summary>A replica is gone.</summary>
    public void OnLost(int place)
    {
        _connected = _connected.Without(place);
        _asked = _asked.Without(place);
        _flushed = _flushed.Without(place);
        _chosen = _chosen.Has(place) ? default : _chosen;
    }

    /// <summary>E6: all that a replica has claimed is on its stable media.</summary>
    public void OnFlushed(int place) => _flushed |= _asked & ReplicaMask.Of(place);

    /// <summary>Looks at the claims, and prepares an exclusion if one is due.</summary>
    /// <param name="claims">One for each place; null if the claim is absent or incomplete.</param>
    /// <param name="areEnough">Whether they are enough for a recovery.</param>
    /// <returns>Whether the recovery has to wait, because an exclusion would serve better.</returns>
    public bool Consider(ReplicaClaim?[] claims, bool areEnough, long now)
    {
        _beganAt = Math.Min(_beganAt, now);
        _chosen = default;
        ReplicaMask failing = options.Suspects.Failing, claimed = default;
        for (int place = 0; place < claims.Length; place++)
        {
            claimed = claimed.Set(place, claims[place] is not null);
        }

        // In the end, a replica that has failed once is better than none.
        bool isPatient = now - _beganAt < options.AnswerLimitNs;
        bool isNeeded = !areEnough ||
            isPatient && !options.Configuration.HasWriteQuorum(claimed.Outside(failing));
        ReplicaMask whole = isNeeded ? Among(claims, without: isPatient ? failing : default) : default;
        if (whole.IsEmpty)
        {
            return false;
        }

        // One that has connected waits for a lease to end, or for its disk.
        ReplicaMask awaited = options.Configuration.Members.Outside(claimed | failing);
        bool mayConnect = now - _beganAt < options.DegradeTimes.ConnectNs &&
            !options.Suspects.Silent.HasAll(awaited);
        if (!mayConnect && (!isPatient || (awaited & _connected).IsEmpty))
        {
            Choose(whole, claims);
        }

        return true;
    }

    /// <summary>The replicas that may go on alone, by E1 and E2; empty if there are none.</summary>
    /// <param name="claims">One for each place; null if the claim is absent or incomplete.</param>
    /// <param name="without">Replicas that are not to be among them.</param>
    public ReplicaMask Among(ReplicaClaim?[] claims, ReplicaMask without)
    {
        if (!membership.Degrading.MayExclude)
        {
            return default;
        }

        ReplicaGroup group = options.Configuration.Group;
        ReplicaMask whole = default;
        foreach (int place in group.Members.Outside(without))
        {
            whole = whole.Set(place, claims[place] is { IsUsable: true, IsVoid: false, Missing.Count: 0 });
        }

        return ExclusionRules.AreEnough(options.Configuration, whole) &&
            (group.Rule.RecoveryQuorum == 1 || AreEqual(claims, whole)) ? whole : default;
    }

    // Unless every write needs all replicas, only one of the survivors is sure to have a given write. But
    // the next exclusion may leave any of them alone, so each must have all.
    private static bool AreEqual(ReplicaClaim?[] claims, ReplicaMask places)
    {
        ReplicaClaim first = claims[places.FirstOutside(default, -1)]!;
        bool areEqual = true;
        foreach (int place in places)
        {
            ReplicaClaim claim = claims[place]!;
            areEqual &= claim.LastHistory == first.LastHistory && claim.Applied == first.Applied &&
                claim.OutOfOrder.Count == 0;
        }

        return areEqual;
    }

    private void Choose(ReplicaMask whole, ReplicaClaim?[] claims)
    {
        _chosen = whole;
        foreach (int place in whole.Outside(_asked))
        {
            _asked = _asked.With(place);
            var claimed = new Sequence(claims[place]!.Applied);
            effects.Send(place, new Flush(options.Epoch, claimed, Sequence.None));
        }
    }
}
