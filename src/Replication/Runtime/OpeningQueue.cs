using System.Collections.Concurrent;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Opens and closes the replicas of a directory a few at a time, in order, and outside the thread pool.
/// Thousands at once would keep a daemon that starts from sending its heartbeats.
/// </summary>
internal static class OpeningQueue
{
    private const int AtOnce = 4;

    private static readonly ConcurrentDictionary<string, SemaphoreSlim> s_turns = new(StringComparer.Ordinal);

    /// <param name="work">May block.</param>
    public static async Task RunAsync(string image, Action work)
    {
        SemaphoreSlim turns = s_turns.GetOrAdd(Path.GetDirectoryName(image) ?? "", _ => new(AtOnce));
        await turns.WaitAsync().ConfigureAwait(false);
        try
        {
            await Task.Factory.StartNew(
                work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default)
                .ConfigureAwait(false);
        }
        catch (TaskSchedulerException)
        {
            // No thread can be started, and the replica would wait for this work for ever.
            await Task.Run(work).ConfigureAwait(false);
        }
        finally
        {
            _ = turns.Release();
        }
    }
}
