using Ublk.Cli;
using Ublk.Cli.Apply;
using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Apply;

/// <summary>Schedules in a volume file.</summary>
public sealed class ScheduleFileTests
{
    private static readonly NamedSchedule[] s_full =
    [
        new()
        {
            Name = "gold", Volumes = ["db"], Selector = "a=b,c!=d",
            Snapshots = new(1, 2, 3) { Monthly = 4, Yearly = 5 },
        },
        new()
        {
            Name = "gold", Volumes = [], Selector = "backup!=no", Backups = new()
            {
                Repository = "s3://bucket/x", At = "03:30", TimeZone = "Europe/Berlin", Every = Period.Week,
                KeepLast = 1, KeepHourly = 2, KeepDaily = 3, KeepWeekly = 4, KeepMonthly = 5, KeepYearly = 6,
                LimitBytesPerSecond = 10 << 20, Freeze = true, TrialRestore = true, CheckProgram = "/c",
                Scratch = "/s", KeyFile = "/k", NamingKeyFile = "/n", CredentialsFile = "/r",
            },
        },
    ];

    public static string Example => VolumeExport.Of([], false, named: s_full);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AnExportHasEverySetting(bool isJson)
    {
        IReadOnlyList<VolumeSpec> read =
            VolumeFile.Parse("f", VolumeExport.Of([], isJson, named: s_full)).Volumes;
        Assert.Equivalent(s_full, read.Select(one => one.Schedule).ToArray(), strict: true);
    }

    [Fact]
    public void TheKeysAreOptionsOfTheCommands() => Assert.All(s_full, one => Assert.Empty(
        QublkCommand.Instance.Check(ScheduleWords.LineOf(one).Replace("'", "").Split(' ')[1..])));

    [Theory]
    [InlineData("snapshot-schedules: [{volumes: [a, b], daily: 1}]", "write one volume, or add a name")]
    [InlineData("snapshot-schedules: [{volumes: a}]", "keeps 1 to 200 snapshots")]
    [InlineData("snapshot-schedules: [{volumes: a, daily: 1}, {volumes: a, daily: 2}]", "described twice")]
    [InlineData("snapshot-schedules: [{name: n, daily: 1}]", "name a volume, or give a selector")]
    [InlineData("snapshot-schedules: [{volumes: a, repository: /r}]", "no key 'repository'")]
    [InlineData("snapshot-schedules: daily", "write a list")]
    [InlineData("backup-schedules: [{volumes: a}]", "is not a repository")]
    [InlineData("backup-schedules: [{volumes: a, repository: /r, at: 25:00}]", "is not a time of day")]
    [InlineData("backup-schedules: [{volumes: a, repository: /r, time-zone: ../x}]", "is not a time zone")]
    [InlineData("backup-schedules: [{volumes: a, repository: /r, limit-bandwidth: 1K}]", "at least 64")]
    public void WhatIsWrongIsNamed(string text, string words) =>
        Assert.Contains(words, Assert.Throws<CommandException>(() => VolumeFile.Parse("f", text)).Message);
}
