using System.Runtime.CompilerServices;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Keeps this daemon's most recent events and streams new ones. Thread-safe.</summary>
/// <param name="keep">Gets each event's kind, subject and text, for the audit log; must not block.</param>
internal sealed class RecentEvents(TimeProvider time, Action<EventKind, string, string>? keep = null)
{
    public const int Kept = 4096;

    private readonly Lock _lock = new();
    private readonly Queue<EventView> _events = new();
    private TaskCompletionSource _more = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ulong _last;

    /// <summary>Records an event.</summary>
    /// <param name="subject">The volume or node it is about.</param>
    /// <param name="text">Human-readable description.</param>
    /// <param name="isKept">False for what every node sees and another one puts into its audit log.</param>
    public void Add(EventKind kind, string subject, string text, bool isKept = true)
    {
        lock (_lock)
        {
            if (isKept)
            {
                keep?.Invoke(kind, subject, text);
            }

            _events.Enqueue(new EventView(++_last, time.GetUtcNow(), kind.Name, subject, text));
            if (_events.Count > Kept)
            {
                _ = _events.Dequeue();
            }

            _more.SetResult();
            _more = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }
    }

    /// <summary>Streams events until cancelled.</summary>
    /// <param name="after">The last event that the caller knows; null for new events only.</param>
    /// <param name="cancellationToken">Ends the stream.</param>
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
                known = Math.Min(known, _last); // The number may be from before a restart.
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
                await more.WaitAsync(cancellationToken);
            }
        }
    }
}
