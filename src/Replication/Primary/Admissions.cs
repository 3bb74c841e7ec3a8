using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Admits replicas that connect while the volume serves. A replica that lacks only operations in the window
/// follows the stream at once. Any other is told what it misses, follows the stream, and gets a resync
/// underneath the new writes (docs/internals/replication.md, section 7 and rules 2, 19, 20). The source is a
/// replica that counts, preferably the local one.
/// </summary>
internal sealed partial class Admissions : IReplicaAnswers
{
    private readonly PrimaryOptions _options;
    private readonly IPrimaryEffects _effects;
    private readonly Promotion _promotion;
    private readonly Membership _membership;
    private readonly Join?[] _joins = new Join?[ReplicaMask.Places];
    private readonly RequestIds _ids;
    private readonly Impasse _impasse;
    private VolumeMachine? _volume;

    /// <summary>Starts with no joining replica.</summary>
    public Admissions(
        PrimaryOptions options, RequestIds ids, IPrimaryEffects effects, Promotion promotion,
        Membership membership)
    {
        _options = options;
        _ids = ids;
        _effects = effects;
        _promotion = promotion;
        _membership = membership;
        _impasse = new Impasse(options.GivenUp);
        _pace = new CopyPace(options.RegionsAtOnce);
        _watch = new HostWatch(() => Now, _pace.OnAnswered);
        Copies = new RegionCopies(options, ids, effects)
        {
            Turns = new CopyTurns(options.Network),
            Next = NextCopy,
            Position = () => new Sequence(_volume!.Window.Next - 1),
            Others = () => _volume!.Replicas.Useful,
            Equivalents = copy => _volume!.Replicas.WholeIn(copy.OffsetBytes, copy.LengthBytes)
                .Outside(copy.Targets) | (Undecided?.Contains(copy.Region) == true ? copy.Targets : default),
            IsBackground = IsBackground,
            IsAtRest = copy => OpenOperations.AreNoneOn(copy, _volume!),
            OnDone = OnCopied,
            OnFailed = OnCopyFailed,
        };
    }

    /// <summary>The clock.</summary>
    public long Now { get; set; }

    private int Regions => MetadataState.RegionsOf(_membership.SizeBytes);

    public RegionCopies Copies { get; }

    /// <summary>Null unless the epoch has begun after an outage.</summary>
    public UndecidedRegions? Undecided { get; set; }

    /// <summary>Whether the start of a joining replica is awaited.</summary>
    public bool IsJoining(int place) => _joins[place] is { Stage: JoinStage.Starting };

    /// <summary>Handles the state that a replica reports when its session opens.</summary>
    public void OnState(int place, scoped in SessionState state, VolumeMachine volume)
    {
        _volume = volume;
        bool isOurs = state.PromisedEpoch == _options.Epoch && state.PromisedWriter == _options.Writer;
        const ReplicaFlags Unsound = ReplicaFlags.Voided | ReplicaFlags.Failed;
        bool isSound = (state.Flags & Unsound) == ReplicaFlags.None;
        _impasse.OnState(place, isSound);
        if (!isOurs)
        {
            _joins[place] = new Join(JoinStage.Claiming);
            _effects.Send(place, _promotion.Wanted);
            return;
        }

        var join = new Join(JoinStage.Configuring)
        {
            Standing = new Standing(
                state.Applied.Value, state.Durable.Value, state.Stage != StreamStage.Behind && isSound,
                state.MissingRegions == 0),
            Common = _promotion.History!.CommonWith(
                ReplicaClaim.HistoryOf(state.History), state.Applied.Value),
            HasFailed = (state.Flags & ReplicaFlags.Failed) != ReplicaFlags.None,
        };
        _joins[place] = join;
        Configure(place, join, state.Configuration.Value);
    }

    /// <summary>Whether a replica may be told a configuration: not before it has promised.</summary>
    public bool MayConfigure(int place) =>
        _joins[place] is not { Stage: JoinStage.Claiming or JoinStage.Configuring };

    /// <summary>A replica has the newest configuration.</summary>
    public void OnConfigured(int place)
    {
        if (_joins[place] is not { Stage: JoinStage.Configuring } join)
        {
            return;
        }

        if (join.Standing is { IsCurrent: false })
        {
            // It sent its list of missing regions while the configuration was in flight.
            _effects.Close(place, CloseReason.Superseded, "the replica's configuration has changed");
        }
        else
        {
            Admit(place, join);
        }
    }

    /// <summary>The volume may have grown.</summary>
    public void Grow()
    {
        for (int place = 0; place < _joins.Length; place++)
        {
            _joins[place]?.Grow(Regions);
        }

        Copies.Begin();
    }

    public void OnClaim(int place, scoped in Claim claim)
    {
        if (_joins[place] is { Stage: JoinStage.Claiming } join && claim.Epoch == _options.Epoch)
        {
            if (claim.Answer == ClaimAnswer.Granted)
            {
                join.Claim = new ReplicaClaim(claim);
            }
            else
            {
                _effects.Close(place, CloseReason.TimedOut, "the replica cannot accept a new writer yet");
            }
        }
    }

    public void OnClaimEntries(int place, scoped in ClaimEntries entries, long now)
    {
        if (_joins[place] is not { } join || entries.Epoch != _options.Epoch)
        {
            return;
        }

        if (join.Stage == JoinStage.Claiming && join.Claim is { } claim)
        {
            _ = claim.TryAdd(entries);
            if (claim.IsComplete)
            {
                join.Stage = JoinStage.Configuring;
                join.Common = _promotion.History!.CommonWith(claim.History, claim.Applied);
                join.HasFailed = claim.HasFailed;
                Configure(place, join, claim.Configuration);
            }
        }
        else if (join.Stage == JoinStage.Copying)
        {
            join.AddMissing(entries, Regions);
            EndList(place, join);
        }
    }

    /// <summary>Takes over a replica that has started the epoch with missing regions.</summary>
    /// <param name="join">What it has reported so far.</param>
    public void Continue(int place, Join join, VolumeMachine volume)
    {
        _volume = volume;
        _joins[place] = join;
        EndList(place, join);
    }

    // Once its list of missing regions is complete, the replica counts in all other regions.
    private void EndList(int place, Join join)
    {
        if (join.IsListed)
        {
            if (_effects.IsOpen(place))
            {
                join.Survey ??= new(_options.Epoch, _ids, _effects, _volume!, place, join.Backlog!);
            }

            _volume!.OnReplicaLags(place, join.Backlog!.Missing, Now);
            EndWhenWhole(place, join);
        }

        Copies.Begin();
    }

    /// <summary>Marks the regions of a new operation as missing on replicas about to join.</summary>
    public void OnOperation(in WindowOperation operation)
    {
        foreach (Join? join in _joins)
        {
            if (join is { Stage: JoinStage.Comparing })
            {
                join.Miss(operation);
            }
        }
    }

    public void OnVersions(int place, scoped in Versions versions)
    {
        for (int target = 0; target < _joins.Length; target++)
        {
            if (_joins[target] is not { Stage: JoinStage.Comparing } join || join.Source != place ||
                versions.Page != join.Pages)
            {
                continue;
            }

            foreach (VersionRun run in versions.Runs)
            {
                if (run.Version.Value > join.Common)
                {
                    join.Missing!.AddWithin(run.FirstRegion, run.Count);
                }
            }

            if (_volume!.Replicas.MissingAt(place) is { } itself)
            {
                join.Miss(itself, join.Pages);
            }

            join.Pages++;
            if (join.Pages < StoreFormat.Covering(Regions, MessageLimits.RegionsPerVersionPage))
            {
                _effects.Send(place, new VersionsRequest(_options.Epoch, join.Pages));
            }
            else
            {
                Start(target, join);
            }

            return; // One reply per request: the next joining replica needs its own request.
        }
    }

    /// <summary>A joining replica has recorded its start, or could not.</summary>
    public void OnStarted(int place, in EpochStarted started)
    {
        if (started.Epoch == _options.Epoch && started.Status == AnswerStatus.Ok)
        {
            _joins[place]!.Stage = JoinStage.Copying;
            _volume!.OnReplicaJoined(place);
        }
        else
        {
            _effects.Close(place, CloseReason.Failed, AnswerWords.NotStarted(started.Status));
        }
    }

    /// <summary>Whether only a new epoch can determine which replica has which data.</summary>
    public bool IsAtImpasse => _volume is not null && _impasse.IsThere(_volume.Replicas, Waiting(), Now);

    private ReplicaMask Waiting()
    {
        ReplicaMask waiting = default;
        for (int place = 0; place < _joins.Length; place++)
        {
            waiting = waiting.Set(place, _joins[place] is { Stage: JoinStage.Waiting });
        }

        return waiting;
    }

    /// <summary>A replica is gone.</summary>
    public void OnLost(int place)
    {
        _joins[place] = null;
        Undecided?.Leave(place);
        Array.ForEach(_joins, join => join?.Survey?.OnLost(place));
        Copies.Drop(place);
        for (int target = 0; target < _joins.Length; target++)
        {
            if (_joins[target] is { Stage: JoinStage.Comparing } join && join.Source == place)
            {
                join.Stage = JoinStage.Waiting;
            }
        }
    }

    /// <summary>Handles a timer tick.</summary>
    public void OnTick()
    {
        Compare();
        foreach (Join? join in _joins)
        {
            join?.Backlog?.OnTick();
        }

        Copies.Begin(); // More copies may be allowed now.
    }

    // Finds a source for replicas that wait for one.
    private void Compare()
    {
        for (int target = 0; target < _joins.Length && _volume is not null; target++)
        {
            if (_joins[target] is { Stage: JoinStage.Waiting } join &&
                SourceOfVersions(target) is >= 0 and int source &&
                !Array.Exists(_joins, other => other is { Stage: JoinStage.Comparing }))
            {
                join.Stage = JoinStage.Comparing;
                join.Source = source;
                join.Pages = 0;
                join.Missing = new GrainMap(Regions);
                join.Miss(_volume.Window, _volume.Replicas[source].Applied);
                _effects.Send(source, new VersionsRequest(_options.Epoch, 0));
            }
        }
    }

    /// <summary>Handles the reply that a region is no longer missing on a replica.</summary>
    /// <returns>Whether the message was such a reply.</returns>
    public bool TryTakeDone(int place, in Copied copied)
    {
        if (_joins[place] is not { Stage: JoinStage.Copying } join ||
            !join.Closing.Remove(copied.Id.Value, out int region))
        {
            return false;
        }

        join.Backlog!.Finish(region);
        _volume!.OnRegionWhole(place, Now);
        EndWhenWhole(place, join);
        return true;
    }

    // Before it follows the stream: its image must be as long as the volume.
    private void Configure(int place, Join join, ulong known)
    {
        if (!_membership.IsOutdated(known))
        {
            _membership.Confirm(place);
            Admit(place, join);
        }
        else
        {
            _membership.Tell(place);
        }
    }

    private void Admit(int place, Join join)
    {
        if (join.Standing is { } standing && _volume!.OnReplicaReady(
            place, standing.Applied, standing.Durable, standing.IsReconciled, standing.IsCurrent, Now))
        {
            join.Stage = JoinStage.Copying;
            _joins[place] = standing.IsCurrent ? null : join;
            return;
        }

        join.Stage = JoinStage.Waiting;
        Compare();
    }

    private void Start(int place, Join join)
    {
        VolumeMachine volume = _volume!;
        if (volume.Replicas.Committed > join.Common)
        {
            volume.SendHeartbeat(place, Now); // Without C it may consider itself voided (rule 1).
        }

        StreamMessages.SendMissing(_effects, place, _options.Epoch, join.MissingRuns);
        join.Stage = JoinStage.Starting;
        ulong position = volume.PositionFor(join.Common);
        _effects.Send(place, _promotion.StartAt(position, Math.Min(join.Common, position)));
        _membership.Tell(place);
        volume.OnReplicaJoins(place, position, join.HasFailed, Now);
        Compare();
    }

    private void EndWhenWhole(int place, Join join)
    {
        if (_joins[place] == join && join.IsWhole)
        {
            _joins[place] = null;
            Undecided?.Leave(place);
            ref readonly ReplicaView view = ref _volume!.Replicas[place];
            _volume.OnReplicaCurrent(place, view.Applied, view.Durable, Now);
        }
    }
}
