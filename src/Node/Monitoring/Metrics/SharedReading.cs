namespace Ublk.Node.Monitoring.Metrics;

/// <summary>
/// Takes one reading at a time for all who ask, and pauses between two. So no number of clients can keep the
/// nodes busy. Any thread.
/// </summary>
/// <param name="take">Takes a reading.</param>
/// <param name="life">How long a reading is handed out after it was taken.</param>
/// <param name="time">Clock.</param>
internal sealed class SharedReading<T>(Func<Task<T>> take, TimeSpan life, TimeProvider time)
{
    private readonly Lock _lock = new();
    private Task<T>? _last;
    private long _takenAt;

    /// <summary>The reading that is under way or still fresh; otherwise a new one.</summary>
    /// <param name="cancellationToken">Ends this caller's wait, and not the reading.</param>
    public Task<T> ReadAsync(CancellationToken cancellationToken)
    {
        lock (_lock)
        {
            if (_last is null || _last.IsCompleted && time.GetElapsedTime(_takenAt) >= life)
            {
                _last = Task.Run(TakeAsync, CancellationToken.None);
            }

            return _last.WaitAsync(cancellationToken);
        }
    }

    private async Task<T> TakeAsync()
    {
        try
        {
            return await take().ConfigureAwait(false);
        }
        finally
        {
            _takenAt = time.GetTimestamp();
        }
    }
}
