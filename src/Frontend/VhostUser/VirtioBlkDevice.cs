using System.Runtime.InteropServices;
using System.Text;
using Ublk.Frontend.Targets;
using Ublk.Uring;
using Ublk.Uring.Abi;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.VhostUser;

/// <summary>
/// Takes the requests of a guest from its queues in turn, and answers them together at the end of a round.
/// A slot is free only then, so no guest can keep the loop to itself. Used on the loop's thread.
/// </summary>
internal sealed class VirtioBlkDevice : IDisposable
{
    /// <summary>Requests in flight over all queues. Further ones wait in their rings.</summary>
    public const int MaxRequests = 128;

    // Further requests wait in their rings, so that a pause has little to wait for.
    private const long MaxTakenBytes = 128 << 20;

    // A queue's poll, and the one that it has just replaced.
    private const int MaxPolls = 2 * VirtioBlkConfig.MaxQueues;

    private readonly Loop _loop;
    private readonly VhostUserExport _export;
    private readonly LoopTimer _endOfRound;
    private readonly Dictionary<uint, Virtqueue> _byIndex = [];
    private readonly Dictionary<Virtqueue, KickPoll> _polls = [];
    private readonly List<Virtqueue> _queues = [];
    private readonly Stack<VirtioBlkRequest> _free = new(MaxRequests);
    private readonly List<VirtioBlkRequest> _taken = new(MaxRequests);
    private readonly Queue<VirtioBlkRequest> _ready = new(MaxRequests);
    private TaskCompletionSource? _idle;
    private int _turn;
    private int _pollsInFlight;
    private long _takenBytes;
    private bool _hasWarned;

    // Nothing new is taken until a pause is paid for, or a guest could escape its limits by resets.
    private bool _owesForPause;

    public VirtioBlkDevice(Loop loop, VhostUserExport export)
    {
        loop.Reserve(MaxPolls);
        (_loop, _export, _endOfRound) = (loop, export, new LoopTimer(Step));
        Serial = Encoding.UTF8.GetBytes(export.Serial.PadRight(VirtioBlkRequest.IdBytes, '\0'));
        for (int slot = 0; slot < MaxRequests; slot++)
        {
            _free.Push(new VirtioBlkRequest(this, slot));
        }
    }

    public IBlockTarget Target => _export.Target;

    public BlockLimits Limits => Target.Limits;

    public PayloadPool Pool => _export.Pool;

    public bool ReadsDirectly => _export.MayReadDirectly && Limits.ReadsIntoRegistered;

    public byte[] Serial { get; }

    public GuestMemory Memory { get; } = new();

    public ScatterLists Lists { get; } = new(MaxRequests, DescriptorChain.MaxSegments);

    /// <summary>Room for the parts of one request, during one call.</summary>
    public IoBuffer[] Parts { get; } = new IoBuffer[DescriptorChain.MaxSegments];

    public VirtioFeatures Features { get; set; }

    /// <summary>Whether every request fails, because the guest may remember older data.</summary>
    public bool IsOutdated { get; set; }

    /// <summary>Whether new and failed requests are left to the next daemon.</summary>
    public bool IsLeaving { get; set; }

    /// <summary>Whether its front-end has gone, so that it must not touch the guest's memory.</summary>
    public bool IsAbandoned { get; private set; }

    /// <summary>Whether it takes no request, because those of an earlier front-end have not ended.</summary>
    public bool HasPredecessor
    {
        get;
        set
        {
            field = value;
            ScheduleStep();
        }
    }

    public bool HasStartedQueue => _polls.Count > 0;

    private LimitedTarget? Limiter => Target as LimitedTarget;

    /// <summary>Whether the guest has accepted a feature.</summary>
    public bool Has(VirtioFeatures feature) => (Features & feature) == feature;

    public Virtqueue Queue(uint index)
    {
        if (!_byIndex.TryGetValue(index, out Virtqueue? queue))
        {
            _queues.Add(queue = _byIndex[index] = index < VirtioBlkConfig.MaxQueues
                ? new Virtqueue((int)index, Memory)
                : throw new VhostUserException($"it has more than {VirtioBlkConfig.MaxQueues} queues"));
        }

        return queue;
    }

    /// <summary>Serves a queue from now on, and owns the eventfd by which its guest kicks.</summary>
    public void Start(Virtqueue queue, FileHandle kick, InflightRegion? region)
    {
        _polls.GetValueOrDefault(queue)?.Cancel();
        _polls[queue] = new KickPoll(this, kick);
        try
        {
            queue.Start(region, hasEventIndex: Has(VirtioFeatures.EventIdx));
        }
        catch (VhostUserException broken)
        {
            // The guest chooses the size and the addresses, and QEMU would bring them to each new connection.
            Break(queue, broken.Message);
        }
    }

    /// <summary>No request may be in flight.</summary>
    public void Stop(Virtqueue queue)
    {
        _ = _polls.Remove(queue, out KickPoll? poll);
        poll?.Cancel();
        queue.Stop();
    }

    public void MapQueues() => _queues.ForEach(queue => queue.Map());

    /// <summary>Takes no new requests until <see cref="Resume"/>; completes when none is in flight.</summary>
    public Task PauseAsync()
    {
        _idle = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _owesForPause |= _taken.Count > 0;
        Limiter?.SetLifted(!IsAbandoned);
        ScheduleStep();
        return _idle.Task;
    }

    public void Resume()
    {
        _idle = null;
        Limiter?.SetLifted(false);
        ScheduleStep();
    }

    public void Tick()
    {
        if (_owesForPause)
        {
            ScheduleStep();
        }
    }

    /// <summary>
    /// Like <see cref="CloseAsync"/>, but it begins and answers nothing more. A front-end that comes back has
    /// its requests repeated, as after a crash.
    /// </summary>
    public Task AbandonAsync()
    {
        IsAbandoned = true;
        Limiter?.DropAbandoned();
        Pool.LookAgain();
        return CloseAsync();
    }

    /// <summary>Completes when it may be disposed.</summary>
    public Task CloseAsync()
    {
        foreach (KickPoll poll in _polls.Values)
        {
            poll.Cancel();
        }

        _polls.Clear();
        return PauseAsync();
    }

    /// <summary>A request has ended a piece, or needs none.</summary>
    public void OnReady(VirtioBlkRequest request)
    {
        _ready.Enqueue(request);
        ScheduleStep();
    }

    /// <summary>Once for each connection, so that a guest cannot fill the log.</summary>
    public void Warn(string text)
    {
        if (!_hasWarned)
        {
            _hasWarned = true;
            _export.Warn(text);
        }
    }

    public void Dispose()
    {
        _endOfRound.Cancel();
        _loop.Unreserve(MaxPolls);
        _queues.ForEach(queue => queue.Dispose());
        Memory.Dispose();
        Lists.Dispose();
    }

    private void ScheduleStep()
    {
        if (!_endOfRound.IsScheduled)
        {
            _loop.Schedule(_endOfRound, TimeSpan.Zero);
        }
    }

    private void Step()
    {
        for (int left = _ready.Count; left > 0; left--)
        {
            _ready.Dequeue().Continue();
        }

        AnswerRequests();
        bool isLost = Memory.IsLost();
        foreach (Virtqueue queue in _queues)
        {
            if (isLost)
            {
                queue.DropAnswers();
                Break(queue, GuestMemory.Loss);
            }
            else
            {
                queue.Publish();
            }
        }

        TakeRequests();

        // A started queue may have requests that are in flight at the predecessor.
        bool isIdle = _taken.Count == 0 && !(HasPredecessor && HasStartedQueue);
        if (_idle is not null && isIdle && _pollsInFlight == _polls.Count)
        {
            _ = _idle.TrySetResult();
        }
    }

    // The region of requests in flight does not migrate. If this daemon dies at the end of a migration, the
    // other node goes on from the used index, which is right only if the answers have kept their order.
    private void AnswerRequests()
    {
        int kept = 0;
        foreach (VirtioBlkRequest request in CollectionsMarshal.AsSpan(_taken))
        {
            if (request.HasEnded && (kept == 0 || !Memory.IsLogged))
            {
                request.Answer();
                _takenBytes -= request.LengthBytes;
                _free.Push(request);
            }
            else
            {
                _taken[kept++] = request;
            }
        }

        _taken.RemoveRange(kept, _taken.Count - kept);
    }

    private void Break(Virtqueue queue, string why)
    {
        queue.Break();
        Warn($"a queue of its guest is stopped, because {why}; restart the guest");
    }

    private void TakeRequests()
    {
        int queues = IsLeaving || IsAbandoned || HasPredecessor || Memory.LacksLog ? 0 : _queues.Count;
        long before = _takenBytes;
        _owesForPause = _owesForPause && (_idle is not null || Limiter is { IsInDebt: true });
        for (int empty = 0; empty < queues && _free.TryPeek(out VirtioBlkRequest? request);)
        {
            if (_takenBytes >= MaxTakenBytes)
            {
                return;
            }

            if (_takenBytes - before >= BulkScheduler.RoundBytes)
            {
                ScheduleStep(); // A write is copied when it is taken.
                return;
            }

            Virtqueue queue = _queues[_turn = (_turn + 1) % queues];
            try
            {
                if (request.TryBegin(queue, takesNew: _idle is null && !_owesForPause))
                {
                    _takenBytes += request.LengthBytes;
                    _taken.Add(_free.Pop());
                    empty = 0;
                    continue;
                }
            }
            catch (VhostUserException broken)
            {
                Break(queue, broken.Message);
            }

            empty++;
        }
    }

    // The counter is never read: a poll completes for each write to an eventfd.
    private sealed class KickPoll : IRingCompletion
    {
        private readonly VirtioBlkDevice _device;
        private readonly FileHandle _file;
        private OperationId _operation;
        private bool _isCancelled;

        public KickPoll(VirtioBlkDevice device, FileHandle file)
        {
            (_device, _file) = (device, file);
            device._pollsInFlight++;
            Arm();
        }

        public void Cancel()
        {
            _isCancelled = true;
            _device._loop.Cancel(_operation);
        }

        public void OnCompletion(ulong token, int result, CompletionFlags flags)
        {
            bool hasEnded = (flags & CompletionFlags.More) == CompletionFlags.None;
            if (hasEnded && _isCancelled)
            {
                _file.Dispose();
                _device._pollsInFlight--;
                _device.ScheduleStep();
            }
            else if (hasEnded)
            {
                Arm();
            }

            _device.TakeRequests();
        }

        private void Arm() =>
            _operation = _device._loop.Submit(Entries.PollMany(RingFile.Of(_file)), this, 0);
    }
}
