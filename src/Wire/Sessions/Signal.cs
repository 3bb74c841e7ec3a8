using System.Threading.Tasks.Sources;

namespace Ublk.Wire.Sessions;

/// <summary>
/// An auto-reset event for one waiter, which continues inline on the thread that sets it. A signal without a
/// waiter is kept for the next wait. Used by one thread at a time; no allocation.
/// </summary>
public sealed class Signal : IValueTaskSource
{
    private ManualResetValueTaskSourceCore<bool> _source;
    private bool _isWaiting;
    private bool _isSet;

    /// <summary>Waits for the signal.</summary>
    public ValueTask WaitAsync()
    {
        if (_isSet)
        {
            _isSet = false;
            return default;
        }

        _source.Reset();
        _isWaiting = true;
        return new ValueTask(this, _source.Version);
    }

    /// <summary>Sets the signal.</summary>
    public void Set()
    {
        if (_isWaiting)
        {
            _isWaiting = false;
            _source.SetResult(true);
        }
        else
        {
            _isSet = true;
        }
    }

    /// <summary>Clears a pending signal.</summary>
    public void Clear() => _isSet = false;

    void IValueTaskSource.GetResult(short token) => _source.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource.GetStatus(short token) => _source.GetStatus(token);

    void IValueTaskSource.OnCompleted(
        Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _source.OnCompleted(continuation, state, token, flags);
}
