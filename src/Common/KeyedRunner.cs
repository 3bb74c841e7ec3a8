using System.Collections.Concurrent;

namespace Ublk.Common;

/// <summary>The last run for one key of a <see cref="KeyedRunner{T}"/>.</summary>
/// <param name="State">What the runner's owner remembers of the key.</param>
/// <param name="BeganAt">A timestamp of the runner's clock.</param>
internal sealed record KeyedRun<T>(string Key, T State, long BeganAt, Task Work, CancellationTokenSource Over)
{
    public bool IsRunning => !Work.IsCompleted;
}

/// <summary>
/// Runs background work on the thread pool, at most one run for each key, and remembers each key's last run.
/// One loop starts and drops runs; any thread may read them.
/// </summary>
internal sealed class KeyedRunner<T>(TimeProvider time)
{
    private readonly ConcurrentDictionary<string, KeyedRun<T>> _runs = new(StringComparer.Ordinal);

    public IEnumerable<KeyedRun<T>> All => _runs.Values;

    public IEnumerable<KeyedRun<T>> Running => All.Where(run => run.IsRunning);

    public KeyedRun<T>? LastOf(string key) => _runs.GetValueOrDefault(key);

    /// <summary>Does nothing while the key's last run goes on.</summary>
    /// <param name="work">Its token is cancelled by <paramref name="ending"/>, or if it is dropped.</param>
    public void Start(string key, T state, Func<CancellationToken, Task> work, CancellationToken ending)
    {
        KeyedRun<T>? last = LastOf(key);
        if (last is { IsRunning: true })
        {
            return;
        }

        last?.Over.Dispose();
        var over = CancellationTokenSource.CreateLinkedTokenSource(ending);
        CancellationToken token = over.Token;
        _runs[key] = new(
            key, state, time.GetTimestamp(), Task.Run(() => work(token), CancellationToken.None), over);
    }

    /// <summary>Cancels and forgets some runs, without waiting for their end.</summary>
    public async Task DropAsync(Func<KeyedRun<T>, bool> isUnwanted)
    {
        foreach (KeyedRun<T> run in All.Where(isUnwanted))
        {
            await run.Over.CancelAsync();
            run.Over.Dispose();
            _ = _runs.TryRemove(run.Key, out _);
        }
    }

    /// <summary>Waits until no run goes on, and ignores their failures.</summary>
    public async Task DrainAsync() => await Task.WhenAll(All.Select(run => run.Work))
        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
}
