namespace Ublk.ControlPlane.Control;

internal static class Workers
{
    /// <summary>
    /// Works on some items at a time, in their order, until one fails. Unlike Parallel.ForEachAsync it starts
    /// no thread, so a simulation decides how the work interleaves.
    /// </summary>
    public static async Task RunAsync<T>(
        IEnumerable<T> items, int count, Func<T, CancellationToken, Task> work, CancellationToken ended)
    {
        using var failed = CancellationTokenSource.CreateLinkedTokenSource(ended);
        using IEnumerator<T> left = items.GetEnumerator();
        var gate = new Lock();
        await Task.WhenAll(Enumerable.Range(0, count).Select(_ => WorkAsync()));

        bool TryTake(out T item)
        {
            lock (gate)
            {
                bool hasItem = left.MoveNext();
                item = hasItem ? left.Current : default!;
                return hasItem;
            }
        }

        async Task WorkAsync()
        {
            try
            {
                while (TryTake(out T item))
                {
                    failed.Token.ThrowIfCancellationRequested();
                    await work(item, failed.Token);
                }
            }
            catch
            {
                await failed.CancelAsync();
                throw;
            }
        }
    }
}
