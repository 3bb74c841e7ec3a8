using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <content>
/// Opening the replica, starting epochs, and handling durable records that change what the replica holds.
/// </content>
public sealed partial class ReplicaMachine
{
    private void RecordOpening(OpenedReplica opened, BootEntry boot)
    {
        ReplicaCondition condition = State.Condition |
            (opened.MustBeVoided ? ReplicaCondition.Voided : ReplicaCondition.Sound) |
            (opened.HasFailed ? ReplicaCondition.Failed : ReplicaCondition.Sound);
        _openingCondition = condition;
        if (condition != State.Condition)
        {
            bool isNew = opened.MustBeVoided &&
                (State.Condition & ReplicaCondition.Voided) == ReplicaCondition.Sound;
            ulong voidedIn = isNew ? Math.Max(1, State.History.Last.Epoch) : State.VoidedIn;
            _ = _context.Log.Append(new ConditionEntry(condition, voidedIn), MetadataLog.NoToken);
        }

        AppendResult result = _context.Log.Append(boot, ReplicaContext.Name(ReplicaIo.Opening));
        if (result != AppendResult.Queued)
        {
            throw new ReplicaStoreException(
                ReplicaStoreError.Failed, "the metadata ring has no space to record the replica's opening");
        }

        _context.Log.Issue();
    }

    // Once the last missing region is whole, the replica is sound again, whatever it had lost.
    private void FinishRegion(int region)
    {
        _ = _context.Leaving.Remove(region);
        if (region == ReplicaHoles.Offered)
        {
            _context.LeavingHoles = RegionRuns.None;
        }

        bool isHealed = State.Missing.Count == 0 && State.Condition != ReplicaCondition.Sound &&
            _context.Breaking.Count == 0 && !_context.IsFailed;
        if (isHealed)
        {
            ulong token = ReplicaContext.Name(ReplicaIo.Healed, (ulong)region);
            _ = _context.Log.Append(new ConditionEntry(ReplicaCondition.Sound, 0), token);
        }
        else
        {
            AnswerWhole(region);
        }
    }

    private void AnswerWhole(int region)
    {
        if (region == ReplicaHoles.Offered)
        {
            _holes.OnRecorded();
        }
        else
        {
            _resync.OnRecorded(region);
        }
    }

    // A full ring is not a disk failure: the start waits for a checkpoint to free space.
    private void RecordStartWhenThereIsRoom()
    {
        if (_start.Stage != StartStage.Waiting || _context.Log.IsCheckpointing)
        {
            return;
        }

        _start.Record();
        if (_start.Stage == StartStage.Waiting && !_context.Log.IsCheckpointing)
        {
            End(_start.Session, CloseReason.Overloaded,
                "the replica's metadata ring has no space to record its missing regions");
        }
    }

    private void FinishStart()
    {
        int session = _start.Session;
        bool isJoin = !_start.IsReconciled;
        _start.Finish();
        _claims.IsMemoryIntact = true;
        _context.Live.Condition = State.Condition;
        _flushes.OnStarted();
        if (session == _sessions.Writer)
        {
            _writes.GoOn();
            _resync.Drop(); // Regions that failed earlier are now missing, and nothing is pushed yet.
            _flushes.Step();
            if (isJoin)
            {
                _claims.SendMissing(session, new Epoch(State.EpochStart.Epoch));
            }

            return;
        }

        // The writer reconnected meanwhile and was sent the old state, so it will request another start.
        _writes.Drop();
        _flushes.Drop();
        _writes.Session = _sessions.Writer;
        _writes.Next = _progress.Applied + 1;
    }
}
