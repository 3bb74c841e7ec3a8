namespace Ublk.Node.Common;

/// <summary>
/// Keeps a service manager told of what the process does, from its start to its end, and asks for more time
/// than the unit gives while it starts and ends (sd_notify(3), EXTEND_TIMEOUT_USEC). Any thread.
/// </summary>
internal sealed class ServiceReport : IDisposable
{
    /// <summary>An end that takes longer, 10 min, is cut off by the manager: hosts have to go down.</summary>
    public static readonly TimeSpan LongestEnd = TimeSpan.FromMinutes(10);

    // On a busy host many words may be late before the time asked for is over.
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_asked = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private readonly ServiceNotifier _manager;
    private readonly TimeProvider _time;
    private readonly ITimer _timer;
    private Func<string> _status;
    private TimeSpan _needs = TimeSpan.MaxValue;
    private long _began;
    private string? _told;

    /// <summary>The process starts, and is not cut off however long that takes.</summary>
    /// <param name="manager">Hears it.</param>
    /// <param name="status">What it does first, for people.</param>
    /// <param name="time">Clock.</param>
    public ServiceReport(ServiceNotifier manager, string status, TimeProvider time)
    {
        _manager = manager;
        _time = time;
        _status = () => status;
        _began = time.GetTimestamp();
        Tell();
        _timer = time.CreateTimer(_ => Tell(), null, s_period, s_period);
    }

    /// <summary>The start goes on with something else.</summary>
    /// <param name="status">What it does now.</param>
    public void Recover(string status) => Change(() => status, TimeSpan.MaxValue);

    /// <summary>All is up.</summary>
    /// <param name="status">What it does; asked every second.</param>
    public void Serve(Func<string> status)
    {
        Change(status, needs: TimeSpan.Zero);
        _manager.Ready();
    }

    /// <summary>The process ends in order.</summary>
    /// <param name="status">What is left to do.</param>
    public void End(string status)
    {
        _manager.Stopping();
        Change(() => status, LongestEnd);
    }

    /// <inheritdoc/>
    public void Dispose() => _timer.Dispose();

    private void Change(Func<string> status, TimeSpan needs)
    {
        lock (_lock)
        {
            _status = status;
            _needs = needs;
            _began = _time.GetTimestamp();
            Tell();
        }
    }

    private void Tell()
    {
        lock (_lock)
        {
            string status = _status();
            if (status != _told)
            {
                _told = _manager.Status(status) ? status : null;
            }

            if (_time.GetElapsedTime(_began) < _needs)
            {
                _manager.AskForTime(s_asked);
            }
        }
    }
}
