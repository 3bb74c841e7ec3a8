using System.Text.Json;
using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Logging;
using Ublk.Node.Volumes;
using Xunit;

namespace Ublk.Tests.Unit.Logging;

/// <summary>Levels, and the released lines of standard error.</summary>
public sealed class LogFormatTests
{
    [Fact]
    public void TextAndJournalLinesAreThoseOfTheRelease()
    {
        Assert.Equal("<6>qublk[1] volume db: hook: one two", LineOf(LogFormat.Journal));
        Assert.Matches(
            @"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z \S*info\S*: qublk\[1\] volume db: hook: one two$",
            LineOf(LogFormat.Text));
    }

    [Fact]
    public void JsonHasTheMembersOfTheRelease()
    {
        JsonElement line = JsonElement.Parse(LineOf(LogFormat.Json));
        Assert.Equal(
            ["Timestamp", "EventId", "LogLevel", "Category", "Message", "State"],
            line.EnumerateObject().Select(member => member.Name), StringComparer.Ordinal);
        Assert.Equal(
            """{"Volume":"db","Kind":"hook","Text":"one\ntwo",""" +
            """ "{OriginalFormat}":"volume {Volume}: {Kind}: {Text}"}""".TrimStart(),
            line.GetProperty("State").GetRawText());
    }

    [Theory]
    [InlineData("failover", "Volume")]
    [InlineData("node-silent", "Peer")]
    public void TheControllerNamesItsSubjectBesideItsText(string kind, string member)
    {
        using var log = new CapturedLog(LogFormat.Json);
        ControlLog.Noted(log.Log, new ControlNote(EventKinds.Named(kind), "db", "why"));
        JsonElement line = JsonElement.Parse(Assert.Single(log.Close()));
        Assert.Equal($"{kind}: why", line.GetProperty("Message").GetString());
        Assert.Equal("db", line.GetProperty("State").GetProperty(member).GetString());
    }

    [Fact]
    public void ALevelLastsForItsDurationAndLeavesLibrariesQuiet()
    {
        using var log = new CapturedLog();
        ILogger library = log.Logs.CreateLogger("DotNext.Net.Cluster");
        log.Log.LogDebug("before");
        log.Levels.Set(LogLevel.Debug, TimeSpan.FromMinutes(5));
        Assert.Equal(log.Time.GetUtcNow().AddMinutes(5), log.Levels.Until);
        log.Time.Advance(TimeSpan.FromSeconds(299));
        log.Log.LogDebug("during");
        library.LogInformation("heartbeat");
        library.LogWarning("trouble");
        log.Time.Advance(TimeSpan.FromSeconds(1));
        log.Log.LogDebug("after");
        Assert.Equal((LogLevel.Information, null), (log.Levels.Level, log.Levels.Until));

        log.Levels.Set(LogLevel.Error, duration: null);
        log.Time.Advance(TimeSpan.FromDays(400));
        log.Log.LogWarning("too little");
        Assert.Equal(["<7>qublk[0] during", "<4>DotNext.Net.Cluster[0] trouble"], log.Close());
    }

    private static string LineOf(LogFormat format)
    {
        using var log = new CapturedLog(format);
        VolumeLog.Said(log.Log, LogLevel.Information, "db", "hook", "one\ntwo");
        return Assert.Single(log.Close());
    }
}
