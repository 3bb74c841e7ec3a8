namespace Ublk.Node.Snapshots;

/// <summary>Requests to several replicas, of which any one would do.</summary>
internal static class Requests
{
    /// <summary>
    /// Waits for all, and returns the answers of those that have succeeded. Throws if none has.
    /// </summary>
    public static async Task<T[]> SurvivorsAsync<T>(IEnumerable<Task<T>> requests)
    {
        Task<T>[] all = [.. requests];
        await ((Task)Task.WhenAll(all)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return await Task.WhenAll(
            Array.FindAll(all, one => one.IsCompletedSuccessfully) is [_, ..] good ? good : all);
    }
}
