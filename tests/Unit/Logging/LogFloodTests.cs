using Microsoft.Extensions.Logging;
using Ublk.Node.Logging;
using Ublk.Node.Volumes;
using Xunit;

namespace Ublk.Tests.Unit.Logging;

/// <summary>Too many records, and outputs that take none.</summary>
public sealed class LogFloodTests : IDisposable
{
    private const string Full = "<4>qublk[2] volume db: replica 1 is full";

    private readonly CapturedLog _log = new();

    public void Dispose() => _log.Dispose();

    [Fact]
    public void AFloodThatJustEndsIsReportedAfterItsPeriod()
    {
        VolumeLog.Warned(_log.Log, "other", "its period ends first");
        _log.Time.Advance(TimeSpan.FromSeconds(20));
        Flood(1000);
        _log.Time.Advance(TimeSpan.FromSeconds(41));
        _log.Time.Advance(TimeSpan.FromSeconds(20));
        _log.WaitFor("left out");

        Flood(1);
        Assert.Equal(
            [
                .. Enumerable.Repeat(Full, LogLimiter.Burst),
                "<4>qublk[70] left out 990 more like this; the last: volume db: replica 1 is full", Full,
            ],
            _log.Close()[1..]);
    }

    [Fact]
    public void AFloodSuppressesNoOtherMessage()
    {
        Flood(100);
        VolumeLog.Warned(_log.Log, "db", "replica 2 is full");
        VolumeLog.Warned(_log.Log, "db2", "replica 1 is full");
        for (int i = 0; i < 100; i++)
        {
            VolumeLog.Warned(_log.Log, "db", $"node node1 is late by {i}.5 s in session {i * 7919:x16}");
            VolumeLog.Failed(_log.Log, "db", new IOException("disk"));
        }

        VolumeLog.Warned(_log.Log, "db", "node node2 is late by 1.5 s in session 00000000000000ab");
        VolumeLog.Failed(_log.Log, "db", new IOException("network"));
        string[] lines = _log.Close();

        int Count(string text) => lines.Count(line =>
            line.Contains(text, StringComparison.Ordinal) &&
            !line.Contains("left out", StringComparison.Ordinal));
        Assert.All(["replica 2", "db2", "node2", "network"], text => Assert.Equal(1, Count(text)));
        Assert.Equal(LogLimiter.Burst + LogLimiter.Variants, Count("node1"));
        Assert.Equal(LogLimiter.Burst, Count("disk"));

        // The exit reports what no period has reported yet.
        Assert.Equal(
            ["90", "70", "90"], lines[^3..].Select(line => line.Split(' ')[3]), StringComparer.Ordinal);
    }

    [Theory]
    [InlineData(LogLevel.Debug)]
    [InlineData(LogLevel.Critical)]
    public void DebugAndCriticalRecordsAreNotLimited(LogLevel level)
    {
        _log.Levels.Set(LogLevel.Debug, duration: null);
        for (int i = 0; i < 100; i++)
        {
            LogValues.Log(_log.Log, level, default, "again", failure: null);
        }

        Assert.Equal(100, _log.Close().Length);
    }

    [Fact]
    public void AFullLimiterEvictsTheOldestKindAndReportsItsCount()
    {
        Flood(15);
        for (int i = 0; i < LogLimiter.MaxKinds; i++)
        {
            VolumeLog.Warned(_log.Log, $"v{i}", "is full");
        }

        Flood(1);
        string[] lines = _log.Close();
        Assert.Equal(LogLimiter.Burst + LogLimiter.MaxKinds + 2, lines.Length);
        Assert.StartsWith("<4>qublk[70] left out 5 ", lines[^3], StringComparison.Ordinal);
        Assert.Equal(Full, lines[^1]);
    }

    [Fact]
    public void AStuckOutputBlocksNobodyAndLosesWarningsLast()
    {
        const int Records = 1000;
        using var open = new ManualResetEventSlim();
        _log.BeforeWrite = () => open.Wait();
        string text = new('x', 10_000);
        for (int i = 0; i < Records; i++)
        {
            string volume = $"v{i}";
            VolumeLog.Said(_log.Log, LogLevel.Information, volume, "hook", text);
        }

        VolumeLog.Warned(_log.Log, "db", text);
        open.Set();
        _log.WaitFor("lost");
        string[] lines = _log.Close();
        Assert.InRange(lines.Sum(line => line.Length), LogWriter.MaxBytes / 2, LogWriter.MaxBytes);
        Assert.StartsWith("<4>qublk[2] volume db", lines[^2], StringComparison.Ordinal);
        Assert.StartsWith(
            $"<4>qublk[71] lost {Records - (lines.Length - 2)} records", lines[^1], StringComparison.Ordinal);
    }

    [Fact]
    public void AFullDiskCostsOnlyTheRecordsOfThatTime()
    {
        int writes = 0;
        _log.BeforeWrite = () =>
        {
            if (++writes <= 3)
            {
                throw new IOException("No space left on device");
            }
        };
        Flood(4);
        Assert.Equal(
            [Full, "<4>qublk[71] lost 3 records of this log, because its output was blocked"], _log.Close());
    }

    private void Flood(int records)
    {
        for (int i = 0; i < records; i++)
        {
            VolumeLog.Warned(_log.Log, "db", "replica 1 is full");
        }
    }
}
