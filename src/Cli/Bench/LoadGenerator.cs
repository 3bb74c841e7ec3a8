using System.Security.Cryptography;
using Ublk.Common;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Cli.Bench;

/// <summary>
/// Keeps requests in flight at a port, from a loop of its own. One call at a time; each ends only when its
/// requests have, unless they stall.
/// </summary>
internal sealed class LoadGenerator : IAsyncDisposable
{
    private const int WarmUpDivisor = 10;

    // Longer than the loss of a replica stalls requests; a volume without a quorum would wait for ever.
    private static readonly TimeSpan s_stallLimit = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_tick = TimeSpan.FromSeconds(1);

    private readonly LoopThread _thread;
    private readonly TimeProvider _time;
    private readonly string _subject;
    private readonly long _spanBytes;
    private readonly LoopTimer _watch;
    private readonly Random _places = new(1);
    private readonly long[] _began = new long[BenchPlan.MaxDepth];
    private readonly bool[] _needsFlush = new bool[BenchPlan.MaxDepth];
    private IBenchPort _port = null!;
    private MemoryMapping? _buffers;
    private Pass _pass = null!;
    private int _inFlight;

    private LoadGenerator(LoopThread thread, TimeProvider time, string subject, long spanBytes)
    {
        (_thread, _time, _subject, _spanBytes) = (thread, time, subject, spanBytes);
        _watch = new LoopTimer(Watch);
    }

    /// <summary>Starts a generator.</summary>
    /// <param name="subject">What is measured, for messages.</param>
    /// <param name="spanBytes">Requests stay below this offset; whole MiB.</param>
    /// <param name="open">Creates the port, on the loop's thread.</param>
    public static async Task<LoadGenerator> StartAsync(
        string subject, long spanBytes, Func<Loop, RequestEnded, IBenchPort> open, TimeProvider time)
    {
        LoopThread thread = await LoopThread.StartAsync(
            new LoopOptions { Name = "bench", MaxOperations = 2 * BenchPlan.MaxDepth, BufferTableSlots = 0 },
            time, fault => Environment.FailFast(null, fault));
        var generator = new LoadGenerator(thread, time, subject, spanBytes);
        try
        {
            generator._port = await thread.Loop.InvokeAsync(() => open(thread.Loop, generator.OnEnded));
            return generator;
        }
        catch
        {
            await thread.StopAsync();
            throw;
        }
    }

    /// <summary>Writes the whole span once, and flushes.</summary>
    public async Task FillAsync(CancellationToken ended)
    {
        await RunAsync(new Pass(BenchPlan.Fill, BlockOperation.Write, ended) { Left = Mebibytes });
        await FlushAsync();
    }

    /// <summary>Makes the span read as zeros and take no space.</summary>
    public async Task ZeroAsync()
    {
        await RunAsync(new Pass(BenchPlan.Fill, BlockOperation.WriteZeroes, default) { Left = Mebibytes });
        await FlushAsync();
    }

    /// <summary>Measures a workload, after a tenth of the time to warm up.</summary>
    /// <exception cref="CommandException">A request has failed or stalled.</exception>
    public async Task<Figures> MeasureAsync(Workload workload, TimeSpan duration, CancellationToken ended)
    {
        bool isRead = workload.Kind == WorkloadKind.Read;
        var pass = new Pass(workload, isRead ? BlockOperation.Read : BlockOperation.Write, ended)
        {
            WarmUp = duration / WarmUpDivisor, Duration = duration,
        };
        await RunAsync(pass);

        // The next workload must not pay for this one's writes.
        if (!isRead)
        {
            await FlushAsync();
        }

        return pass.Latencies.FiguresOf(
            _time.GetElapsedTime(pass.CountsFrom, pass.LastEnd), workload.SizeBytes);
    }

    public async ValueTask DisposeAsync()
    {
        // The kernel may still use the memory of stalled requests.
        if (_inFlight == 0)
        {
            await _thread.Loop.InvokeAsync(_port.Dispose);
            _buffers?.Dispose();
        }

        await _thread.StopAsync();
    }

    private long Mebibytes => _spanBytes / BenchPlan.Mebibyte;

    private Task FlushAsync() => RunAsync(
        new Pass(new Workload(WorkloadKind.Write, 0, 1), BlockOperation.Flush, default) { Left = 1 });

    private async Task RunAsync(Pass pass)
    {
        pass.Ended.ThrowIfCancellationRequested();
        if (_inFlight > 0)
        {
            throw Stalled();
        }

        if (pass.HasPayload)
        {
            // Random bytes, because disks and filesystems may compress.
            _buffers?.Dispose();
            _buffers = MemoryMapping.Allocate((long)pass.Workload.Depth * pass.Workload.SizeBytes);
            RandomNumberGenerator.Fill(_buffers.Bytes);
        }

        await _thread.Loop.InvokeAsync(() => Begin(pass));
        await pass.Done.Task;
        pass.Ended.ThrowIfCancellationRequested();
    }

    private void Begin(Pass pass)
    {
        _pass = pass;
        pass.Began = pass.CountsFrom = pass.LastEnd = _time.GetTimestamp();
        _thread.Loop.Schedule(_watch, s_tick);
        for (int slot = 0; slot < pass.Workload.Depth && pass.Left > 0; slot++)
        {
            _inFlight++;
            Start(slot, _time.GetTimestamp());
        }
    }

    private void Start(int slot, long now)
    {
        int size = _pass.Workload.SizeBytes;
        long places = size == 0 ? 1 : _spanBytes / size;
        long place = _pass.Workload.IsSequential ? _pass.Started % places : _places.NextInt64(places);
        _pass.Started++;
        _pass.Left--;
        _began[slot] = now;
        _needsFlush[slot] = _pass.Workload.Kind == WorkloadKind.Commit;
        _port.Start(slot, _pass.Operation, place * size, size,
            _pass.HasPayload ? _buffers!.Slice((long)slot * size, size) : default);
    }

    private void OnEnded(int slot, int result)
    {
        Pass pass = _pass;
        long now = pass.LastEnd = _time.GetTimestamp();
        if (result != 0)
        {
            pass.Failure ??= new CommandException(
                ExitCode.Failure, $"a request to {_subject} has failed: {Errno.Describe(result)}");
        }
        else if (_needsFlush[slot])
        {
            _needsFlush[slot] = false;
            _port.Start(slot, BlockOperation.Flush, 0, 0, default);
            return;
        }

        TimeSpan elapsed = _time.GetElapsedTime(pass.Began, now);
        if (elapsed < pass.WarmUp)
        {
            pass.CountsFrom = now;
        }
        else
        {
            pass.Latencies.Add((now - _began[slot]) * 1e6 / _time.TimestampFrequency);
        }

        if (pass is { Failure: null, Left: > 0, Ended.IsCancellationRequested: false } &&
            elapsed - pass.WarmUp < pass.Duration)
        {
            Start(slot, now);
        }
        else if (--_inFlight == 0)
        {
            _watch.Cancel();
            if (pass.Failure is { } failure)
            {
                _ = pass.Done.TrySetException(failure);
            }
            else
            {
                _ = pass.Done.TrySetResult();
            }
        }
    }

    private void Watch()
    {
        if (_time.GetElapsedTime(_pass.LastEnd) < s_stallLimit)
        {
            _thread.Loop.Schedule(_watch, s_tick);
            return;
        }

        _pass.Failure = Stalled();
        _ = _pass.Done.TrySetException(_pass.Failure);
    }

    private CommandException Stalled() =>
        new(ExitCode.TimedOut, $"{_subject} has completed no request for {s_stallLimit.TotalSeconds} s");

    // Requests of one kind, until their number or their time is used up. Times are timestamps.
    private sealed record Pass(Workload Workload, BlockOperation Operation, CancellationToken Ended)
    {
        public TimeSpan WarmUp { get; init; }

        public TimeSpan Duration { get; init; } = TimeSpan.MaxValue;

        public long Left { get; set; } = long.MaxValue;

        public long Started { get; set; }

        public long Began { get; set; }

        public long CountsFrom { get; set; }

        public long LastEnd { get; set; }

        public CommandException? Failure { get; set; }

        public bool HasPayload => Operation is BlockOperation.Read or BlockOperation.Write;

        public LatencyHistogram Latencies { get; } = new();

        public TaskCompletionSource Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
