using Ublk.Replication.Store;
using Ublk.Uring.Native;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <content>Disk failures: missing regions and the condition are durable before they are reported.</content>
public sealed partial class ReplicaMachine
{
    private void FailUnless(bool isWell)
    {
        if (!isWell && !_context.IsFailed)
        {
            _context.IsFailed = true;
            ShowCondition();
            var entry = new ConditionEntry(State.Condition | ReplicaCondition.Failed, State.VoidedIn);
            if (_context.Log.Append(entry, ReplicaContext.Name(ReplicaIo.Condition)) != AppendResult.Queued)
            {
                ((IMetadataLogEffects)this).MetadataFailed(-Errno.ENOSPC);
            }
        }
    }

    // The live page records a failure at once. Otherwise, if the process were killed before the ring has it,
    // the replica would claim applied data that the disk may have lost.
    private void ShowCondition()
    {
        bool isFailing = _context.IsFailed || _context.Breaking.Count > 0;
        _context.Live.Condition =
            State.Condition | (isFailing ? ReplicaCondition.Failed : ReplicaCondition.Sound);
    }

    // The failure is durable, so it may now be reported.
    private void FinishFailing()
    {
        _flushes.Fail();
        _sessions.CloseAll(_effects, CloseReason.Failed, "the image could not be written or synced");
        _start.Clear();
        _writes.Session = -1;
    }

    // This session may have reported the replica as sound. End it, so that the writer reconnects and gets the
    // new state.
    private void FinishBreaking()
    {
        if (_sessions.Writer >= 0)
        {
            End(_sessions.Writer, CloseReason.Failed, "an operation could not be applied to the image");
        }
    }

    // An operation failed: its regions become missing, with D as their claim. Data read there may be only in
    // the cache yet marked clean, as after a failed sync. So the replica is marked as failed, which makes a
    // resync rewrite every block that it misses.
    private void Break(int slot)
    {
        (long offset, long length) = _writes.RangeOf(slot);
        int end = ReplicaContext.RegionOf(offset + length - 1) + 1;
        _context.Breaking.Add((ReplicaContext.RegionOf(offset), end - 1));
        ShowCondition();
        ulong epoch = State.History.Last.Epoch;
        var claim = new HistoryPoint(epoch, _flushes.Recorded);
        const int Fixed = 64;
        int runs = 0;
        for (int region = ReplicaContext.RegionOf(offset); region < end; region++)
        {
            runs += _context.StaysMissing(region) ? 0 : 1;
            _resync.Break(region);
        }

        if (_context.Log.BeginBatch(Fixed + 32 * runs, runs) != AppendResult.Queued)
        {
            FailUnless(isWell: false);
            return;
        }

        for (int region = ReplicaContext.RegionOf(offset); region < end; region++)
        {
            if (!_context.StaysMissing(region))
            {
                _context.Log.AddToBatch(new MissingAddEntry((uint)region, 1, claim));
            }
        }

        bool isVoided = (State.Condition & ReplicaCondition.Voided) != ReplicaCondition.Sound;
        _context.Log.AddToBatch(new ConditionEntry(
            State.Condition | ReplicaCondition.Voided | ReplicaCondition.Failed,
            isVoided ? State.VoidedIn : epoch));
        _context.Log.EndBatch(ReplicaContext.Name(ReplicaIo.Broken, (ulong)slot));
    }
}
