using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>The results of a load.</summary>
/// <param name="Operations">Requests that succeeded.</param>
/// <param name="Errors">Requests that were answered with an error.</param>
/// <param name="Connections">How often it has connected.</param>
/// <param name="LongestStall">Longest time between two successful replies.</param>
/// <param name="Problems">Lost acknowledged writes, and reads that returned impossible data.</param>
internal sealed record LoadReport(
    long Operations, long Errors, int Connections, TimeSpan LongestStall, IReadOnlyList<string> Problems);

/// <summary>
/// Reads, writes and zeroes the first blocks of a volume concurrently, with flushes and FUA, and tracks what
/// was acknowledged. If it loses its server it reconnects, to the same socket or a given one.
/// </summary>
internal sealed class BlockLoad : IAsyncDisposable
{
    private const int Depth = 8;
    private const int MaxProblems = 20;
    private static readonly TimeSpan s_connectPause = TimeSpan.FromMilliseconds(20);

    private readonly Lock _lock = new();
    private readonly SemaphoreSlim _connecting = new(1, 1);
    private readonly CancellationTokenSource _end = new();
    private readonly BlockRecord[] _blocks;
    private readonly Random _random;
    private readonly string _export;
    private readonly List<string> _problems = [];
    private readonly Task[] _workers;
    private string _socket;
    private NbdClient? _client;
    private volatile TaskCompletionSource? _pause;
    private ulong _value;
    private NbdClient? _doubted;
    private long _now;
    private long _flushed;
    private long _operations;
    private long _errors;
    private int _connections;
    private long _lastAnswer = Stopwatch.GetTimestamp();
    private TimeSpan _longest;
    private TimeSpan _latestStall;

    private BlockLoad(string socket, string export, int blocks, int seed)
    {
        (_socket, _export, _random) = (socket, export, new Random(seed));
        _blocks = [.. Enumerable.Range(0, blocks).Select(number => new BlockRecord(number))];
        _workers = [.. Enumerable.Range(0, Depth).Select(_ => Task.Run(WorkAsync))];
    }

    /// <summary>How long each worker rests between two requests.</summary>
    public TimeSpan Rest { get; set; } = TimeSpan.FromMilliseconds(4);

    /// <summary>Requests that succeeded.</summary>
    public long Operations => Interlocked.Read(ref _operations);

    /// <summary>Requests that were answered with an error.</summary>
    public long Errors => Interlocked.Read(ref _errors);

    /// <summary>Begins on a volume of zeros.</summary>
    /// <param name="socket">Path of the server's socket.</param>
    /// <param name="blocks">How many blocks of 4 KiB.</param>
    /// <param name="seed">Seed of the random requests.</param>
    public static async Task<BlockLoad> StartAsync(
        string socket, string export, int blocks = 2048, int seed = 1)
    {
        var load = new BlockLoad(socket, export, blocks, seed);
        await load.GoOnAsync(200);
        return load;
    }

    /// <summary>Waits until this many more requests have succeeded.</summary>
    public async Task GoOnAsync(int operations)
    {
        long wanted = Operations + operations;
        await Wait.UntilAsync(
            () => Task.FromResult(Operations >= wanted),
            () => $"the load stands still: {Report()}, {string.Join("; ", _problems)}");
    }

    /// <summary>The longest time between two successful replies since the last reset.</summary>
    public TimeSpan LatestStall
    {
        get
        {
            lock (_lock)
            {
                return _latestStall;
            }
        }
    }

    /// <summary>Resets <see cref="LatestStall"/>.</summary>
    public void ForgetStalls()
    {
        lock (_lock)
        {
            _latestStall = TimeSpan.Zero;
        }
    }

    /// <summary>Asserts that no data was lost or wrong so far.</summary>
    public void ThrowIfWrong() => Assert.Empty(Report().Problems);

    /// <summary>Switches to another socket, and abandons requests in flight on the old one.</summary>
    public void Redirect(string socket)
    {
        lock (_lock)
        {
            _socket = socket;
            _client?.Dispose();
        }
    }

    /// <summary>
    /// So many nodes lost power that only flushed writes must survive. Call before any further read.
    /// </summary>
    public void DoubtUnflushed()
    {
        lock (_lock)
        {
            // Replies of this connection that are not processed yet predate the power loss.
            _doubted = _client;
            _client?.Dispose();
            foreach (BlockRecord block in _blocks)
            {
                block.Forget(_flushed);
                block.Doubt();
            }
        }
    }

    /// <summary>Waits for all replies, disconnects, and sends nothing until resumed.</summary>
    public async Task PauseAsync()
    {
        _pause = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await Wait.UntilAsync(
            () =>
            {
                lock (_lock)
                {
                    return Task.FromResult(!_blocks.Any(block => block.IsBusy));
                }
            },
            () => $"requests stay unanswered: {Report()}");
        lock (_lock)
        {
            _client?.Dispose();
        }
    }

    /// <summary>Resumes after a pause.</summary>
    public void Resume()
    {
        Volatile.Write(ref _lastAnswer, Stopwatch.GetTimestamp());
        TaskCompletionSource? pause = _pause;
        _pause = null;
        pause?.SetResult();
    }

    /// <summary>
    /// Ends the load, flushes, reads all back, and closes the connection; nothing may be lost or wrong.
    /// </summary>
    /// <param name="maySeeErrors">Whether requests may have been answered with an error.</param>
    public async Task<LoadReport> FinishAsync(bool maySeeErrors = false)
    {
        await _end.CancelAsync();
        await Task.WhenAll(_workers);
        _client?.Dispose();
        using (NbdClient client = await ConnectAsync(CancellationToken.None))
        {
            Assert.Equal(0u, await client.FlushAsync());
            await Task.WhenAll(_blocks.Select((block, number) => CheckAsync(client, block, number)));
        }

        LoadReport report = Report();
        TestContext.Current.TestOutputHelper?.WriteLine(
            $"load: {report.Operations} requests, {report.Errors} errors, " +
            $"{report.Connections} connections, longest stall {report.LongestStall.TotalMilliseconds:F0} ms");
        Assert.True(report.Problems.Count == 0, string.Join("\n", report.Problems));
        Assert.True(maySeeErrors || report.Errors == 0, $"{report.Errors} requests ended with an error");
        return report;
    }

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        Resume();
        _client?.Dispose();
        await Task.WhenAll(_workers);
        _end.Dispose();
    }

    private LoadReport Report()
    {
        lock (_lock)
        {
            return new LoadReport(_operations, _errors, _connections, _longest, [.. _problems]);
        }
    }

    private async Task WorkAsync()
    {
        while (!_end.IsCancellationRequested)
        {
            if (_pause is { } pause)
            {
                await pause.Task;
                continue;
            }

            (int number, int kind) = Choose();
            try
            {
                NbdClient client = await ClientAsync();
                uint error = kind switch
                {
                    < 6 => await WriteAsync(client, number, isFua: kind == 0, isZeros: kind == 1),
                    < 9 => await ReadAsync(client, number),
                    _ => await FlushAsync(client),
                };
                Count(error);
            }
            catch (IOException)
            {
                // The next request reconnects.
            }
            catch (OperationCanceledException) when (_end.IsCancellationRequested)
            {
                // The load was stopped while the server was not answering.
            }

            lock (_lock)
            {
                _blocks[number].IsBusy = false;
            }

            await Task.Delay(Rest);
        }
    }

    private (int Number, int Kind) Choose()
    {
        lock (_lock)
        {
            int number;
            do
            {
                number = _random.Next(_blocks.Length);
            }
            while (_blocks[number].IsBusy);
            _blocks[number].IsBusy = true;
            return (number, _random.Next(10));
        }
    }

    private async Task<uint> WriteAsync(NbdClient client, int number, bool isFua, bool isZeros)
    {
        BlockRecord block = _blocks[number];
        ulong value;
        long begun;
        lock (_lock)
        {
            value = ++_value;
            begun = _now;
            block.Begin(value, isZeros);
        }

        long offset = (long)number * BlockRecord.Bytes;
        uint error = isZeros ? await client.ZeroAsync(offset, BlockRecord.Bytes)
            : await client.WriteAsync(offset, block.Fill(value), isFua);
        lock (_lock)
        {
            if (error == 0 && client != _doubted)
            {
                block.Settle(value, ++_now, isFua);
                NoteFlush(isFua ? begun : 0);
            }
        }

        return error;
    }

    private async Task<uint> FlushAsync(NbdClient client)
    {
        long begun = Interlocked.Read(ref _now);
        uint error = await client.FlushAsync();
        lock (_lock)
        {
            NoteFlush(error == 0 && client != _doubted ? begun : 0);
        }

        return error;
    }

    // Trim the history of all blocks occasionally, not on every flush.
    private void NoteFlush(long begun)
    {
        const long Often = 10_000;
        bool isDue = begun / Often > _flushed / Often;
        _flushed = Math.Max(_flushed, begun);
        foreach (BlockRecord block in isDue ? _blocks : [])
        {
            block.Forget(_flushed);
        }
    }

    private async Task<uint> ReadAsync(NbdClient client, int number)
    {
        byte[] bytes = new byte[BlockRecord.Bytes];
        uint error = await client.ReadAsync((long)number * BlockRecord.Bytes, bytes);
        lock (_lock)
        {
            if (error == 0 && client != _doubted && _blocks[number].Check(bytes, ++_now) is { } problem &&
                _problems.Count < MaxProblems)
            {
                _problems.Add(problem);
            }
        }

        return error;
    }

    private async Task CheckAsync(NbdClient client, BlockRecord block, int number)
    {
        uint error = await ReadAsync(client, number);
        Assert.True(error == 0, $"block {number} cannot be read: error {error}; {block.IsBusy}");
    }

    private void Count(uint error)
    {
        lock (_lock)
        {
            if (error != 0)
            {
                _errors++;
                return;
            }

            _operations++;
            TimeSpan gap = Stopwatch.GetElapsedTime(_lastAnswer);
            _longest = gap > _longest ? gap : _longest;
            _latestStall = gap > _latestStall ? gap : _latestStall;
            _lastAnswer = Stopwatch.GetTimestamp();
        }
    }

    private async Task<NbdClient> ClientAsync()
    {
        if (_client is { IsLost: false } client)
        {
            return client;
        }

        await _connecting.WaitAsync(_end.Token);
        try
        {
            return _client is { IsLost: false } other ? other : _client = await ConnectAsync(_end.Token);
        }
        finally
        {
            _connecting.Release();
        }
    }

    private async Task<NbdClient> ConnectAsync(CancellationToken cancellationToken)
    {
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            string socket = _socket;
            try
            {
                using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
                late.CancelAfter(TimeSpan.FromSeconds(2));
                NbdClient client = await NbdClient.ConnectAsync(socket, _export, late.Token);
                _connections++;
                if (socket == _socket)
                {
                    return client;
                }

                client.Dispose();
            }
            catch (Exception failure) when (failure is IOException or OperationCanceledException)
            {
                cancellationToken.ThrowIfCancellationRequested();
                if (Stopwatch.GetElapsedTime(start) > Wait.Limit)
                {
                    throw new TimeoutException($"nobody serves {socket}: {failure.Message}", failure);
                }
            }

            await Task.Delay(s_connectPause, cancellationToken);
        }
    }
}
