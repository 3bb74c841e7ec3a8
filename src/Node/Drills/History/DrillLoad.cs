using Ublk.Common;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills.History;

/// <summary>Where and how fast a node's load runs.</summary>
/// <param name="NodeNumber">Its number, which makes values and clients unique in the cluster.</param>
/// <param name="Rate">Requests a second.</param>
/// <param name="Open">
/// Opens a client's way to the volume; gives null while the node does not serve it.
/// </param>
internal sealed record LoadOptions(
    string Node, uint NodeNumber, int Rate, Func<CancellationToken, Task<ILoadPort?>> Open);

/// <summary>
/// The checkable load of one node, and its history. It runs on every node, and has requests wherever the
/// drill volume is served. A block is read before it is overwritten, so no later write can hide a lost one.
/// Thread-safe.
/// </summary>
internal sealed class DrillLoad
{
    public const long VolumeBytes = 256 << 20;

    /// <summary>The blocks lie in this first part, so a resync copies little.</summary>
    public const long FileBytes = 8 << 20;

    public const int Blocks = 512;

    /// <summary>A block far from the others, which the load never uses by itself.</summary>
    public const int ColdBlock = (int)(VolumeBytes / 2 / BlockDistance);

    public const long BlockDistance = FileBytes / Blocks;

    private const int Clients = 8;
    private const long NodeStep = 1_000_000_000;
    private const int WritesPerFlush = 32;

    // Longer than the uncertainty of clocks, so that the judge knows the sweep came after the last write.
    private static readonly TimeSpan s_sweepPause = TimeSpan.FromMilliseconds(300);
    private static readonly TimeSpan s_stopLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_retry = TimeSpan.FromMilliseconds(50);

    private readonly LoadOptions _options;
    private readonly TimeProvider _time;
    private readonly SerialQueue _opening = new();
    private readonly Lock _lock = new();
    private readonly List<HistoryEvent> _events = [];
    private readonly TaskCompletionSource _givenUp = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Task _running;
    private volatile bool _isStopping;
    private long _values;
    private long _processes;

    /// <summary>Starts the load.</summary>
    public DrillLoad(LoadOptions options, TimeProvider time)
    {
        (_options, _time) = (options, time);
        _running = Task.WhenAll(
            Enumerable.Range(0, Clients).Select(first => Task.Run(() => RunAsync(first))));
    }

    /// <summary>Lines of the history so far.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _events.Count;
            }
        }
    }

    public IReadOnlyList<HistoryEvent> Read(int from, int most)
    {
        lock (_lock)
        {
            return [.. _events.Skip(from).Take(most)];
        }
    }

    /// <summary>Ends the load. A request that gets no answer in some seconds is given up.</summary>
    public async Task StopAsync()
    {
        _isStopping = true;
        await _running.WaitAtMostAsync(s_stopLimit, _time);
        if (!_running.IsCompleted)
        {
            _ = _givenUp.TrySetResult();
        }

        await _running;
    }

    /// <summary>
    /// Reads every block once more, after the stop. The judge sees which could not be read.
    /// </summary>
    public async Task SweepAsync(CancellationToken limit)
    {
        await Task.Delay(s_sweepPause, _time, limit);
        using ILoadPort? port = await _options.Open(limit);
        long process = NextProcess();
        Task late = Task.Delay(Timeout.InfiniteTimeSpan, _time, limit);
        for (int block = 0; block < Blocks && port is { IsLost: false } && !late.IsCompleted; block++)
        {
            _ = await RequestAsync(port, process, RequestKind.Read, block, late);
        }
    }

    /// <summary>Reads <see cref="ColdBlock"/> as a client, whose answer the judge sees.</summary>
    public async Task ReadColdAsync()
    {
        using ILoadPort? port = await _opening.RunAsync(OpenAsync);
        if (port is not null)
        {
            _ = await RequestAsync(port, NextProcess(), RequestKind.Read, ColdBlock, _givenUp.Task);
        }
    }

    private long NextProcess() => (_options.NodeNumber * NodeStep) + Interlocked.Increment(ref _processes);

    // Each client has its own blocks: a block device promises nothing for requests that overlap.
    private async Task RunAsync(int first)
    {
        var random = new Random((int)(_options.NodeNumber * Clients) + first);
        TimeSpan period = TimeSpan.FromSeconds(Clients) / _options.Rate;
        while (!_isStopping)
        {
            using ILoadPort? port = await _opening.RunAsync(OpenAsync);

            // The clients take turns, and only one that has a port has a timer that wakes the process.
            await Task.Delay(period * first / Clients, _time);
            using var pace = new PeriodicTimer(period, _time);
            (long process, int block, bool writes) = (NextProcess(), 0, false);
            while (port is { IsLost: false } && !_isStopping)
            {
                block = writes ? block : first + (Clients * random.Next(Blocks / Clients));
                bool isKnown = await RequestAsync(
                    port, process, writes ? RequestKind.Write : RequestKind.Read, block, _givenUp.Task);

                // A write of unknown outcome never ends, so its client continues under a new number.
                process = isKnown ? process : NextProcess();

                // Some values are read twice: only a second read can show that one was taken back.
                writes = !writes && random.Next(8) > 0;
                _ = await pace.WaitForNextTickAsync();
            }
        }
    }

    // One client at a time waits for the volume, so a node that does not serve it stays almost idle.
    private async Task<ILoadPort?> OpenAsync()
    {
        while (!_isStopping)
        {
            using var limit = new CancellationTokenSource(s_stopLimit / 2, _time);
            if (await _options.Open(limit.Token) is { } port)
            {
                return port;
            }

            await Task.Delay(s_retry, _time);
        }

        return null;
    }

    // Returns whether the outcome is known.
    private async Task<bool> RequestAsync(
        ILoadPort port, long process, RequestKind kind, int block, Task late)
    {
        bool isWrite = kind == RequestKind.Write;
        long? value = isWrite ? (_options.NodeNumber * NodeStep) + Interlocked.Increment(ref _values) : null;
        byte[] bytes = new byte[BlockStamp.Bytes];
        if (value is { } written)
        {
            BlockStamp.Fill(bytes, block, written);
        }

        Note(EventType.Invoke, value, null);
        Task<string?> request =
            port.RunAsync(kind, block * BlockDistance, bytes, value % WritesPerFlush == 0);
        string? error = await Task.WhenAny(request, late) == request ? await request : "no answer";
        if (error is null)
        {
            Note(EventType.Ok, isWrite ? value : BlockStamp.Read(bytes, block), null);
        }
        else
        {
            Note(isWrite ? EventType.Info : EventType.Fail, value, error);
        }

        return error is null || !isWrite;

        void Note(EventType type, long? seen, string? problem)
        {
            lock (_lock)
            {
                _events.Add(new HistoryEvent
                {
                    Index = _events.Count, Process = process, Node = _options.Node, Type = type, F = kind,
                    Block = block, Value = seen, TimeNs = BootClock.NowNs, Error = problem,
                });
            }
        }
    }
}
