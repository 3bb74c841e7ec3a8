using Ublk.Uring;

namespace Ublk.Common;

/// <summary>
/// Paces requests by their size. If that is known only afterwards, a request pays for the most that it may
/// get, and the rest is given back. Any thread.
/// </summary>
/// <param name="bytesPerSecond">0 for no limit.</param>
internal sealed class BandwidthLimit(long bytesPerSecond, TimeProvider time)
{
    // What was not used is saved up for this long, which covers a distant round trip.
    private const double SavedSeconds = 0.25;

    // A refund may come at any time.
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(10);

    private readonly Lock _lock = new();
    private readonly SerialQueue _turns = new();
    private long _countedAt = time.GetTimestamp();
    private double _balance;
    private long _receivedBytes;

    public long ReceivedBytes => Volatile.Read(ref _receivedBytes);

    /// <summary>Waits until the limit allows a request of a known size.</summary>
    public Task PayAsync(int bytes, CancellationToken ended) => _turns.RunAsync(async () =>
    {
        await Polling.WhileAsync(() => bytesPerSecond > 0 && Add(0) < 0, s_lookPause, time, ended);
        _ = Add(-bytes);
    });

    /// <summary>Sends a request when the limit allows it, and returns the size of its reply.</summary>
    public async Task<int> RunAsync(int mostBytes, Func<Task<int>> request, CancellationToken ended)
    {
        await PayAsync(mostBytes, ended);
        int bytes = await request();
        _ = Add(mostBytes - bytes);
        _ = Interlocked.Add(ref _receivedBytes, bytes);
        return bytes;
    }

    private double Add(int bytes)
    {
        lock (_lock)
        {
            long now = time.GetTimestamp();
            double earned = time.GetElapsedTime(_countedAt, now).TotalSeconds * bytesPerSecond;
            _countedAt = now;
            return _balance = Math.Min(_balance + earned + bytes, SavedSeconds * bytesPerSecond);
        }
    }
}
