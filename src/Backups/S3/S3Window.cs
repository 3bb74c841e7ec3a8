namespace Ublk.Backups.S3;

/// <summary>
/// Limits the requests for chunks that are in flight. A distant server needs many, but on a slow line that
/// many would all miss their time limits. So each quick answer allows one more, and each slow or failed
/// request one fewer. Thread-safe.
/// </summary>
internal sealed class S3Window(TimeProvider time) : IDisposable
{
    public const int MinRequests = 8;

    /// <summary>Enough for 640 MiB a second if a request takes 100 ms.</summary>
    public const int MaxRequests = 64;

    // A chunk and its garbage take up to 13 MiB, and most of the memory belongs to the daemon and others.
    private const long MemoryPerChunkBytes = 64 << 20;

    // Enough for a new connection and a chunk between continents.
    private static readonly TimeSpan s_quickLimit = TimeSpan.FromSeconds(2);

    private readonly SemaphoreSlim _free = new(MinRequests);
    private readonly Lock _lock = new();
    private int _size = MinRequests;

    /// <summary>How many chunks to work on at once in a host or container with so much memory.</summary>
    public static int ChunksFor(long memoryBytes) =>
        (int)Math.Clamp(memoryBytes / MemoryPerChunkBytes, MinRequests, MaxRequests);

    /// <summary>Makes one attempt at a request, when its turn has come.</summary>
    public async Task<S3Reply> RunAsync(Func<Task<S3Reply>> attempt, CancellationToken cancellationToken)
    {
        await _free.WaitAsync(cancellationToken);
        long began = time.GetTimestamp();
        bool isQuick = false;
        try
        {
            S3Reply reply = await attempt();
            isQuick = reply.IsGood && time.GetElapsedTime(began) < s_quickLimit;
            return reply;
        }
        finally
        {
            Release(isQuick);
        }
    }

    public void Dispose() => _free.Dispose();

    private void Release(bool isQuick)
    {
        lock (_lock)
        {
            int before = _size;
            _size = Math.Clamp(before + (isQuick ? 1 : -1), MinRequests, MaxRequests);
            if (_size >= before)
            {
                _ = _free.Release(1 + _size - before);
            }
        }
    }
}
