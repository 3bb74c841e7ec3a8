using System.Collections.Concurrent;
using System.Text;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using Ublk.Node.Logging;
using Xunit;

namespace Ublk.Tests.Unit.Logging;

/// <summary>The daemon's log with a clock and an output that a test controls.</summary>
internal sealed class CapturedLog : IDisposable
{
    private readonly ConcurrentQueue<string> _lines = [];
    private readonly DaemonLog _logs;

    public CapturedLog(LogFormat format = LogFormat.Journal)
    {
        Levels = new LogLevels(Time);
        _logs = new DaemonLog(Levels, LogOutput.Formatter(format, node: null), line =>
        {
            BeforeWrite();
            _lines.Enqueue(Encoding.UTF8.GetString(line.Text).TrimEnd('\n'));
        }, Time);
        Log = _logs.CreateLogger("qublk");
    }

    public FakeTimeProvider Time { get; } = new();

    public LogLevels Levels { get; }

    public ILogger Log { get; }

    public ILoggerFactory Logs => _logs;

    public Action BeforeWrite { get; set; } = () => { };

    public void WaitFor(string text) => Assert.True(
        SpinWait.SpinUntil(
            () => _lines.Any(line => line.Contains(text, StringComparison.Ordinal)), TimeSpan.FromMinutes(1)),
        $"no line has '{text}'");

    /// <summary>Ends the log as the daemon does, and returns all that was written.</summary>
    public string[] Close()
    {
        Dispose();
        return [.. _lines];
    }

    public void Dispose() => _logs.Dispose();
}
