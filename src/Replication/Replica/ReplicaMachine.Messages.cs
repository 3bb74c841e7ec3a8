using Ublk.Replication.Changes;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <content>Checks which session may send which message, and dispatches it.</content>
public sealed partial class ReplicaMachine
{
    /// <summary>Handles a received message.</summary>
    /// <param name="session">The session; its first message opens it.</param>
    /// <param name="payload">Its payload, if any; owned by the machine until it releases it.</param>
    public void OnMessage(int session, scoped in MessageHead head, in IoBuffer payload, long now)
    {
        _context.Now = now;
        string? refusal = null;
        bool isTaken = false;
        if (_isDead)
        {
            _effects.Close(session, CloseReason.Failed, "metadata write failed");
        }
        else if (head.Kind == MessageKind.OpenSession)
        {
            refusal = Open(session, head.Read<OpenSession>());
        }
        else if (!_sessions.TryFind(session, out PeerSession peer) || !_isReady)
        {
            refusal = "a message arrived before OpenSession was sent and answered";
        }
        else if (IsRead(head.Kind) && _reads.IsFull)
        {
            End(session, CloseReason.Overloaded, "too many read requests are waiting on the replica");
        }
        else if (peer.Opened.Role == SessionRole.Puller || IsQuestion(head.Kind))
        {
            refusal = OnQuestion(session, head, payload);
        }
        else if (head.Kind == MessageKind.Promise)
        {
            OnPromise(peer, head.Read<Promise>());
        }
        else if (session != _sessions.Writer)
        {
            End(session, CloseReason.WrongEpoch, "the volume is promised to another writer or session");
        }
        else
        {
            isTaken = head.Kind is MessageKind.Write or MessageKind.CopyChunk;
            refusal = OnWriterMessage(session, head, payload);
        }

        if (!isTaken && head.PayloadBytes > 0)
        {
            _effects.ReleasePayload(payload);
        }

        if (refusal is not null)
        {
            End(session, CloseReason.ProtocolError, refusal);
        }

        Settle();
    }

    private static bool IsQuestion(MessageKind kind) => kind is
        MessageKind.VersionsRequest or MessageKind.DigestsRequest or MessageKind.CopyRequest;

    private static bool IsRead(MessageKind kind) => kind is
        MessageKind.Read or MessageKind.DigestsRequest or MessageKind.CopyRequest;

    private string? Open(int session, in OpenSession open)
    {
        if (_sessions.TryFind(session, out _))
        {
            return "the session is already open";
        }

        ReplicaIdentity identity = _context.Superblock.Identity;
        bool isThis = open.Volume == _context.Options.Volume && open.Replica == identity.Replica &&
            open.Incarnation == identity.Incarnation;
        bool isGeometry = open.BlockBytes == _context.Options.BlockBytes &&
            open.RegionBytes == StoreFormat.RegionBytes && open.GrainBytes == StoreFormat.GrainBytes;
        if (!isThis || !isGeometry || _sessions.Count == _context.Options.MaxSessions)
        {
            CloseReason reason;
            if (!isThis)
            {
                reason = CloseReason.UnknownReplica;
            }
            else if (!isGeometry)
            {
                reason = CloseReason.WrongGeometry;
            }
            else
            {
                reason = CloseReason.Overloaded;
            }

            _effects.Close(session, reason, $"this is replica {identity.Replica} {identity.Incarnation}");
            return null;
        }

        var peer = new PeerSession(session, open);
        _sessions.Add(peer);
        if (_isReady)
        {
            OnMayOpen(peer);
        }

        return null;
    }

    // The promised writer continues in a new session; operations from its old session are kept.
    private void OnMayOpen(PeerSession peer)
    {
        OpenSession open = peer.Opened;
        if (open.Role == SessionRole.Writer && _promises.IsFor(open.Epoch, open.Writer))
        {
            if (!_context.LeavingHoles.IsEmpty || _copies.AreLate)
            {
                // The writer would copy into regions that are whole by then, and have no intents; or it would
                // copy from blocks that are about to change.
                End(peer.Session, CloseReason.Overloaded, "the replica's regions are changing");
                return;
            }

            BecomeWriter(peer.Session);
            _writes.Next = _progress.Applied + 1;
            _writes.Session = peer.Session;
        }

        _claims.SendState(peer.Session, open.Epoch, _promises.Current);
        if (peer.Session == _sessions.Writer && IsStarted && State.Missing.Count > 0)
        {
            _claims.SendMissing(peer.Session, open.Epoch);
        }
    }

    private void BecomeWriter(int session)
    {
        int former = _sessions.Writer;
        if (former >= 0 && former != session)
        {
            End(former, CloseReason.Superseded, "another session of a writer took over");
        }

        _sessions.Writer = session;
    }

    private void OnPromise(in PeerSession peer, in Promise wanted)
    {
        if (wanted.Epoch != peer.Opened.Epoch || wanted.Writer != peer.Opened.Writer)
        {
            End(peer.Session, CloseReason.ProtocolError, "the promise request names another writer or epoch");
        }
        else if (_start.Stage == StartStage.Recording || _context.IsFailed)
        {
            _promises.Refuse(peer.Session, wanted.Epoch, ClaimAnswer.Failed); // Ask again later.
        }
        else if (_promises.TryPromise(peer.Session, wanted))
        {
            _start.Clear();
            _flushes.Drop();
            _resync.Drop();
            _writes.Drop();
            BecomeWriter(peer.Session);
        }
    }

    private string? OnQuestion(int session, scoped in MessageHead head, in IoBuffer payload)
    {
        switch (head.Kind)
        {
            case MessageKind.VersionsRequest:
                _claims.SendVersions(session, head.Read<VersionsRequest>());
                return null;
            case MessageKind.DigestsRequest:
                return OnDigests(session, head.Read<DigestsRequest>());
            case MessageKind.CopyRequest:
                CopyRequest request = head.Read<CopyRequest>();
                bool isRepair = IsInStream(session) &&
                    _resync.IsTracked(ReplicaContext.RegionOf(request.OffsetBytes));
                _reads.Add(session, request, payload, isRepair);
                return null;
            default:
                return $"a read-only session sent {head.Kind}";
        }
    }

    // The primary compares what is missing here in order to repair it.
    private string? OnDigests(int session, in DigestsRequest request)
    {
        ulong position = request.Position.Value;
        if (position != 0 && (!IsInStream(session) || position != _writes.Next - 1))
        {
            return $"digests were requested at {position}, which is not the stream's position";
        }

        int region = ReplicaContext.RegionOf(request.OffsetBytes);
        bool isRepair = position != 0 && State.Missing.Contains(region);
        if (isRepair)
        {
            _changes.OnCopy(region);
            _resync.Track(region, position);
        }

        _reads.Add(session, request, isRepair);
        return null;
    }

    private string? OnWriterMessage(int session, scoped in MessageHead head, in IoBuffer payload)
    {
        switch (head.Kind)
        {
            case MessageKind.Write:
                return OnWrite(session, head.Read<Write>(), payload);
            case MessageKind.Flush:
                return OnFlush(session, head.Read<Flush>());
            case MessageKind.Sync:
                return OnSync(session, head.Read<Sync>());
            case MessageKind.Heartbeat:
                return OnHeartbeat(session, head.Read<Heartbeat>());
            case MessageKind.Release:
                return OnRelease(head.Read<Release>());
            case MessageKind.Read:
                _reads.Add(session, head.Read<Read>());
                return null;
            case MessageKind.CopyChunk:
                return OnCopy(session, head.Read<CopyChunk>(), payload);
            case MessageKind.RegionDone:
                return OnDone(session, head.Read<RegionDone>());
            case MessageKind.HolesRequest:
                return _holes.Accept(session, head.Read<HolesRequest>());
            case MessageKind.ChangesRequest:
                _effects.Send(
                    session, _changes.Answer(head.Read<ChangesRequest>(), IsStarted ? _writes.Next - 1 : 0));
                return null;
            case MessageKind.ChangedBlocks:
                _resync.OnChanged(head.Read<ChangedBlocks>());
                return null;
            case MessageKind.Agreed:
                return OnAgreed(head.Read<Agreed>());
            case MessageKind.ClaimEntries:
                return _start.Stage == StartStage.None && _start.TryAdd(head.Read<ClaimEntries>())
                    ? null : "the list of missing regions is invalid or unexpected";
            case MessageKind.Versions:
                return _start.Stage == StartStage.None && _start.TryAdd(head.Read<Versions>())
                    ? null : "the region versions are invalid or unexpected";
            case MessageKind.EpochStart:
                return OnStart(session, head.Read<EpochStart>());
            case MessageKind.Configure:
                return OnConfigure(session, head.Read<Configure>());
            default:
                return $"{head.Kind} is not a valid message to a replica";
        }
    }

    private bool IsInStream(int session) => session == _sessions.Writer && IsStarted;

    private bool TakesOperationsOf(Epoch epoch) =>
        epoch.Value == _promises.Current.Epoch && (IsStarted || _writes.Holds);

    private string? OnWrite(int session, in Write write, in IoBuffer payload)
    {
        bool isTooOld = !TakesOperationsOf(write.Epoch);
        bool isOccupied = _writes.IsOccupied(write.Sequence.Value);
        if ((isTooOld || isOccupied) && write.Operation == Mutation.Write)
        {
            _effects.ReleasePayload(payload);
        }

        if (isTooOld)
        {
            return "an operation of an epoch that has not started here";
        }

        if (isOccupied)
        {
            End(session, CloseReason.Overloaded, "an earlier operation still occupies the slot");
            return null;
        }

        _promises.OnCommitted(write.Committed);
        _writes.Session = session;
        _lastWriteAt = _context.Now;
        return _writes.Accept(write, payload);
    }

    private string? OnHeartbeat(int session, in Heartbeat heartbeat)
    {
        if (heartbeat.Epoch.Value != _promises.Current.Epoch)
        {
            return "a heartbeat of another epoch";
        }

        if (IsStarted)
        {
            _promises.OnCommitted(heartbeat.Committed);
        }

        _start.OnCommitted(heartbeat.Committed.Value);
        _promises.OnHeartbeat(session, heartbeat, IsStarted, _progress.Applied);
        Checksums.TellDamage(session, heartbeat.Epoch);
        return null;
    }

    private string? OnAgreed(in Agreed agreed)
    {
        if (agreed.Epoch.Value != _promises.Current.Epoch || agreed.Region >= State.Versions.Regions)
        {
            return "an agreement is of another epoch, or outside the volume";
        }

        Checksums.Agree((int)agreed.Region, new BlockSet(agreed.Lower, agreed.Upper));
        return null;
    }

    private string? OnRelease(in Release release)
    {
        if (release.Epoch.Value == _promises.Current.Epoch)
        {
            _promises.OnReleased();
        }

        return null;
    }

    private string? OnCopy(int session, in CopyChunk chunk, in IoBuffer payload)
    {
        if (chunk.Epoch.Value == _promises.Current.Epoch && _start.Stage == StartStage.None)
        {
            // A replica that has started the epoch as reconciled has had no missing region to resync.
            return IsStarted && !_start.IsReconciled ? _resync.Accept(session, chunk, payload)
                : _copies.Accept(session, chunk, payload);
        }

        if (chunk.PayloadBytes > 0)
        {
            _effects.ReleasePayload(payload);
        }

        return "a piece of another epoch";
    }

    private string? OnDone(int session, in RegionDone done)
    {
        if (!IsStarted || done.Region >= State.Missing.Regions)
        {
            return $"region {done.Region} is outside the volume, or the epoch has not started here";
        }

        if (State.Missing.Contains((int)done.Region))
        {
            _resync.OnDone(session, done);
        }
        else
        {
            // It became whole through a record that an earlier session had already queued.
            _effects.Send(session, new Copied(done.Epoch, done.Id, AnswerStatus.Ok));
        }

        return null;
    }

    private string? OnStart(int session, in EpochStart start)
    {
        if (!_promises.IsFor(start.Epoch, start.Writer) || _start.Stage != StartStage.None)
        {
            return "the epoch to start was not promised, or a start is already in progress";
        }

        if (_context.IsFailed)
        {
            _effects.Send(session, new EpochStarted(start.Epoch, AnswerStatus.Failed));
            return null;
        }

        _writes.Drop();
        _flushes.Drop();
        _resync.Drop();
        _start.Begin(session, start);
        _writes.Session = session;
        _writes.Hold(start.Position.Value);
        _flushes.IsHeld = true;
        return null;
    }

    private void End(int session, CloseReason reason, string text)
    {
        Forget(session);
        _effects.Close(session, reason, text);
    }

    private void Forget(int session)
    {
        _sessions.Remove(session);
        _promises.OnSessionEnded(session);
        _reads.Drop(session);
        if (_writes.Session == session)
        {
            _writes.Session = -1;
            _resync.Drop();
        }

        if (_start.Session == session &&
            _start.Stage is StartStage.None or StartStage.Draining or StartStage.Waiting)
        {
            _start.Clear();
            _flushes.Drop();
            _writes.Drop();
        }
    }
}
