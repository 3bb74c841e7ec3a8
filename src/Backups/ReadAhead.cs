using System.Runtime.CompilerServices;

namespace Ublk.Backups;

/// <summary>Works on several items at once, and returns the results in their order.</summary>
internal static class ReadAhead
{
    /// <summary>When the enumeration ends, for whatever reason, no work is left running.</summary>
    /// <param name="depth">How many items are worked on at once.</param>
    public static async IAsyncEnumerable<TResult> SelectAsync<T, TResult>(
        IEnumerable<T> items, int depth, Func<T, CancellationToken, Task<TResult>> work,
        [EnumeratorCancellation] CancellationToken ended)
    {
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(ended);
        using IEnumerator<T> next = items.GetEnumerator();
        Queue<Task<TResult>> running = new();
        try
        {
            while (true)
            {
                ended.ThrowIfCancellationRequested();
                while (running.Count < depth && next.MoveNext())
                {
                    running.Enqueue(work(next.Current, ending.Token));
                }

                if (!running.TryDequeue(out Task<TResult>? first))
                {
                    yield break;
                }

                yield return await first;
            }
        }
        finally
        {
            await ending.CancelAsync();
            await ((Task)Task.WhenAll(running)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}
