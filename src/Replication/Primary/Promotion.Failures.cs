using Ublk.Replication.State;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <content>How an attempt ends without serving, and what it leaves to the next one.</content>
internal sealed partial class Promotion
{
    private readonly Survivors _survivors;
    private long _startsSince;

    /// <summary>The exclusion that may be proposed now; null for none.</summary>
    public Exclusion? Exclusion => Stage == PrimaryStage.Claiming ? _survivors.Ready : null;

    /// <summary>The replicas that have made this attempt fail.</summary>
    public Suspects Suspects { get; private set; }

    /// <inheritdoc cref="Survivors.OnFlushed"/>
    public void OnFlushed(int place) => _survivors.OnFlushed(place);

    /// <inheritdoc cref="VolumePrimary.EndForExclusion"/>
    public Exclusion? EndForExclusion()
    {
        if (Exclusion is not { } exclusion)
        {
            return null;
        }

        Fail();
        Suspects = _options.Suspects with { Silent = _options.Configuration.Members.Outside(_complete) };
        return exclusion;
    }

    /// <summary>Fails this attempt, because a replica has promised a higher epoch.</summary>
    public void OnOutbid() => Fail();

    // Drops replicas whose reply has timed out. The next attempt includes such a replica if its disk has
    // responded by then, or continues without it.
    private void LeaveSilent(long now)
    {
        ReplicaMask silent = Stage switch
        {
            PrimaryStage.Configuring when now >= _enoughAt + _options.AnswerLimitNs => _unconfigured,
            PrimaryStage.Reconciling => Copies.SilentFor(_options.AnswerLimitNs),
            PrimaryStage.Starting when _membership.Degrading.MayExclude &&
                now >= _startsSince + _options.AnswerLimitNs => _targets.Outside(_started),
            _ => default,
        };
        _startsSince = Stage == PrimaryStage.Starting ? _startsSince : now;
        if (silent.IsEmpty)
        {
            return;
        }

        ReplicaClaim?[] others = ClaimsOf(_complete.Outside(silent));
        if (ClaimRules.AreEnough(_options.Configuration, others, _options.GivenUp) ||
            !_survivors.Among(others, silent).IsEmpty)
        {
            foreach (int place in silent)
            {
                _effects.Close(place, CloseReason.TimedOut, "the replica's disk does not answer");
            }

            Fail(silent);
        }
    }

    private void Fail(ReplicaMask failing = default)
    {
        Suspects = Stage == PrimaryStage.Failed ? Suspects : new Suspects(default, failing);
        Stage = PrimaryStage.Failed;
        Copies.Clear();
    }
}
