using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>The commands about snapshots, from their words to what is printed.</summary>
public sealed class SnapshotCommandTests
{
    [Theory]
    [InlineData("snapshot create web", "take {'volumes':['web'],'freeze':false,'local':false}")]
    [InlineData("snapshot create web,db log --name n --freeze --local --node b",
        "take {'volumes':['web','db','log'],'name':'n','freeze':true,'local':true,'node':'b'}")]
    [InlineData("snapshot list web", "snapshots web")]
    [InlineData("snapshot delete web@monday --yes", "delete web@monday")]
    [InlineData("node drain a --drop-snapshots", "drain a dropping")]
    [InlineData("volume remove-replica web 2 --yes --drop-snapshots",
        "give up web 2 {'writeQuorum':0,'dropSnapshots':true}")]
    [InlineData("volume replace-replica web 2 --drop-snapshots",
        "replace web 2 {'writeQuorum':0,'dropSnapshots':true}")]
    public async Task WordsBecomeTheRequest(string line, string call)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        Assert.Equal(0, (await host.RunAsync(line)).Code);
        Assert.Contains(call, host.Operations.Calls, StringComparer.Ordinal);
    }

    [Theory]
    [InlineData("snapshot create web,web", "each volume once")]
    [InlineData("snapshot create web,", "volume: ")]
    [InlineData("snapshot create web@monday", "qublk snapshot create web --name monday")]
    [InlineData("snapshot create web --name Monday", "snapshot: ")]
    [InlineData("snapshot create web --if-not-exists", "needs --name")]
    [InlineData("snapshot show web", "use VOLUME@NAME")]
    [InlineData("snapshot show web@a@b", "use VOLUME@NAME")]
    [InlineData("snapshot delete web@ --yes", "snapshot: ")]
    [InlineData("snapshot delete web@monday", "--yes")]
    public async Task WrongWordsChangeNothing(string line, string advice)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult result = await host.RunAsync(line);
        Assert.Contains(advice, result.Error);
        Assert.Equal(2, result.Code);
        Assert.Empty(host.Operations.Calls);
    }

    [Theory]
    [InlineData("", "}")]
    [InlineData("--drop-snapshots", ",'dropSnapshots':true}")]
    public async Task ApplyGivesUpSnapshotsOnlyIfItIsTold(string option, string end)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Cluster = Samples.Cluster() with
        {
            Jobs = [], Volumes = [Samples.Volume() with { Failover = FailoverPolicy.Manual }],
        };
        _ = await host.RunAsync($"apply - --yes --no-wait {option}", "volumes: [{name: web, nodes: [a]}]");
        Assert.Contains(
            $"give up web 2 {{'writeQuorum':1{end}", host.Operations.Calls, StringComparer.Ordinal);
    }

    [Fact]
    public async Task TheListNamesSilentNodesAndIsNoPromiseOfABackup()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Stored = host.Operations.Stored with { Unanswered = ["c"] };
        CommandResult result = await host.RunAsync("snapshot list");
        Assert.Equal("""
            SNAPSHOT   TAKEN                NODE SIZE   OWN SPACE CONSISTENCY KIND   STATE
            web@monday 2031-02-03 04:05:06Z b    10 GiB 3 MiB     crash       manual -
            """, result.Output);
        Assert.Contains("a snapshot is not a backup", result.Error);
        Assert.Contains("node c did not answer", result.Error);
        Assert.Contains(FakeOperations.Mark, (await host.RunAsync("snapshot show web@monday")).Output);
    }

    [Theory]
    [InlineData("create web --name monday --if-not-exists", false)]
    [InlineData("create web --name friday --if-not-exists", true)]
    [InlineData("delete web@monday --yes --if-exists", true)]
    [InlineData("delete web@friday --yes --if-exists", false)]
    [InlineData("delete gone@friday --yes --if-exists", false)]
    public async Task AScriptLearnsWhetherItChangedSomething(string line, bool isChanged)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult result = await host.RunAsync($"snapshot {line} --json");
        Assert.Equal((0, ""), (result.Code, result.Error));
        Assert.Equal(isChanged, JsonElement.Parse(result.Output).GetProperty("changed").GetBoolean());
    }

    [Theory]
    [InlineData("web --freeze", "consistency")]
    [InlineData("web --node a", "node")]
    [InlineData("web db", "group")]
    public async Task AnotherSnapshotOfThatNameIsNotTakenForTheWantedOne(string words, string difference)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult result = await host.RunAsync($"snapshot create {words} --name monday --if-not-exists");
        Assert.Contains(difference, result.Error);
        Assert.Equal(6, result.Code);
        Assert.Equal(["snapshot web@monday"], host.Operations.Calls);
    }

    [Fact]
    public async Task ASnapshotIsNotCalledGoneWhileANodeIsSilent()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Stored = new SnapshotsView([], ["c"]);
        Assert.Equal(5, (await host.RunAsync("snapshot delete web@monday --yes --if-exists")).Code);
    }

    [Fact]
    public async Task StatusAndVolumeShowTellOfBackups()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        var good = new BackupOutcome { Repository = "/b", Backup = "web/1", At = Samples.Later };
        VolumeView web = Samples.Volume() with
        {
            SnapshotSchedule = new(24, 0, 4), LastBackup = good,
            LastTrialRestore = good with { IsTrial = true, Problem = "fsck" },
            BackupSchedule = new() { Repository = "/b", At = "02:30", Node = "a", KeepDaily = 7 },
            LastBackupFailure =
                new() { Repository = "/b", At = Samples.Later.AddDays(1), Problem = "no room" },
        };
        var results = new ScheduledBackupsView("/b", IsOverdue: false)
        {
            LastBackup = good, LastFailure = web.LastBackupFailure, LastTrialRestore = web.LastTrialRestore,
        };
        web = host.Operations.Answer = web with { ScheduledBackups = [results] };
        host.Operations.Cluster =
            Samples.Cluster() with { Volumes = [web, Samples.Volume() with { Name = "db" }] };
        Assert.Contains("""
            VOLUME LAST GOOD BACKUP     TRIAL RESTORE               SCHEDULE       REPOSITORY
            web    2031-02-03 04:05:06Z 2031-02-03 04:05:06Z failed 02:30 UTC on a /b
            db     never                -                           -              -
            the last backup of web failed at 2031-02-04 04:05:06Z: no room
            the last trial restore of web failed at 2031-02-03 04:05:06Z: fsck
            """, (await host.RunAsync("status")).Output);
        Assert.Contains("""
            snapshots      keeps 24 hourly, 4 weekly
            backups        daily at 02:30 UTC by node a to /b; keeps 7 daily
            last backup    2031-02-03 04:05:06Z, web/1 in /b
            failed backup  2031-02-04 04:05:06Z, to /b, failed: no room
            trial restore  2031-02-03 04:05:06Z, web/1 in /b, failed: fsck
            """, (await host.RunAsync("volume show web")).Output);
    }

    [Fact]
    public async Task AVolumeThatIsFillingIsNotOfferedForUse()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Answer = Samples.Volume() with { Filling = "db@monday", Attachment = null };
        string shown = (await host.RunAsync("volume show web")).Output;
        Assert.Contains("not yet filled from db@monday", shown);
        Assert.DoesNotContain("qublk volume attach", shown);
    }
}
