namespace Ublk.Node.Common;

/// <summary>Lets one piece of work after the other be done, in the order in which they came. Any thread.
/// </summary>
internal sealed class SerialQueue
{
    private readonly Lock _lock = new();
    private Task _last = Task.CompletedTask;

    /// <summary>Does work when all that came before has ended, in whatever way.</summary>
    /// <param name="work">The work.</param>
    /// <typeparam name="T">What it answers.</typeparam>
    public async Task<T> RunAsync<T>(Func<Task<T>> work)
    {
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task before;
        lock (_lock)
        {
            before = _last;
            _last = ended.Task;
        }

        await before.ConfigureAwait(false);
        try
        {
            return await work().ConfigureAwait(false);
        }
        finally
        {
            ended.SetResult();
        }
    }

    /// <summary>As the other, for work that answers nothing.</summary>
    /// <param name="work">The work.</param>
    public Task RunAsync(Func<Task> work) => RunAsync(async () =>
    {
        await work().ConfigureAwait(false);
        return true;
    });
}
