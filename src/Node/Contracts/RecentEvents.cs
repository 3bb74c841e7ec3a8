using System.Runtime.CompilerServices;

namespace Ublk.Node.Contracts;

/// <summary>
/// What has happened on this node since its daemon began, the newest part of it, and whatever comes. Any
/// thread.
/// </summary>
/// <param name="time">Clock.</param>
internal sealed class RecentEvents(TimeProvider time)
{
    private const int Kept = 4096;

    private readonly Lock _lock = new();
    private readonly Queue<EventView> _events = new();
    private TaskCompletionSource _more = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ulong _last;

    /// <summary>Something has happened.</summary>
    /// <param name="kind">Names the kind of it, kebab-case.</param>
    /// <param name="subject">The volume or node it is about.</param>
    /// <param name="text">For people.</param>
    public void Add(string kind, string subject, string text)
    {
        lock (_lock)
        {
            _events.Enqueue(new EventView(++_last, time.GetUtcNow(), kind, subject, text));
            if (_events.Count > Kept)
            {
                _ = _events.Dequeue();
            }

            _more.SetResult();
            _more = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }
    }

    /// <summary>What happens, without an end.</summary>
    /// <param name="after">The last event that the caller knows; null for what comes.</param>
    /// <param name="cancellationToken">Ends it.</param>
    public async IAsyncEnumerable<EventView> ReadAsync(
        ulong? after, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        ulong known;
        lock (_lock)
        {
            known = after ?? _last;
        }

        while (true)
        {
            EventView[] next;
            Task more;
            lock (_lock)
            {
                known = Math.Min(known, _last); // Numbers of another life of the daemon.
                next = [.. _events.Where(one => one.Id > known)];
                more = _more.Task;
            }

            foreach (EventView one in next)
            {
                known = one.Id;
                yield return one;
            }

            if (next.Length == 0)
            {
                await more.WaitAsync(cancellationToken).ConfigureAwait(false);
            }
        }
    }
}
