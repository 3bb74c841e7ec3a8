using Ublk.Replication.Pacing;
using Ublk.Replication.Replica;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Drives a replica on the loop while its files are open, and carries out its machine's decisions. Ring
/// records are written with RWF_DSYNC and the image in place; syncs use fdatasync and are never retried. Used
/// on the loop's thread.
/// </summary>
internal sealed partial class ReplicaDriver : IReplicaEffects, IReplicaImageOwner, IDisposable
{
    private readonly ReplicaFiles _files;
    private readonly Loop _loop;
    private readonly VolumeMemory _memory;
    private readonly EventDispatcher _turn;
    private readonly IReplicaHome _home;
    private readonly Dictionary<int, IReplicaSession> _sessions = [];
    private readonly PayloadHolder _payloads;
    private readonly MemoryMapping _scratch;
    private readonly ReplicaImage _image;
    private ReplicaImage? _checksums;
    private BlockFile<RecordEnding> _metadata;
    private int _metadataInFlight;
    private int _elsewhere;
    private int _hostReads;
    private int _lastSession;
    private long _lengthSeenAt;
    private bool _isHalted;
    private bool _isDisposed;

    /// <summary>Opens a replica; its machine answers once it has recorded that.</summary>
    /// <param name="files">Its files; owned from now on, but not when this throws.</param>
    /// <param name="loop">The loop; the caller is its thread.</param>
    /// <exception cref="LoopFullException">The loop is at capacity.</exception>
    public ReplicaDriver(
        ReplicaFiles files, ReplicaOptions options, Loop loop, VolumeMemory memory, EventDispatcher turn,
        IReplicaHome home)
    {
        _files = files;
        _loop = loop;
        _memory = memory;
        _turn = turn;
        _home = home;
        _disk = home.Contention;
        _copies = new CopyQueue<ImageOperation>(_disk, operation => Start(operation));
        _copyTimer = new LoopTimer(StartDueCopies);
        _payloads = new PayloadHolder(memory);
        _metadata = OpenMetadata();
        _scratch = MemoryMapping.Allocate(ReplicaMachine.ScratchBytes(options));
        try
        {
            _image = new ReplicaImage(files.Image, options.BlockBytes, loop, this) { Disk = _disk };
            OpenChecksums();
            Machine = new ReplicaMachine(
                options, files.Opened, files.Live.Page, files.Boot,
                _scratch.Slice(0, (int)_scratch.LengthBytes), files.Cache, this, loop.NowNs);
        }
        catch
        {
            _checksums?.Dispose();
            _scratch.Dispose();
            _image?.Dispose();
            _metadata.Dispose();
            throw;
        }
    }

    /// <summary>The machine.</summary>
    public ReplicaMachine Machine { get; }

    /// <summary>Its files.</summary>
    public ReplicaFiles Files => _files;

    /// <summary>Whether it is closing; its machine gets no more messages.</summary>
    public bool IsStopped { get; private set; }

    /// <summary>Registers a new session.</summary>
    /// <returns>Number of the session, never used before.</returns>
    public int Open(IReplicaSession session)
    {
        _sessions.Add(++_lastSession, session);
        _files.Watch.IsInUse = true;
        _files.Live.Allocate();
        return _lastSession;
    }

    /// <summary>A session has ended, and not by the replica.</summary>
    public void OnSessionEnded(int session)
    {
        if (_sessions.Remove(session) && !IsStopped)
        {
            Machine.OnSessionEnded(session, _loop.NowNs);
        }
    }

    /// <summary>Delivers a message; the replica takes ownership of the payload.</summary>
    /// <param name="payload">Its payload; empty without.</param>
    public void OnMessage(int session, scoped in MessageHead head, in IoBuffer payload)
    {
        _payloads.Hold(payload);
        if (_files.Live.Problem is null) // Otherwise the replica is closed at its next tick.
        {
            Pace(head);
            Machine.OnMessage(session, head, payload, _loop.NowNs);
        }
    }

    /// <summary>Reads for the host without a message; the caller has checked that it may.</summary>
    /// <param name="buffer">The destination; may be a registered-only buffer.</param>
    public void ReadForHost(ulong read, long offsetBytes, in IoBuffer buffer)
    {
        _hostReads++;
        _disk.OnHostRequest(_loop.RoundNs);
        _image.Start(
            new ImageOperation(ImageAction.HostRead, read, offsetBytes, buffer.LengthBytes, buffer));
    }

    /// <inheritdoc cref="ReplicaImage.CanPunch"/>
    public bool CanPunch => _image.CanPunch;

    /// <summary>Operations of the stream that were begun in the image, since it was opened.</summary>
    public long OperationCount { get; private set; }

    /// <summary>Whether host reads are in flight.</summary>
    public bool IsReadByHost => _hostReads > 0;

    /// <summary>Whether it holds buffers of a pool for running or queued writes.</summary>
    public bool Holds(PayloadPool pool) => _payloads.Holds(pool);

    /// <summary>Forgets a pool of which it holds nothing.</summary>
    public void Forget(PayloadPool pool) => _payloads.Forget(pool);

    /// <summary>
    /// Runs file operations that may block on another thread. The files stay open until they finish.
    /// </summary>
    /// <param name="work">The work; must not throw.</param>
    /// <param name="onEnd">Called on the loop's thread afterwards, even if the replica has stopped.</param>
    /// <param name="isOfMany">
    /// Whether all replicas do it at once, so that it waits its turn on the disk.
    /// </param>
    /// <typeparam name="T">The result of the work.</typeparam>
    public void WorkElsewhere<T>(Func<T> work, Action<T> onEnd, bool isOfMany = false)
    {
        _elsewhere++;
        Background.Start(
            "file operation of a replica",
            isOfMany ? OpeningQueue.RunAsync(_files.Path, Run) : Task.Run(Run));

        void Run()
        {
            T result = work();
            _ = _loop.Post(() =>
            {
                _turn.Begin();
                _elsewhere--;
                onEnd(result);
                TellIfQuiet();
                _turn.End();
            });
        }
    }

    /// <summary>Ends all sessions, and stops once the machine has closed in order.</summary>
    /// <param name="text">The human-readable reason.</param>
    public void Close(string text)
    {
        EndSessions(CloseReason.Shutdown, text);
        HurryCopies();
        Machine.Close(_loop.NowNs);
        TellIfQuiet();
    }

    /// <summary>
    /// Stops the replica and ends all its sessions. No new I/O starts, and its home is notified once the I/O
    /// in flight completes.
    /// </summary>
    /// <param name="hasFailed">Whether its disk failed, which invalidates its live page.</param>
    /// <param name="text">The human-readable reason.</param>
    public void Stop(bool hasFailed, string text)
    {
        if (_isHalted)
        {
            return;
        }

        _isHalted = true;
        _isBackground = false;
        _copies.Close();
        _copyTimer.Cancel();
        EndSessions(hasFailed ? CloseReason.Failed : CloseReason.Shutdown, text);
        if (hasFailed)
        {
            _files.DistrustLive();
        }

        while (_image.TryTakeWaiting(out ImageOperation waiting))
        {
            if (waiting.Action == ImageAction.HostRead)
            {
                EndHostRead(waiting.AsHostRead, -Errno.EIO);
            }
        }

        Machine.Checksums.HostReads.FailWaiting();
        while (_checksums?.TryTakeWaiting(out _) == true)
        {
            // Dropped: the stopped machine needs no completions.
        }

        TellIfQuiet();
    }

    /// <summary>Leaves the loop, after <see cref="ReplicaFiles.KeepOpen"/>. It must be quiet.</summary>
    public void Dispose()
    {
        if (_isDisposed)
        {
            return;
        }

        _isDisposed = true;
        _payloads.ReturnAll();
        _cuts.ForEach(cut => cut.Dispose());
        _image.Dispose();
        _checksums?.Dispose();
        _metadata.Dispose();
        _scratch.Dispose();
    }

    void IReplicaImageOwner.OnImageOperationEnded(in ImageOperation operation, int result)
    {
        _turn.Begin();
        if (operation.IsBackground)
        {
            _copies.OnEnded();
            StartDueCopies();
        }

        bool isUnaligned = operation.Action == ImageAction.HostRead && result == -Errno.EINVAL;
        NoteError(isUnaligned ? 0 : result);
        if (operation.Action == ImageAction.HostRead)
        {
            Machine.OnHostRead(operation.AsHostRead, _isHalted ? -Errno.EIO : result, _loop.RoundNs);
        }
        else if (!_isHalted)
        {
            Machine.OnImageEnded(operation.Name, result, _loop.NowNs);
        }

        TellIfQuiet();
        _turn.End();
    }

    void IReplicaEffects.WriteMetadata(long offsetBytes, in IoBuffer record)
    {
        _metadataInFlight++;
        _recordBeganAt = _loop.RoundNs;
        _home.Meter.InFlightCount++;
        IoBuffer bytes = _files.Unwritten.Padded(offsetBytes, record);
        _metadata.Write(bytes, offsetBytes, dataSync: true, new RecordEnding(this));
    }

    void IReplicaEffects.WriteImage(ulong io, long offsetBytes, in IoBuffer bytes) =>
        StartOrHold(new ImageOperation(ImageAction.Write, io, offsetBytes, bytes.LengthBytes, bytes));

    void IReplicaEffects.ZeroImage(ulong io, long offsetBytes, long lengthBytes, bool keepsSpace) =>
        StartOrHold(new ImageOperation(
            keepsSpace ? ImageAction.Zero : ImageAction.Punch, io, offsetBytes, lengthBytes, default));

    void IReplicaEffects.ReadImage(ulong io, long offsetBytes, in IoBuffer buffer) => StartOrHold(
        new ImageOperation(ImageAction.Read, io, offsetBytes, buffer.LengthBytes, buffer));

    void IReplicaEffects.FindHoles(ulong search, RegionRuns regions) => WorkElsewhere(
        () => HoleSearch.Run(_files, regions),
        holes =>
        {
            if (!_isHalted)
            {
                Machine.OnHolesFound(search, holes, _loop.NowNs);
            }
        });

    void IReplicaEffects.SyncImage(ulong io) =>
        _image.Start(new ImageOperation(ImageAction.Sync, io, 0, 0, default));

    bool IReplicaEffects.TryRent(int lengthBytes, out IoBuffer buffer)
    {
        bool isRented = _memory.TryRentRead(lengthBytes, out buffer);
        if (isRented)
        {
            _payloads.Hold(buffer);
        }

        return isRented;
    }

    void IReplicaEffects.Return(in IoBuffer buffer) => _payloads.Return(buffer);

    void IReplicaEffects.ReleasePayload(in IoBuffer payload) => _payloads.Return(payload);

    void IReplicaEffects.Send<T>(int session, in T message)
    {
        if (_sessions.TryGetValue(session, out IReplicaSession? peer))
        {
            peer.Answer(message);
        }
    }

    void IReplicaEffects.Send<T>(int session, in T message, in IoBuffer payload)
    {
        if (_sessions.TryGetValue(session, out IReplicaSession? peer))
        {
            _payloads.Pass(payload);
            peer.Answer(message, payload);
        }
        else
        {
            _payloads.Return(payload);
        }
    }

    void IReplicaEffects.Close(int session, CloseReason reason, string text)
    {
        if (_sessions.Remove(session, out IReplicaSession? peer))
        {
            peer.End(reason, reason == CloseReason.Failed ? WithCause(text) : text);
        }
    }

    // A write would make a shortened image longer again, and reads would then return zeros instead of
    // failing. Such a write never ends: the replica is closed at its next tick.
    private void Change(in ImageOperation operation)
    {
        if (_loop.RoundNs == _lengthSeenAt || _files.Watch.HasLength())
        {
            _lengthSeenAt = _loop.RoundNs;
            OperationCount += ReplicaContext.KindOf(operation.Name) == ReplicaIo.Operation ? 1 : 0;
            _image.Start(operation);
        }
    }

    private void OnRecordWritten(int result)
    {
        _turn.Begin();
        NoteError(result);
        _metadataInFlight--;
        _home.Meter.OnEnded(result);
        if (!_isHalted)
        {
            Machine.OnMetadataWritten(result, _loop.NowNs);
        }

        TellIfQuiet();
        _turn.End();
    }

    private BlockFile<RecordEnding> OpenMetadata() =>
        new(_files.Metadata, _loop, maxOperations: 1, isInTable: false);

    private void EndSessions(CloseReason reason, string text)
    {
        IsStopped = true;
        foreach (IReplicaSession session in _sessions.Values)
        {
            session.End(reason, text);
        }

        _sessions.Clear();
        _cuts.ForEach(cut => cut.Fail($"the replica was closed: {text}"));
    }

    private void TellIfQuiet()
    {
        if (!_isHalted && Machine.IsClosed)
        {
            Stop(IsLost, "it has closed in order");
        }
        else if (_isHalted && IsQuiet && !_isDisposed)
        {
            _home.OnReplicaQuiet(this);
        }
    }

    private readonly struct RecordEnding(ReplicaDriver driver) : IFileCompletion
    {
        public void OnFileCompleted(int result) => driver.OnRecordWritten(result);
    }
}
