using Ublk.Replication.Changes;
using Ublk.Replication.Store;

namespace Ublk.Replication.Replica;

/// <content>
/// Closing in order: the ring gets what only the live page knows, so that a reboot takes nothing from the
/// replica (docs/internals/replication.md, rule 30).
/// </content>
public sealed partial class ReplicaMachine
{
    private CloseStage _closeStage;
    private ulong _closingSync;
    private int _nextRegionToRecord;

    private enum CloseStage : byte
    {
        Open,
        Draining,
        Syncing,
        RecordingVersions,
        RecordingClose,
        Closed,
    }

    /// <summary>Whether <see cref="Close"/> has recorded the claim as exact, or has given that up.</summary>
    public bool IsClosed => _closeStage == CloseStage.Closed ||
        _closeStage != CloseStage.Open && (_isDead || _context.IsFailed);

    /// <summary>What the next opening should get back; null unless it has closed exactly.</summary>
    internal SavedChanges? ChangesToSave
    {
        get
        {
            bool isExact = _closeStage == CloseStage.Closed && !_isDead && !_context.IsFailed &&
                (State.Intents.Count == 0 || State.Boot.IsClosed);
            return isExact && State.Intents.Count + _context.Changes.TableCount > 0
                ? new(
                    _context.Changes, _context.Log.LastRecord, _context.Log.LastCrc, _context.Live.Clearable)
                : null;
        }
    }

    /// <summary>
    /// Begins to close. The caller has ended all sessions, and delivers no further message. It goes on
    /// delivering completions until <see cref="IsClosed"/>; ticks are not needed.
    /// </summary>
    public void Close(long now)
    {
        _context.Now = now;
        _closeStage = CloseStage.Draining;
        _sessions.ForEach(peer => Forget(peer.Session));
        _image.DropAll("the replica was closed");
        Settle();
    }

    // Every opening, by any release, adds a record to the ring before the image changes.
    private void RestoreChanges(OpenedReplica opened)
    {
        if (opened is { Changes: { } saved, IsCopy: false } &&
            (saved.Position, saved.Checksum) == (opened.Position.LastRecord, opened.Position.LastCrc))
        {
            _context.Changes = saved.Record;
            _context.Live.Clearable = Math.Max(_context.Live.Clearable, saved.Clearable);
        }
    }

    private void StepClose()
    {
        if (_closeStage == CloseStage.Draining && _writes.LacksRoom)
        {
            _writes.Drop();
        }

        if (_closeStage == CloseStage.Draining && IsIdle && IsDrained)
        {
            SyncBeforeClose();
        }

        if (_closeStage == CloseStage.Syncing && _context.IsFailed)
        {
            _closeStage = CloseStage.Closed;
        }

        if (_closeStage == CloseStage.Syncing && _flushes.Ended >= _closingSync && Checksums.IsIdle &&
            !Checksums.Sync.HasWork)
        {
            Checksums.TryTrim();
            _closeStage = State.Intents.Count == 0 ? CloseStage.Closed : CloseStage.RecordingVersions;
        }

        if (_closeStage == CloseStage.RecordingVersions)
        {
            RecordClose();
        }
    }

    // Without intents, a reboot voids nothing. A replica that has failed cannot vouch for its image.
    private void SyncBeforeClose()
    {
        if (_context.IsFailed || State.Condition.HasFlag(ReplicaCondition.Failed))
        {
            _closeStage = CloseStage.Closed;
            return;
        }

        _closeStage = CloseStage.Syncing;
        Checksums.Sync.Want();
        if (State.Intents.Count > 0)
        {
            _closingSync = _flushes.Begun + 1;
            _flushes.WantAnyway();
        }
    }

    // D is A now. The ring has no entry for operations above it, which an earlier process may have left.
    private void RecordClose()
    {
        BootEntry closed =
            State.Boot with { IsClosed = true, HasStaleChecksums = Checksums.Doubts.Stale.Count > 0 };
        if (_context.Live.Progress().OutOfOrder.Count > 0)
        {
            _closeStage = CloseStage.Closed;
        }
        else if (TryRecordVersions() &&
            _context.Log.Append(closed, ReplicaContext.Name(ReplicaIo.Closing)) == AppendResult.Queued)
        {
            _closeStage = CloseStage.RecordingClose;
        }
        else if (_context.Log.IsIdle && !_context.Log.IsCheckpointing)
        {
            _closeStage = CloseStage.Closed; // Nothing will make room in the ring.
        }
    }

    // Returns false if the ring has no room now; the next call goes on where this one has stopped.
    private bool TryRecordVersions()
    {
        Span<ulong> versions = stackalloc ulong[RegionVersionsEntry.MaxRegions];
        while (_nextRegionToRecord < State.Versions.Regions)
        {
            int first = _nextRegionToRecord, count = 0;
            for (int region = first; count < versions.Length && DiffersFromRing(region); region++)
            {
                versions[count++] = _context.Live.Version(region);
            }

            var entry = new RegionVersionsEntry((uint)first, versions[..count]);
            if (count > 0 && _context.Log.Append(entry, MetadataLog.NoToken) != AppendResult.Queued)
            {
                return false;
            }

            _nextRegionToRecord += Math.Max(count, 1);
        }

        return true;
    }

    private bool DiffersFromRing(int region) =>
        region < State.Versions.Regions && _context.Live.Version(region) != State.Versions[region];
}
