using Microsoft.Extensions.Logging;

namespace Ublk.Node.Logging;

/// <summary>The daemon's loggers: a record passes the level and the rate limits, and is queued.</summary>
internal sealed class DaemonLog : ILoggerFactory
{
    private static readonly TimeSpan s_closeLimit = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();
    private readonly LogLimiter _limiter = new();
    private readonly LogLevels _levels;
    private readonly Func<LogRecord, LogLine> _format;
    private readonly TimeProvider _time;
    private readonly LogWriter _writer;
    private readonly ITimer _timer;
    private readonly long _start;
    private TimeSpan? _timerAt;

    /// <summary>Starts the log.</summary>
    /// <param name="format">Makes a record's line. Any thread.</param>
    /// <param name="write">Writes a line; it may block.</param>
    public DaemonLog(
        LogLevels levels, Func<LogRecord, LogLine> format, Action<LogLine> write, TimeProvider time)
    {
        (_levels, _format, _time, _start) = (levels, format, time, time.GetTimestamp());
        _writer = new LogWriter(write, lost => format(LossReport(lost)));
        _timer = time.CreateTimer(_ => OnTimer(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

        // A crash runs no finally block, and the records before it matter most.
        AppDomain.CurrentDomain.UnhandledException += OnCrash;
    }

    private TimeSpan Now => _time.GetElapsedTime(_start);

    public ILogger CreateLogger(string categoryName) => new Logger(this, categoryName);

    public void AddProvider(ILoggerProvider provider) =>
        throw new NotSupportedException("the daemon's log has one output");

    /// <summary>Reports what was left out, and writes what waits.</summary>
    public void Dispose()
    {
        AppDomain.CurrentDomain.UnhandledException -= OnCrash;
        Limit(write => _limiter.Advance(TimeSpan.MaxValue, write));
        _timer.Dispose();
        _writer.Close(s_closeLimit);
    }

    private static LogRecord LossReport(long lost) => new(
        LogLevel.Warning, "qublk", new EventId(71, "RecordsLost"),
        new LogValues($"lost {lost} records of this log, because its output was blocked",
            [new("Lost", lost)]),
        Failure: null);

    private void OnCrash(object sender, UnhandledExceptionEventArgs crash) => Dispose();

    private void OnTimer() => Limit(write =>
    {
        _timerAt = null;
        _limiter.Advance(Now, write);
    });

    private void Limit(Action<Action<LogRecord>> step)
    {
        var passed = new List<LogRecord>();
        lock (_lock)
        {
            step(passed.Add);
            if (_timerAt is null && _limiter.DueAt is { } due)
            {
                _timerAt = due;
                _ = _timer.Change(
                    TimeSpan.FromMilliseconds(Math.Max(0, (long)(due - Now).TotalMilliseconds) + 1),
                    Timeout.InfiniteTimeSpan);
            }
        }

        // Outside the lock: an exception's text can take long, and an I/O thread may want to log.
        passed.ForEach(record => _writer.Add(_format(record)));
    }

    private sealed class Logger(DaemonLog log, string category) : ILogger
    {
        // Below warnings, the libraries report every request and heartbeat.
        private readonly LogLevel _least = category.StartsWith("Microsoft", StringComparison.Ordinal) ||
            category.StartsWith("DotNext", StringComparison.Ordinal) ? LogLevel.Warning : LogLevel.Trace;

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) =>
            logLevel != LogLevel.None && logLevel >= _least && logLevel >= log._levels.Level;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (IsEnabled(logLevel))
            {
                // Copied, because generated messages reuse their state.
                var values = new LogValues(
                    formatter(state, exception),
                        [.. state as IEnumerable<KeyValuePair<string, object?>> ?? []]);
                var record = new LogRecord(logLevel, category, eventId, values, exception);
                log.Limit(write => log._limiter.Add(record, log.Now, write));
            }
        }
    }
}
