using System.Collections.Concurrent;
using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <summary>
/// A queue of actions that other threads post to a loop, with the eventfd that wakes it. One wake-up covers
/// all posts until the loop next reads the queue. A poster enqueues, then checks the wake-up flag; the loop
/// clears the flag, then reads the queue. So every post is either seen or sends its own wake-up.
/// </summary>
internal sealed class LoopMailbox : IDisposable
{
    private readonly ConcurrentQueue<Letter> _letters = new();
    private readonly FileHandle _wake = PassedFiles.CreateEvent();
    private readonly int _limit;
    private int _wakeSent;
    private volatile bool _isClosed;

    /// <summary>Creates an empty mailbox.</summary>
    /// <param name="limit">Maximum queued actions.</param>
    public LoopMailbox(int limit) => _limit = limit;

    /// <summary>Readable when an action is queued.</summary>
    public FileHandle WakeFile => _wake;

    /// <summary>Whether new actions are refused.</summary>
    public bool IsClosed => _isClosed;

    /// <summary>Queues an action; false when the mailbox is full or closed.</summary>
    /// <param name="action">Runs on the loop's thread.</param>
    /// <param name="abandon">Runs instead, on any thread, if the loop ends first; may be null.</param>
    public bool TryAdd(Action action, Action? abandon)
    {
        if (_isClosed || _letters.Count >= _limit)
        {
            return false;
        }

        _letters.Enqueue(new Letter(action, abandon));
        if (Interlocked.Exchange(ref _wakeSent, 1) == 0)
        {
            Wake();
        }

        if (_isClosed)
        {
            Abandon(); // The loop ended meanwhile and may have missed this action.
        }

        return true;
    }

    /// <summary>
    /// Runs the actions queued so far. Actions that these post wait for the next round, after the completions
    /// and timers. Returns how many ran.
    /// </summary>
    public int Run()
    {
        if (Volatile.Read(ref _wakeSent) == 0)
        {
            return 0;
        }

        Volatile.Write(ref _wakeSent, 0);
        Interlocked.MemoryBarrier();
        int waiting = _letters.Count;
        int count = 0;
        while (count < waiting && _letters.TryDequeue(out Letter letter))
        {
            count++;
            letter.Action();
        }

        return count;
    }

    /// <summary>Refuses new actions and abandons the queued ones.</summary>
    public void Dispose()
    {
        _isClosed = true;
        Interlocked.MemoryBarrier();
        Abandon();
        _wake.Dispose();
    }

    private void Abandon()
    {
        while (_letters.TryDequeue(out Letter letter))
        {
            letter.Abandon?.Invoke();
        }
    }

    // The loop's thread may close the descriptor concurrently. The reference keeps its number from being
    // reused for another file, which this write would corrupt.
    private void Wake()
    {
        bool isHeld = false;
        try
        {
            _wake.DangerousAddRef(ref isHeld);
            PassedFiles.Signal(_wake);
        }
        catch (ObjectDisposedException)
        {
            // There is no loop left to wake; the caller sees that the mailbox is closed.
        }
        finally
        {
            if (isHeld)
            {
                _wake.DangerousRelease();
            }
        }
    }

    private readonly record struct Letter(Action Action, Action? Abandon);
}
