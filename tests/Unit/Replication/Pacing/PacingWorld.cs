using Ublk.Replication.Pacing;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Unit.Replication.Pacing;

/// <summary>
/// Volumes behind pacers, in simulated time. They share one pipe that carries requests in order of arrival;
/// after the pipe, each request takes a fixed time more.
/// </summary>
/// <param name="bytesPerMicrosecond">The speed of the pipe.</param>
internal sealed class PacingWorld(int bytesPerMicrosecond) : IDisposable
{
    public const long Second = 1_000_000_000;
    public const int MaxRequests = 128;

    private const long FixedNs = 150_000;

    private readonly PriorityQueue<Action, (long At, long Order)> _events = new();
    private long _order;
    private long _pipeFreeAt;

    public long Now { get; private set; } = Second;

    public Contention Contention { get; set; } = new();

    public PayloadPool Pool { get; } = new(1 << 20, table: null);

    public void Dispose() => Pool.Dispose();

    public Volume AddVolume(long extraNs = 0, bool isRemote = false) => new(this, extraNs, isRemote);

    public void Run(long ns)
    {
        long end = Now + ns;
        while (_events.TryPeek(out _, out (long At, long Order) next) && next.At <= end)
        {
            Now = Math.Max(Now, next.At);
            _events.Dequeue()();
        }

        Now = end;
    }

    private void At(long at, Action action) => _events.Enqueue(action, (at, _order++));

    private long Carry(long bytes) =>
        (_pipeFreeAt = Math.Max(Now, _pipeFreeAt) + bytes * 1000 / bytesPerMicrosecond) + FixedNs;

    /// <summary>One volume; it notes what its pacer starts. A remote one has only a replica here.</summary>
    internal sealed class Volume : IPacedVolume
    {
        private readonly PacingWorld _world;
        private readonly long _extraNs;
        private readonly IncomingBulk? _replica;
        private ulong _applied;
        private long _alarmAt;

        public Volume(PacingWorld world, long extraNs, bool isRemote)
        {
            (_world, _extraNs) = (world, extraNs);
            Pacer = new WritePacer(this, isRemote ? new Contention() : world.Contention, MaxRequests);
            _replica = isRemote ? new IncomingBulk(world.Contention) : null;
        }

        public WritePacer Pacer { get; }

        public List<BlockRequest> Started { get; } = [];

        public Func<BlockRequest, BlockStatus> Outcome { get; set; } = _ => BlockStatus.Ok;

        public long Now => _world.Now;

        public void Start(in BlockRequest request, IBlockCompletion completion)
        {
            BlockRequest copy = request;
            Started.Add(copy);
            _replica?.OnWrite((ulong)Started.Count, (int)copy.LengthBytes, _applied);
            _world.At(_world.Carry(copy.LengthBytes) + _extraNs, () =>
            {
                if (_replica?.OnApplied(++_applied, Now) is > 0 and long pauseNs)
                {
                    Pacer.OnCongested(pauseNs, Now);
                }

                completion.OnBlockCompleted(copy.Token, Outcome(copy));
            });
        }

        public void SetAlarm(long at)
        {
            if (at != _alarmAt && at != long.MaxValue)
            {
                _world.At(at, Pacer.Pump);
            }

            _alarmAt = at;
        }
    }
}

/// <summary>Keeps a number of writes in flight on a volume, each followed by a flush if wanted.</summary>
internal sealed class PacedClient : IBlockCompletion
{
    private readonly WritePacer _pacer;
    private readonly IoBuffer _buffer;
    private readonly bool _commits;
    private readonly Random _random = new(1);
    private long _logEnd = 1L << 40;

    public PacedClient(PacingWorld.Volume volume, IoBuffer buffer, int depth, bool commits = false)
    {
        (_pacer, _buffer, _commits) = (volume.Pacer, buffer, commits);
        for (int i = 0; i < depth; i++)
        {
            Write();
        }
    }

    public int Count { get; set; }

    public bool IsStopped { get; set; }

    public void OnBlockCompleted(ulong token, BlockStatus status)
    {
        if (_commits && token == (ulong)BlockOperation.Write)
        {
            _pacer.Submit(
                new BlockRequest(BlockOperation.Flush, default, 0, 0, default, (ulong)BlockOperation.Flush),
                this);
        }
        else if (!IsStopped)
        {
            Count++;
            Write();
        }
    }

    private void Write()
    {
        long offset = _commits ? _logEnd += _buffer.LengthBytes : (long)_random.Next(1 << 16) << 20;
        _pacer.Submit(
            new BlockRequest(
                BlockOperation.Write, default, offset, _buffer.LengthBytes, _buffer,
                (ulong)BlockOperation.Write),
            this);
    }
}
