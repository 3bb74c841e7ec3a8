using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Monitoring.Conditions;
using Ublk.Node.Snapshots.Scheduling;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Scheduling;

/// <summary>The backup scheduler on the real metadata commands, through years of simulated time.</summary>
public sealed class BackupSchedulerTests : IDisposable
{
    private static readonly DateTimeOffset s_start = new(2026, 1, 20, 10, 0, 0, TimeSpan.Zero);
    private static readonly TimeSpan s_minute = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);
    private static readonly TimeSpan s_day = TimeSpan.FromDays(1);

    private readonly ClusterWorld _world = ClusterWorld.WithVolume();
    private readonly SetClock _clock = new(s_start);
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-schedule-");
    private readonly List<(DateTimeOffset At, BackupOrder Order)> _orders = [];
    private readonly List<string> _events = [];
    private readonly BackupScheduler _scheduler;
    private readonly WorldMetadata _metadata;
    private JobProgressReport? _shown;
    private bool _isUpgrading;
    private string? _failing;
    private string? _failingVolume;
    private string? _hanging;
    private long _spareBytes = long.MaxValue;

    public BackupSchedulerTests()
    {
        _metadata = new(_world);
        _scheduler = new BackupScheduler(
            _metadata,
            new BackupSchedulerContext(
                1, () => [new("data", Scratch, _spareBytes, IsEncrypted: false)], RunAsync,
                note => _events.Add(note.Kind.Name), progress => _shown = progress),
            _clock);
        Set(schedule => schedule);
    }

    private ScheduledBackup Own => new(Volume, Volume.BackupSchedule!);

    private VolumeRecord Volume => _world.State.Volume("v")!;

    private string Scratch => Path.Combine(_directory.FullName, "trial");

    private long NowMs => _clock.Now.ToUnixTimeMilliseconds();

    public void Dispose() => _directory.Delete(recursive: true);

    [Fact]
    public async Task ThreeYearsHaveABackupEachNightAndATrialEachMonth()
    {
        await PassAsync(s_start.AddYears(3) - s_start, s_hour);
        DateTimeOffset night = s_start.AddHours(16);
        Assert.Equal(
            [s_start, .. Enumerable.Range(0, 1096).Select(day => night.AddDays(day))], TimesOf("run"));
        Assert.Equal(TimesOf("run"), TimesOf("prune"));
        Assert.Equal(
            [s_start, .. Enumerable.Range(1, 36).Select(month => night.AddDays(-20).AddMonths(month))],
            TimesOf("verify"));
        Assert.Equal(
            ["backup-done", "trial-passed"], _events.Distinct(StringComparer.Ordinal),
            StringComparer.Ordinal);
    }

    [Theory]
    [InlineData("Europe/Berlin", 150, "2026-03-27", "27 01:30, 28 01:30, 29 01:30, 30 00:30")]
    [InlineData("Europe/Berlin", 150, "2026-10-23", "23 00:30, 24 00:30, 25 01:30, 26 01:30")]
    [InlineData("Asia/Kolkata", 120, "2026-10-23", "23 20:30, 24 20:30, 25 20:30, 26 20:30")]
    public async Task AChangeOfTheClocksNeitherSkipsNorRepeatsANight(
        string zone, int minute, string day, string times)
    {
        _clock.Now = DateTimeOffset.Parse($"{day}T00:00Z");
        Set(schedule => schedule with { TimeZone = zone, MinuteOfDay = minute });
        await PassAsync(s_day * 4, s_minute * 30);
        Assert.Equal(times, string.Join(", ", TimesOf("run").Skip(1).Select(at => $"{at:dd HH:mm}")));
    }

    [Fact]
    public async Task BackupsGoOnWithoutAJobUntilTheLevelHasRisen()
    {
        _isUpgrading = true;
        Assert.Equal(["run v", "prune v", "verify v"], await RoundAsync());
        Assert.Empty(_world.State.Jobs);
    }

    [Fact]
    public async Task ACancelledRoundWaitsForItsTimeUnlessItIsAskedFor()
    {
        AddToAll("db");
        _hanging = "run";
        Task working = WorkAsync();
        Assert.Equal(new JobProgressReport(1, "backing up db and v", 0.5), _shown);
        _ = _metadata.Done(new EndJobStep(1, 0, JobRecord.Cancelled, 1) { Cancels = true });
        await working;
        (_hanging, _clock.Now) = (null, s_start.AddHours(15));
        Assert.Empty(await RoundAsync());
        Assert.Equal((null, "job 1 was cancelled"), (_shown, Volume.NamedBackups!["all"].LastRun!.Problem));

        _ = _metadata.Done(new BeginJob(JobRecord.Of(
            JobKind.Backup, "a", "asked", [new(JobStepKind.Backup, "") { Node = 1, Schedule = "all" }])));
        Assert.Equal(["run db,v", "prune db"], await RoundAsync());
        Assert.Equal(
            (0, "backed up db and v"), (_world.State.Jobs[^1].ExitCode, _world.State.Jobs[^1].Result));
        _clock.Now += s_hour;
        Assert.Equal(["run db,v", "prune db"], await RoundAsync());
        Assert.Equal([1ul, 2ul, 3ul], _world.State.Jobs.Select(job => job.Id));
    }

    [Fact]
    public async Task TheVolumesThatAScheduleNamesAreOneGroupAndARepositoryIsPrunedOnce()
    {
        List<string> ids = [];
        foreach (string name in (string[])["db", "log"])
        {
            _world.Done(ClusterWorld.Volume(name, 1, 2, 3));
            _world.Done(new ChangeVolume(name, _world.Version(name)) { Standing = VolumeStanding.Ready });
            ids.Add(_world.State.Volume(name)!.Id);
        }

        _world.Done(new SetSchedule("app", true, new ScheduleRecord("app", ids, null)
        {
            Backups = Volume.BackupSchedule! with { Name = "app" },
        }));
        Assert.Equal(["run db,log", "run v", "prune db", "verify db", "verify v"], await RoundAsync());
        Assert.Equal(3, _orders[2].Order.Groups[0].Length);

        _clock.Now += s_day;
        _failingVolume = "log";
        Assert.Equal(["run db,log", "run db", "run log", "prune db", "run v", "prune v"], await RoundAsync());
        BackupHistory history = _world.State.Volume("db")!.NamedBackups!["app"];
        Assert.StartsWith("db and log were not backed up at one moment", history.LastRun!.Problem);
        Assert.Equal(NowMs, history.LastGood!.AtMs);
    }

    [Fact]
    public async Task ASelectorTakesOneMomentAndAFailingVolumeCostsTheOthersOneMoreBackup()
    {
        AddToAll("db", "log");
        Assert.Equal(["run db,log,v", "prune db"], await RoundAsync());

        _clock.Now += s_day;
        _failingVolume = "log";
        Assert.Equal(["run db,log,v", "run log", "prune db"], await RoundAsync());
        Assert.Null(_world.State.Volume("db")!.NamedBackups!["all"].LastRun!.Problem);
        _clock.Now += s_hour;
        Assert.Equal(["run db,log,v", "run log", "prune db"], await RoundAsync());
        _clock.Now += s_hour;
        Assert.Equal(["run log"], await RoundAsync());
    }

    [Fact]
    public async Task VolumesThatCannotBeCutTogetherGetOneBackupANight()
    {
        AddToAll("db");
        _failing = "together";
        string[] apart = ["run db,v", "run db", "run v", "prune db"];
        Assert.Equal(apart, await RoundAsync());
        Assert.Contains("not at one moment", Volume.NamedBackups!["all"].LastRun!.Problem);
        _clock.Now += s_hour;
        Assert.Equal(apart, await RoundAsync());
        _clock.Now += s_hour;
        Assert.Empty(await RoundAsync());
    }

    [Fact]
    public async Task ALostBackupStaysLostWhenTheNextRunFails()
    {
        await PassAsync(s_minute, s_minute);
        _world.Done(new RecordBackup(
            "v", Volume.Id, BackupWork.Backup, Volume.Backups!.LastGood! with { Problem = "it is damaged" }));
        _failing = "run";
        await PassAsync(s_day, s_hour);
        Assert.Null(Own.LastGood);
    }

    [Fact]
    public void TooManyVolumesAreCutByHost()
    {
        static AttachmentRecord On(uint node) => new() { Node = node, Nonce = 1, Epoch = 1, IsDevice = true };
        AddToAll([.. Enumerable.Range(10, 20).Select(number => $"vm{number}")]);
        ScheduledBackup[][] groups =
        [
            .. BackupGroups.OfNode(_world.State, 1).Select((one, place) => (ScheduledBackup[])
                [place == 0 ? one
                    : new(one.Volume with { Attachment = On(place < 19 ? 1u : 2u) }, one.Schedule)]),
        ];
        Assert.Equal([1, 16, 2, 2], BackupGroups.ByMoment(groups).Select(moment => moment.Length));
    }

    [Fact]
    public async Task ABackupInAnotherRepositoryDoesNotCountForTheSchedule()
    {
        _failing = "run";
        await PassAsync(s_day * 2, s_hour);
        _world.Done(new RecordBackup("v", Volume.Id, BackupWork.Backup, new(NowMs, "/elsewhere")));
        Assert.True(Own.IsOverdue(NowMs));
    }

    [Fact]
    public async Task AFailedRunIsRetriedFourTimesADayAndPrunesNothing()
    {
        _failing = "run";
        await PassAsync(s_day, s_minute);
        Assert.Equal(
            "10:00 10:05 10:20 11:05 13:20 02:00 02:05 02:20 03:05 05:20",
            string.Join(' ', _orders.Select(one => $"{one.At:HH:mm}")));
        Assert.Equal("it broke", Volume.Backups!.LastFailure!.Problem);

        _failing = null;
        Set(schedule => schedule);
        await PassAsync(s_minute, s_minute);
        Assert.Equal(["backup-failed", "backup-resumed", "trial-passed"], _events[^3..]);
    }

    [Fact]
    public async Task AFailedPruningIsAFailureButTheBackupCounts()
    {
        _failing = "prune";
        await PassAsync(s_day * 3, s_hour);
        Assert.StartsWith("the backup was made, but", Volume.Backups!.LastFailure!.Problem);
        Assert.False(Own.IsOverdue(NowMs));
        Assert.Equal(4, TimesOf("run").Length);

        await PassAsync(s_hour * 16, s_hour);
        _failing = null;
        await PassAsync(s_hour, s_hour);
        Assert.Equal((5, null), (TimesOf("run").Length, Volume.Backups!.LastFailure));
    }

    [Fact]
    public async Task AFailedTrialIsRetriedAfterAWeekOrWhenTheScheduleIsSetAgain()
    {
        _failing = "verify";
        await PassAsync(s_day * 10, s_hour);
        _failing = null;
        Assert.False(ScheduleRules.IsSettled(Volume, Volume.BackupSchedule));
        Set(schedule => schedule);
        await PassAsync(s_day, s_hour);
        Assert.Equal([s_start, s_start.AddDays(7).AddHours(16), s_start.AddDays(10)], TimesOf("verify"));
        Assert.Contains("trial-recovered", _events, StringComparer.Ordinal);
    }

    [Theory]
    [InlineData(24 * 400, 1)]
    [InlineData(-24 * 400, 1)]
    [InlineData(-1, 0)]
    public async Task ALeapOfTheClockCostsAtMostOneBackup(int hours, int extra)
    {
        await PassAsync(s_hour * 16, s_hour);
        _orders.Clear();
        _clock.Now += TimeSpan.FromHours(hours);
        await PassAsync(s_hour * 3, s_minute);
        Assert.Equal((extra, extra), (TimesOf("run").Length, TimesOf("verify").Length));
        await PassAsync(s_day * 3, s_hour);
        Assert.Equal(extra + 3, TimesOf("run").Length);
    }

    [Fact]
    public async Task AScheduleFromTheFutureDoesNotRepeatAFailedTrialEndlessly()
    {
        Set(schedule => schedule with { SinceMs = s_start.AddYears(1).ToUnixTimeMilliseconds() });
        _failing = "verify";
        await PassAsync(s_day, s_hour);
        _ = Assert.Single(TimesOf("verify"));
    }

    [Fact]
    public async Task ATrialLeavesTheReplicasTheirRoom()
    {
        Set(schedule => schedule with { Trial = new() { CheckProgram = "/p" } });
        _spareBytes = Volume.Configuration.SizeBytes - 1;
        await PassAsync(s_minute, s_minute);
        Assert.Empty(TimesOf("verify"));
        Assert.Contains("--scratch", Volume.Backups!.LastTrial!.Problem);
    }

    [Fact]
    public async Task WorkThatHangsIsStoppedAndLeavesNoImage()
    {
        _hanging = "verify";
        await WorkAsync();
        Task working = WorkAsync();
        _clock.Timers.Advance(s_hour * 19);
        Assert.True(Directory.Exists(Scratch) && !working.IsCompleted);
        _clock.Timers.Advance(s_hour);
        await working;
        Assert.Equal("it was stopped after 20 hours", Volume.Backups!.LastTrial!.Problem);
        Assert.False(Directory.Exists(Scratch));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task AChangeOrAStopEndsTheWorkAndItStaysDue(bool isChange)
    {
        _hanging = "run";
        using var ending = new CancellationTokenSource();
        Task working = WorkAsync(ending.Token);
        if (isChange)
        {
            Set(schedule => schedule with { Keep = null });
        }
        else
        {
            await ending.CancelAsync();
        }

        await working;
        Assert.Empty(TimesOf("prune"));
        Assert.Null(Volume.Backups);
        Assert.Equal(BackupWork.Run, BackupTimetable.DueOf(Own.Schedule, Own.History, NowMs));
        _hanging = null;
        Assert.Equal("run v", (await RoundAsync())[0]);
    }

    [Fact]
    public async Task AResultWaitsForTheMetadata()
    {
        _failing = "metadata";
        Task working = WorkAsync();
        while (!working.IsCompleted)
        {
            _clock.Timers.Advance(TimeSpan.FromSeconds(1));
            await Task.Yield();
        }

        Assert.Equal((0, 1), (_metadata.Refusals, TimesOf("run").Length));
        Assert.NotNull(Volume.Backups!.LastRun);
    }

    [Fact]
    public async Task TheLeaderTellsOnceThatBackupsAreOverdue()
    {
        var book = new ConditionTracker(1, []);
        List<string> told = [];
        for (int hour = 0; hour < 100; hour++)
        {
            _failing = hour is > 0 and < 80 ? "run" : null;
            await PassAsync(s_hour, s_hour);
            told.AddRange(book.See(ClusterConditions.OfBackups(_world.State, NowMs, book.Open))
                .Select(note => $"{note.Kind} {(_clock.Now - s_start).TotalHours}"));
        }

        Assert.Equal(["backup-overdue 37", "backup-current 88"], told);
    }

    private static string VerbOf(BackupOrder order) =>
        order.Kind switch { BackupOrderKind.Run => "run", BackupOrderKind.Prune => "prune", _ => "verify" };

    private static string[] VolumesOf(BackupOrder order) =>
        [.. order.Groups.SelectMany(group => group).Select(one => one.Name)];

    private DateTimeOffset[] TimesOf(string verb) =>
        [.. _orders.Where(one => VerbOf(one.Order) == verb).Select(one => one.At)];

    private void Set(Func<BackupScheduleRecord, BackupScheduleRecord> change)
    {
        _ = _metadata.Done(new ScheduleBackups("v", change(new BackupScheduleRecord
        {
            Repository = "/repo", MinuteOfDay = 120, Node = 1, SinceMs = NowMs, Keep = new(1, 7, 4, 0),
            Trial = new(),
        })));
    }

    // Replaces the schedule of v by one for all volumes.
    private void AddToAll(params string[] names)
    {
        foreach (string name in names)
        {
            _world.Done(ClusterWorld.Volume(name, 1, 2, 3));
            _world.Done(new ChangeVolume(name, _world.Version(name)) { Standing = VolumeStanding.Ready });
        }

        _world.Done(new SetSchedule("all", true, new ScheduleRecord("all", [], "backup!=no")
        {
            Backups = Volume.BackupSchedule! with { Name = "all", Trial = null },
        }));
        _world.Done(new ScheduleBackups("v", null));
    }

    // Does all that is due. Returns each child's verb, and its volumes if it is a run, or else the first.
    private async Task<string[]> RoundAsync()
    {
        _orders.Clear();
        await WorkAllAsync();
        return
        [
            .. _orders.Select(one => $"{VerbOf(one.Order)} " + string.Join(
                ',', VolumesOf(one.Order).Take(one.Order.Kind == BackupOrderKind.Run ? int.MaxValue : 1))),
        ];
    }

    private async Task WorkAllAsync()
    {
        for (int rounds = 1; await WorkAsync(); rounds++)
        {
            Assert.InRange(rounds, 1, 3);
        }
    }

    private Task<bool> WorkAsync(CancellationToken ending = default)
    {
        if (_world.State.Level < ClusterRules.Level && !_isUpgrading)
        {
            _ = _metadata.Done(new RaiseLevel { Level = ClusterRules.Level });
        }

        return _scheduler.WorkAsync(ending);
    }

    // Looks now, and after each step.
    private async Task PassAsync(TimeSpan span, TimeSpan step)
    {
        for (DateTimeOffset end = _clock.Now + span; ; _clock.Now += step)
        {
            await WorkAllAsync();
            if (_clock.Now >= end)
            {
                return;
            }
        }
    }

    // What the child processes do.
    private async Task<BackupResult> RunAsync(
        BackupOrder order, Action<BackupNews> tell, CancellationToken over)
    {
        _orders.Add((_clock.Now, order));
        (string verb, string[] volumes, bool isJoint) =
            (VerbOf(order), VolumesOf(order), order.Groups.Count > 1);
        tell(new() { Part = 0.5 });
        if (verb == _hanging)
        {
            _ = Directory.CreateDirectory(Path.Combine(Scratch, "left"));
            await Task.Delay(Timeout.InfiniteTimeSpan, _clock, over);
        }

        bool fails = verb == "run" && volumes.Contains(_failingVolume);
        if (verb == _failing || (isJoint ? _failing == "together" : fails))
        {
            return new("it\nbroke");
        }

        foreach (string name in volumes.Where(name => verb == "run" && name != _failingVolume))
        {
            string id = $"{name}/{NowMs + (_failing is "together" ? _orders.Count : 0)}";
            _world.Done(new RecordBackup(
                name, _world.State.Volume(name)!.Id, BackupWork.Backup,
                new(NowMs, order.Schedule.Repository) { Id = id }));
        }

        _metadata.Refusals = _failing == "metadata" && verb == "prune" ? 3 : 0;
        return new(fails ? "it broke" : null);
    }
}
