using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Takes an epoch from its number to its first operation: collects promises and claims, finds the regions
/// that differ, copies until W replicas agree, and records the start on W of them
/// (docs/internals/replication.md, section 6). Each attempt is one epoch: if a needed replica is lost midway,
/// the next attempt starts over.
/// </summary>
internal sealed partial class Promotion : IReplicaAnswers
{
    private readonly PrimaryOptions _options;
    private readonly IPrimaryEffects _effects;
    private readonly Membership _membership;
    private readonly ReplicaClaim?[] _claims = new ReplicaClaim?[ReplicaMask.Places];
    private ReconcilePlan? _plan;
    private List<long> _pages = [];
    private int _pagesAsked;
    private ReplicaMask _complete;
    private ReplicaMask _unconfigured;
    private ReplicaMask _targets;
    private ReplicaMask _started;
    private long _enoughAt = long.MaxValue;

    /// <summary>Starts in the claiming stage.</summary>
    public Promotion(
        PrimaryOptions options, RequestIds ids, IPrimaryEffects effects, Membership membership)
    {
        _options = options;
        _effects = effects;
        _membership = membership;
        _survivors = new Survivors(options, effects, membership);
        Copies = new RegionCopies(options, ids, effects)
        {
            Next = underWay => underWay < options.RegionsAtOnce ? NextCopy() : null,
            Position = () => Sequence.None, // Nothing is written before the epoch has started.
            Others = () => _complete | _lagging,
            Equivalents = copy => _plan!.WitnessesOf(copy.Region, copy.Source),
            OnDone = _ => EndWhenCopied(),
            OnFailed = OnCopyFailed,
        };
    }

    public RegionCopies Copies { get; }

    /// <summary>The current stage: up to Starting, or Failed.</summary>
    public PrimaryStage Stage { get; private set; } = PrimaryStage.Claiming;

    /// <summary>First sequence of the epoch, once reconciling has begun.</summary>
    public ulong FirstSequence { get; private set; }

    /// <summary>Replicas on which the epoch's start is durable.</summary>
    public ReplicaMask Started => _started;

    /// <summary>Replicas that have, or are about to have, everything up to the epoch's position.</summary>
    public ReplicaMask Targets => _targets;

    /// <summary>Whether W replicas have the start: serving may begin.</summary>
    public bool IsDone => Stage == PrimaryStage.Starting && (Led is null || _started.Has(Led.Leader)) &&
        _options.Configuration.HasWriteQuorum(_started);

    /// <summary>The led start, if followers start with missing regions; null if all start equal.</summary>
    public LedStart? Led { get; private set; }

    /// <summary>The volume's history up to this epoch, for replicas that join later.</summary>
    public Lineage? History { get; private set; }

    /// <summary>The acknowledged writes that it keeps; all, as long as it has changed no data.</summary>
    public KeptWrites Kept { get; private set; } = KeptWrites.All;

    /// <summary>Whether the volume was written in an epoch between an earlier one and this one.</summary>
    public bool WasWrittenSince(Epoch earlier) => Lineage.WasWrittenSince(_claims, earlier.Value);

    /// <summary>What every replica is asked for.</summary>
    public Promise Wanted => new(
        _options.Epoch, _options.Writer, _membership.Newest, _options.Former);

    private ulong Position => FirstSequence - 1;

    /// <summary>Asks a newly connected replica for its promise.</summary>
    public void OnSession(int place)
    {
        if (Stage == PrimaryStage.Claiming && _membership.Decides(place))
        {
            _survivors.OnSession(place);
            _effects.Send(place, Wanted);
        }
    }

    /// <summary>A replica is gone.</summary>
    public void OnLost(int place)
    {
        if (Stage is PrimaryStage.Claiming or PrimaryStage.Configuring)
        {
            _claims[place] = null;
            _complete = _complete.Without(place);
            _survivors.OnLost(place);
            CompareWhenConfigured(lost: ReplicaMask.Of(place));
        }
        else if (Stage is PrimaryStage.Comparing or PrimaryStage.Reconciling && _complete.Has(place))
        {
            Fail(ReplicaMask.Of(place));
        }
        else if (Stage == PrimaryStage.Reconciling && _lagging.Has(place))
        {
            _lagging = _lagging.Without(place);
            Copies.Drop(place); // It may have been asked for a block that no other replica can read.
        }
        else if (Stage == PrimaryStage.Starting && (!_started.Has(place) || Led?.Leader == place))
        {
            _targets = _targets.Without(place);
            if (!_options.Configuration.HasWriteQuorum(_targets) || Led?.Leader == place)
            {
                Fail(ReplicaMask.Of(place));
            }
        }
    }

    public void OnClaim(int place, scoped in Claim claim)
    {
        if (claim.Epoch != _options.Epoch || Stage != PrimaryStage.Claiming)
        {
            return;
        }

        if (claim.Answer == ClaimAnswer.Granted)
        {
            _claims[place] = new ReplicaClaim(claim);
        }
        else if (claim.Answer == ClaimAnswer.Failed)
        {
            _effects.Close(place, CloseReason.TimedOut, "the replica cannot accept a new writer yet");
        }
        else
        {
            Fail();
        }
    }

    public void OnClaimEntries(int place, scoped in ClaimEntries entries, long now)
    {
        if (Stage == PrimaryStage.Starting && entries.Epoch == _options.Epoch &&
            Led?.Joins[place] is { } join)
        {
            join.AddMissing(entries, MetadataState.RegionsOf(_options.SizeBytes));
            return;
        }

        if (Stage != PrimaryStage.Claiming || _claims[place] is not { } claim ||
            entries.Epoch != _options.Epoch)
        {
            return;
        }

        if (!claim.TryAdd(entries))
        {
            _effects.Close(place, CloseReason.ProtocolError, "the parts of the claim are out of order");
        }
        else if (claim.IsComplete)
        {
            _complete = _complete.With(place);
            OnTick(now);
        }
    }

    /// <summary>Checks the grace period for further claims, and the reply timeout.</summary>
    public void OnTick(long now)
    {
        if (Stage != PrimaryStage.Claiming)
        {
            LeaveSilent(now);
            return;
        }

        ReplicaClaim?[] complete = ClaimsOf(_complete);
        bool areEnough = ClaimRules.AreEnough(_options.Configuration, complete, _options.GivenUp);
        if (_survivors.Consider(complete, areEnough, now) || !areEnough)
        {
            _enoughAt = long.MaxValue;
            return;
        }

        _enoughAt = Math.Min(_enoughAt, now);
        _startsSince = now;
        bool isEverybody = (_complete | _options.GivenUp).HasAll(_options.Configuration.Members);
        if (isEverybody || now >= _enoughAt + _options.ClaimGraceNs)
        {
            complete.CopyTo(_claims, 0);
            Configure();
        }
    }

    /// <summary>A replica has recorded the configuration and resized its image to match.</summary>
    public void OnConfigured(int place)
    {
        _unconfigured = _unconfigured.Without(place);
        CompareWhenConfigured();
    }

    public void OnVersions(int place, scoped in Versions versions)
    {
        if (Stage == PrimaryStage.Comparing && _claims[place] is { } claim && !claim.HasPage(versions.Page))
        {
            claim.Add(versions);
            if (--_pagesAsked == 0)
            {
                Reconcile();
            }
        }
    }

    /// <summary>A replica has, or has not, recorded the start.</summary>
    public void OnStarted(int place, in EpochStarted started)
    {
        if (started.Epoch == _options.Epoch && started.Status == AnswerStatus.Ok && _targets.Has(place))
        {
            _started = _started.With(place);
        }
        else
        {
            _effects.Close(place, CloseReason.Failed, AnswerWords.NotStarted(started.Status));
        }
    }

    /// <summary>The epoch's start for one replica, once the epoch has a history.</summary>
    /// <param name="position">The number before the first operation that it is sent.</param>
    /// <param name="common">Last number that it and the volume have in common.</param>
    public EpochStart StartAt(ulong position, ulong common) => new(
        _options.Epoch, _options.Writer, _membership.Newest,
        new Sequence(FirstSequence), new Sequence(position), new Sequence(common),
        new Epoch(History!.Former));

    private ReplicaClaim?[] ClaimsOf(ReplicaMask places) =>
        [.. _claims.Select((claim, place) => places.Has(place) ? claim : null)];

    // Runs before any comparison, so that all images have the same size.
    private void Configure()
    {
        Stage = PrimaryStage.Configuring;
        foreach (int place in _complete)
        {
            bool isKnown = !_membership.IsOutdated(_claims[place]!.Configuration);
            _unconfigured = _unconfigured.Set(place, !isKnown);
            if (isKnown)
            {
                _membership.Confirm(place);
            }

            _membership.Tell(place);
        }

        CompareWhenConfigured();
    }

    private void CompareWhenConfigured(ReplicaMask lost = default)
    {
        _unconfigured &= _complete;
        if (Stage != PrimaryStage.Configuring || !_unconfigured.IsEmpty)
        {
            return;
        }

        if (ClaimRules.AreEnough(_options.Configuration, _claims, _options.GivenUp))
        {
            Compare();
        }
        else
        {
            Fail(lost);
        }
    }

    private void Compare()
    {
        Stage = PrimaryStage.Comparing;
        ReplicaClaim?[] claims = _claims;
        for (int place = 0; place < claims.Length; place++)
        {
            _targets = _targets.Set(place, claims[place] is { IsUsable: true });
        }

        FirstSequence = ClaimRules.FirstSequence(claims, _options.Origin);
        History = Lineage.Of(_claims, new HistoryPoint(_options.Epoch.Value, FirstSequence));
        _plan = new ReconcilePlan(claims, History, _options);
        _pages = _plan.PagesToCompare();
        for (int place = 0; place < claims.Length; place++)
        {
            foreach (long page in _pages)
            {
                if (claims[place] is { } claim && !claim.HasPage(page))
                {
                    _pagesAsked++;
                    _effects.Send(place, new VersionsRequest(_options.Epoch, page));
                }
            }
        }

        if (_pagesAsked == 0)
        {
            Reconcile();
        }
    }

    private void Reconcile()
    {
        Stage = PrimaryStage.Reconciling;
        _plan!.Find(_pages);
        GrainMap uncertain = _plan.Uncertain;
        LeaveLagging();
        bool isMuch = _plan.Uncertain.Count > _options.RegionsBeforeServing;
        Led = isMuch ? LedStart.TryPlan(_plan, _claims, History!, _targets, LeadersAfterOutage()) : null;
        Kept = KeptWrites.Of(_options, _claims, uncertain, _plan, Led?.Outage ?? default);
        if (!Kept.Includes(_options.MustKeep))
        {
            Fail();
            return;
        }

        Copies.Begin();
        EndWhenCopied();
    }
}
