using System.Text.Json;
using Ublk.ControlPlane.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Schedules, the results of backups, and fillings in the cluster's state.</summary>
public sealed class ScheduleCommandTests
{
    private static readonly BackupScheduleRecord s_nightly = new()
    {
        Repository = "/repo", MinuteOfDay = 120, Node = 1, SinceMs = 5,
    };

    private readonly ClusterWorld _world = ClusterWorld.WithVolume();

    private VolumeRecord Volume => _world.State.Volume("v")!;

    private string Stored => JsonSerializer.Serialize(_world.State, MetadataJson.Default.ClusterState);

    [Fact]
    public void AVolumeWithoutSchedulesIsSettled() => Assert.True(ScheduleRules.IsSettled(Volume, null));

    [Fact]
    public void EverythingSurvivesBeingStored()
    {
        BackupScheduleRecord full = s_nightly with
        {
            Keep = new(1, 2, 3, 4), CredentialsFile = "/c", NamingKeyFile = "/n", Freezes = true,
            Trial = new() { RestoreKeyFile = "/k", CheckProgram = "/p", Scratch = "/s" },
        };
        _world.Done(new ScheduleBackups("v", full));
        _world.Done(new ScheduleSnapshots("v", new(24, 7, 4)));
        Record(BackupWork.Backup, 10);
        Record(BackupWork.Run, 11, "no room");
        Record(BackupWork.Trial, 12);
        VolumeRecord read =
            JsonSerializer.Deserialize(Stored, MetadataJson.Default.ClusterState)!.Volume("v")!;
        Assert.Equal(
            (full, new(24, 7, 4), Volume.Backups),
            (read.BackupSchedule, read.SnapshotSchedule, read.Backups));
    }

    [Theory]
    [InlineData(0, 0, 0)]
    [InlineData(-1, 5, 0)]
    [InlineData(100, 100, 1)]
    [InlineData(int.MaxValue, int.MaxValue, 3)]
    public void AnAbsurdSnapshotScheduleIsRefused(int hourly, int daily, int weekly) =>
        _world.Not(CommandStatus.Invalid, "1 to 200", new ScheduleSnapshots("v", new(hourly, daily, weekly)));

    [Fact]
    public void AnAbsurdBackupScheduleIsRefused()
    {
        foreach ((string problem, BackupScheduleRecord schedule) in new[]
        {
            ("not a repository", s_nightly with { Repository = "--relative" }),
            ("not a repository", s_nightly with { Repository = "/two\nlines" }),
            ("time of day", s_nightly with { MinuteOfDay = 1440 }),
            ("time of day", s_nightly with { SinceMs = long.MaxValue }),
            ("not all 0", s_nightly with { Keep = new(0, 0, 0, 0) }),
            ("0 to 10000", s_nightly with { Keep = new(1, -1, 0, 0) }),
            ("absolute path", s_nightly with { Trial = new() { CheckProgram = "fsck" } }),
        })
        {
            _world.Not(CommandStatus.Invalid, problem, new ScheduleBackups("v", schedule));
        }

        _world.Not(
            CommandStatus.NotFound, "no node 9", new ScheduleBackups("v", s_nightly with { Node = 9 }));
        _world.Not(CommandStatus.NotFound, "no volume w", new ScheduleBackups("w", s_nightly));
    }

    [Fact]
    public void ARunCountsOnceAndOnlyForItsRepository()
    {
        _world.Done(new ScheduleBackups("v", s_nightly));
        Record(BackupWork.Run, 10, "no room");
        Record(BackupWork.Run, 10, "no room");
        Record(BackupWork.Run, 20, "no room");
        _world.Done(new RecordBackup("v", Volume.Id, BackupWork.Run, new(30, "/other")));
        Assert.Equal((2, 20), (Volume.Backups!.FailedRuns, Volume.Backups.LastFailure!.AtMs));

        // A backup by hand is good, but does not say that the schedule works.
        Record(BackupWork.Backup, 40);
        Assert.Equal((2, null), (Volume.Backups.FailedRuns, Volume.Backups.LastFailure));
        Record(BackupWork.Run, 50);
        Assert.Equal((0, 40), (Volume.Backups.FailedRuns, Volume.Backups.LastGood!.AtMs));
    }

    [Fact]
    public void ANewScheduleForgetsOnlyAFailedOrUnrelatedLastRun()
    {
        _world.Done(new ScheduleBackups("v", s_nightly));
        foreach ((string? problem, BackupScheduleRecord next, bool isKept) in new[]
        {
            (null, s_nightly with { MinuteOfDay = 60 }, true),
            ("no room", s_nightly with { SinceMs = 6 }, false),
            ((string?)null, s_nightly with { Node = 2 }, false),
            (null, s_nightly with { Node = 2, Repository = "/other" }, false),
        })
        {
            Record(BackupWork.Run, 10, problem);
            Assert.Equal(problem is null,
                ScheduleRules.IsSettled(Volume, Volume.BackupSchedule! with { SinceMs = 9 }));
            _world.Done(new ScheduleBackups("v", next));
            Assert.Equal((isKept, 0), (Volume.Backups!.LastRun is not null, Volume.Backups.FailedRuns));
        }
    }

    [Fact]
    public void AResultIsNotForAnotherVolumeOfTheSameName()
    {
        _world.Not(CommandStatus.NotFound, "another volume's",
            new RecordBackup("v", ClusterWorld.Id(2), BackupWork.Backup, new(1, "/repo")));
        _world.Not(CommandStatus.Invalid, "needs a time",
            new RecordBackup("v", Volume.Id, BackupWork.Backup, new(-1, "/repo")));
    }

    [Theory]
    [InlineData("")]
    [InlineData("two\nlines\0")]
    [InlineData("\ud83d\ude00")]
    public void AnyMessageCanBeRecorded(string part)
    {
        Record(BackupWork.Trial, 1, ScheduleRules.Fitted(string.Concat(Enumerable.Repeat(part, 2000))));
        Assert.NotEmpty(Volume.Backups!.LastTrial!.Problem!);
    }

    [Fact]
    public void AVolumeGetsNoFrontendBeforeItIsFilled()
    {
        CreateVolume create = ClusterWorld.Volume("w", 1, 2, 3) with { Filling = "/disk.img" };
        _world.Done(create);
        _world.Not(CommandStatus.Refused, "not ready", new EndFilling("w", create.Id));
        _world.Done(new ChangeVolume("w", _world.Version("w")) { Standing = VolumeStanding.Ready });
        var attach = new AttachVolume("w", 1, 11, 0, 0) { Nbd = "/a" };
        _world.Not(CommandStatus.Refused, "not yet filled from /disk.img", attach);
        _world.Not(CommandStatus.NotFound, "another volume's", new EndFilling("w", Volume.Id));
        _world.Done(new EndFilling("w", create.Id));
        _world.Done(attach);
    }

    private void Record(BackupWork work, long atMs, string? problem = null) => _world.Done(
        new RecordBackup("v", Volume.Id, work, new BackupResultRecord(atMs, "/repo") { Problem = problem }));
}
