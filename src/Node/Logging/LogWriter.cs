namespace Ublk.Node.Logging;

/// <summary>
/// Writes lines on a thread of its own, so that no caller waits for a reader or a disk. While its queue is
/// full, lines are lost and counted. Any thread.
/// </summary>
internal sealed class LogWriter
{
    /// <summary>How much may wait. The last quarter is kept for warnings and errors.</summary>
    public const int MaxBytes = 4 << 20;

    private readonly object _lock = new();
    private readonly Queue<LogLine> _lines = [];
    private readonly Action<LogLine> _write;
    private readonly Func<long, LogLine> _lossReport;
    private readonly Thread _thread;
    private int _bytes;
    private long _lost;
    private bool _isClosed;

    /// <summary>Starts the thread.</summary>
    /// <param name="write">Writes a line. It may block, and throw an IOException.</param>
    /// <param name="lossReport">Makes the line that says how many were lost.</param>
    public LogWriter(Action<LogLine> write, Func<long, LogLine> lossReport)
    {
        (_write, _lossReport) = (write, lossReport);
        _thread = new Thread(Run) { Name = "log", IsBackground = true };
        _thread.Start();
    }

    public void Add(LogLine line)
    {
        lock (_lock)
        {
            if (_bytes + line.Bytes > (line.IsTrouble ? MaxBytes : MaxBytes / 4 * 3))
            {
                _ = Interlocked.Increment(ref _lost);
                return;
            }

            _bytes += line.Bytes;
            _lines.Enqueue(line);
            Monitor.Pulse(_lock);
        }
    }

    /// <summary>Writes what waits, and ends the thread.</summary>
    /// <param name="limit">The longest wait; the output may be stuck.</param>
    public void Close(TimeSpan limit)
    {
        lock (_lock)
        {
            _isClosed = true;
            Monitor.Pulse(_lock);
        }

        _ = _thread.Join(limit);
    }

    private void Run()
    {
        while (Next() is { } line)
        {
            if (!TryWrite(line))
            {
                _ = Interlocked.Increment(ref _lost);
            }
            else if (Interlocked.Read(ref _lost) is > 0 and long lost && IsEmpty() &&
                TryWrite(_lossReport(lost)))
            {
                _ = Interlocked.Add(ref _lost, -lost);
            }
        }
    }

    private bool IsEmpty()
    {
        lock (_lock)
        {
            return _lines.Count == 0;
        }
    }

    private LogLine? Next()
    {
        lock (_lock)
        {
            while (_lines.Count == 0 && !_isClosed)
            {
                _ = Monitor.Wait(_lock);
            }

            _bytes -= _lines.TryDequeue(out LogLine? line) ? line.Bytes : 0;
            return line;
        }
    }

    private bool TryWrite(LogLine line)
    {
        try
        {
            _write(line);
            return true;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // A full disk, or a closed descriptor.
            return false;
        }
    }
}
