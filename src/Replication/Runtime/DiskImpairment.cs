using Ublk.Uring.Native;

namespace Ublk.Replication.Runtime;

/// <summary>
/// A drill's fault in the image I/O of one replica: operations are delayed, and may then fail. It ends by
/// itself at its deadline. Any thread.
/// </summary>
/// <param name="delay">How long each operation waits, on a timer of the loop.</param>
/// <param name="error">The error number that it then gets; 0 lets it run.</param>
/// <param name="deadlineNs">When the fault ends, by <see cref="BootClock"/>.</param>
public sealed class DiskImpairment(TimeSpan delay, int error, long deadlineNs)
{
    private volatile bool _isEnded;
    private int _begun;
    private int _finished;

    /// <summary>How long each operation waits.</summary>
    public TimeSpan Delay => delay;

    /// <summary>Whether new operations are hit.</summary>
    public bool IsInForce => !_isEnded && BootClock.NowNs < deadlineNs;

    /// <summary>Operations that were delayed or failed.</summary>
    public int Hits => Volatile.Read(ref _finished);

    /// <summary>Whether it has ended, and no operation waits any more.</summary>
    public bool IsOver => !IsInForce && Hits == Volatile.Read(ref _begun);

    /// <summary>Ends the fault before its deadline.</summary>
    public void End() => _isEnded = true;

    internal void BeginHit() => Interlocked.Increment(ref _begun);

    /// <summary>Returns the operation's error number, or 0.</summary>
    internal int FinishHit()
    {
        _ = Interlocked.Increment(ref _finished);
        return error;
    }
}
