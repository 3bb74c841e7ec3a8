using Ublk.Replication.Store;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Starts an epoch on the replica: drains accepted operations, syncs the image, and records the new state in
/// one batch of the ring (docs/internals/replication.md, section 6 step 5 and rules 2, 6, 9, 11). A
/// reconciled replica has everything up to the epoch's position; a joining one knows which regions it misses.
/// </summary>
internal sealed class ReplicaStart
{
    private readonly ReplicaContext _context;
    private readonly ReplicaProgress _progress;
    private readonly ReplicaChanges _changes;
    private readonly ReplicaIntents _intents;
    private readonly List<MissingRun> _missing = [];
    private readonly List<VersionRun> _stamps = [];
    private EpochStart _start;
    private ulong _committed;

    /// <summary>Starts with nothing in flight.</summary>
    public ReplicaStart(
        ReplicaContext context, ReplicaProgress progress, ReplicaChanges changes, ReplicaIntents intents)
    {
        _intents = intents;
        _changes = changes;
        _context = context;
        _progress = progress;
    }

    /// <summary>The current stage.</summary>
    public StartStage Stage { get; private set; }

    /// <summary>Whether the image is being synced, perhaps for a start that is not wanted any more.</summary>
    public bool IsSyncing { get; private set; }

    /// <summary>
    /// Whether a reconcile has copied everything up to the position to this replica. Sequences have a gap
    /// between epochs, so only a reconciled replica can have the position of a new epoch. No replica is
    /// reconciled within an epoch.
    /// </summary>
    public bool IsReconciled { get; private set; }

    /// <summary>The session that asked for it.</summary>
    public int Session { get; private set; } = -1;

    /// <summary>The position after which the stream begins.</summary>
    public ulong Position => _start.Position.Value;

    private MetadataState State => _context.State;

    /// <summary>Records the writer's C, which may arrive before a start.</summary>
    /// <param name="committed">C.</param>
    public void OnCommitted(ulong committed) => _committed = Math.Max(_committed, committed);

    /// <summary>Notes regions that the replica misses.</summary>
    /// <returns>Whether they are regions of this volume.</returns>
    public bool TryAdd(in ClaimEntries entries)
    {
        foreach (MissingRun run in entries.Missing)
        {
            if (run.FirstRegion + run.Count > State.Missing.Regions)
            {
                return false;
            }

            _missing.Add(run);
        }

        return entries.List == ClaimList.Missing;
    }

    /// <summary>Notes versions that the replica takes over.</summary>
    /// <returns>Whether they are regions of this volume.</returns>
    public bool TryAdd(in Versions versions)
    {
        foreach (VersionRun run in versions.Runs)
        {
            if (run.FirstRegion + run.Count > State.Versions.Regions)
            {
                return false;
            }

            _stamps.Add(run);
        }

        return true;
    }

    /// <summary>Handles the start message.</summary>
    public void Begin(int session, in EpochStart start)
    {
        Session = session;
        _start = start;
        IsReconciled = start.Common == start.Position && State.History.Last.Epoch != start.Epoch.Value;
        Stage = StartStage.Draining;
    }

    /// <summary>Everything is drained: the image is synced first, so that old claims are durable.</summary>
    public void Sync()
    {
        Stage = StartStage.Syncing;
        IsSyncing = true;
        _context.Effects.SyncImage(ReplicaContext.Name(ReplicaIo.Start));
    }

    /// <summary>The image is synced: the record is appended, or waits for room in the ring.</summary>
    public void Record()
    {
        IsSyncing = false;
        if (Stage is not (StartStage.Syncing or StartStage.Waiting))
        {
            return; // The volume was promised to another writer meanwhile.
        }

        HistoryPoint old = OldClaim();
        MissingMap missing = NewlyMissing(old);
        RaiseClaims(missing);

        // A replica that fell behind too often has no room for another claim. It claims nothing for these
        // regions and becomes voided, so that no recovery proceeds without the data that it had.
        bool isForgetting = !_context.Log.HasRoomForClaims(missing.ClaimCount);
        missing = isForgetting ? NewlyMissing(default) : missing;
        const int Fixed = 512;
        long bytes = Fixed + MissingBlock.BytesOf(missing) + 24L * _stamps.Count;
        Stage = TryMarkReconciled() && _context.Log.BeginBatch((int)bytes) == AppendResult.Queued
            ? StartStage.Recording : StartStage.Waiting;
        if (Stage == StartStage.Waiting)
        {
            return;
        }

        _changes.OnStart(_start, missing);
        ulong epoch = _start.Epoch.Value, position = Position;
        ulong durable = IsReconciled ? position : Math.Min(old.Sequence, _start.Common.Value);
        _context.Log.AddToBatch(new EpochStartEntry(epoch, _start.First.Value, durable));
        _context.Log.AddToBatch(new EpochEntry(epoch, _start.First.Value) { Tag = Tag() });
        _context.Log.AddToBatch(new AppliedFloorEntry(new HistoryPoint(epoch, position)));
        _context.Log.AddToBatch(new DurableEntry(new HistoryPoint(epoch, durable)));
        if (IsReconciled && State.Missing.Count > 0)
        {
            _context.Log.AddToBatch(new MissingRemoveEntry(0, (uint)State.Missing.Regions));
        }

        bool isWhole = IsReconciled || missing.Count == 0 && State.Missing.Count == 0;
        bool isVoid = isForgetting || ForgetsWhatMayBeNeeded(missing, old);
        if (isWhole && State.Condition != ReplicaCondition.Sound || !isVoid && IsLossAccepted(old))
        {
            _context.Log.AddToBatch(new ConditionEntry(ReplicaCondition.Sound, 0));
        }

        if (isVoid && (State.Condition & ReplicaCondition.Voided) == ReplicaCondition.Sound)
        {
            _context.Log.AddToBatch(
                new ConditionEntry(State.Condition | ReplicaCondition.Voided, Math.Max(1, old.Epoch)));
        }

        if (State.Boot.IsCopy)
        {
            // What was in doubt has been reconciled, or is missing from now on.
            _context.Log.AddToBatch(State.Boot with { IsCopy = false });
        }

        AddMissing(missing);
        Stamp();
        _context.Log.EndBatch(ReplicaContext.Name(ReplicaIo.Start));
    }

    /// <summary>The record is durable.</summary>
    public void Finish()
    {
        _progress.Begin(_start.Epoch.Value, Position);
        _context.Effects.Send(Session, new EpochStarted(_start.Epoch, AnswerStatus.Ok));
        Clear();
    }

    /// <summary>Another writer was promised, or the session ended, before anything was recorded.</summary>
    public void Clear()
    {
        Stage = StartStage.None;
        Session = -1;
        _missing.Clear();
        _stamps.Clear();
    }

    // The checksums of missing regions may be stale or not synced, so these regions become hot, not cold.
    private bool TryMarkReconciled()
    {
        MissingMap missing = State.Missing;
        int first = IsReconciled && _context.Checksums.IsKept ? missing.NextMissing(0) : missing.Regions;
        for (; first < missing.Regions; first = missing.NextMissing(missing.EndOfRun(first)))
        {
            long start = (long)first * StoreFormat.RegionBytes;
            long end = Math.Min(State.SizeBytes, (long)missing.EndOfRun(first) * StoreFormat.RegionBytes);
            if (_intents.Mark(start, end - start, isForced: true).Step == IntentStep.Full)
            {
                return false;
            }
        }

        return true;
    }

    // A replica that joins its last epoch again has that one in its history already.
    private EpochTag Tag()
    {
        int at = State.History.IndexFrom(_start.Epoch.Value);
        bool followsAbsence = at > 0 && State.History.Points[at - 1].Epoch != _start.HistoryEpoch.Value;
        return EpochTag.Of(_start.Writer.Nonce, followsAbsence);
    }

    // The image's durable content: everything up to A of the previous history.
    private HistoryPoint OldClaim() => new(State.History.Last.Epoch, _progress.Applied);

    // The writer repeats this replica's claim if the volume goes on without what the outage took (rule 27).
    private bool IsLossAccepted(HistoryPoint old) =>
        State.Condition == ReplicaCondition.Voided && old.Epoch > 0 && old.Epoch < _start.Epoch.Value &&
        _missing.Exists(run => new HistoryPoint(run.OldEpoch.Value, run.OldSequence.Value) == old);

    // The old claim ends at the first gap. An operation beyond the gap may have been acknowledged because
    // this replica applied it. Until it is durable on W others, no recovery may treat the claim as complete.
    private bool ForgetsWhatMayBeNeeded(MissingMap missing, HistoryPoint old)
    {
        foreach (LiveOperation operation in _context.Live.Progress().OutOfOrder)
        {
            // Needed operations of former epochs are on W replicas once C reaches this epoch's start.
            ulong safeAt = old.Epoch == _start.Epoch.Value ? operation.Sequence : _start.First.Value - 1;
            (int first, int last) = StoreFormat.RegionsOf(operation.OffsetBytes, operation.LengthBytes);
            if (operation.Sequence > old.Sequence && _committed < safeAt &&
                Enumerable.Range(first, last - first + 1).Any(
                    region => missing.TryGetClaim(region, out HistoryPoint claim) && claim == old))
            {
                return true;
            }
        }

        return false;
    }

    // Regions that the writer has reconciled here ahead of the start hold everything up to it.
    private void RaiseClaims(MissingMap missing)
    {
        foreach (MissingRun run in _missing.Where(run => run.OldEpoch == _start.Epoch))
        {
            foreach (int region in Enumerable.Range((int)run.FirstRegion, (int)run.Count))
            {
                if (missing.Contains(region))
                {
                    _ = missing.TryAdd(region, 1, new HistoryPoint(_start.Epoch.Value, Position));
                }
            }
        }
    }

    // Update the live page first: a version that is too high costs a comparison, one too low loses a write.
    private void Stamp()
    {
        foreach (VersionRun run in _stamps)
        {
            for (long region = run.FirstRegion; region < run.FirstRegion + run.Count; region++)
            {
                _context.SetVersion((int)region, run.Version.Value);
            }

            _context.Log.AddToBatch(new RegionVersionRunEntry(
                (uint)run.FirstRegion, (uint)run.Count, run.Version.Value));
        }
    }

    // Scattered regions are written as a bitmap, so that they never need more than the ring's reserve.
    private void AddMissing(MissingMap missing)
    {
        var block = new MissingBlock(missing);
        for (int next = 0; block.TryFind(ref next); block.Written())
        {
            if (block.IsMap)
            {
                _context.Log.AddToBatch(new MissingMapEntry((uint)block.First, block.Claim, block.Words));
            }
            else
            {
                _context.Log.AddToBatch(
                    new MissingAddEntry((uint)block.First, (uint)block.Count, block.Claim));
            }
        }
    }

    // The regions that the primary lists, plus every region that needs its intents. Regions that are already
    // missing keep their older claim.
    private MissingMap NewlyMissing(HistoryPoint old)
    {
        var newly = new MissingMap(State.Missing.Regions);
        if (IsReconciled)
        {
            return newly;
        }

        var isMissing = new GrainMap(State.Missing.Regions);
        foreach (MissingRun run in _missing)
        {
            isMissing.Add((int)run.FirstRegion, (int)run.Count);
        }

        foreach ((int region, _, _) in _context.RequiredIntents())
        {
            isMissing.Add(region, 1);
        }

        for (int first = isMissing.NextIn(0); first < isMissing.Grains; first = isMissing.NextIn(first))
        {
            int end = isMissing.NextOut(first);
            while (first < end)
            {
                int known = State.Missing.NextMissing(first);
                int stop = Math.Min(end, known);
                if (stop > first)
                {
                    _ = newly.TryAdd(first, stop - first, old);
                }

                first = known < end ? State.Missing.EndOfRun(known) : end;
            }
        }

        return newly;
    }
}

/// <summary>The stages of an epoch's start.</summary>
internal enum StartStage : byte
{
    /// <summary>None is in flight.</summary>
    None,
    /// <summary>Waits for what was accepted before.</summary>
    Draining,
    /// <summary>The image is being synced.</summary>
    Syncing,
    /// <summary>The ring has no room for the record before a checkpoint is complete.</summary>
    Waiting,
    /// <summary>The record is being written.</summary>
    Recording,
}
