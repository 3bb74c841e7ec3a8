using Ublk.Cli;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Monitoring.Conditions;
using Ublk.Node.Snapshots.Scheduling;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Scheduling;

/// <summary>The backup scheduler on the real metadata commands, through years of simulated time.</summary>
public sealed class BackupSchedulerTests : IClusterMetadata, IDisposable
{
    private static readonly DateTimeOffset s_start = new(2026, 1, 20, 10, 0, 0, TimeSpan.Zero);
    private static readonly TimeSpan s_minute = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);
    private static readonly TimeSpan s_day = TimeSpan.FromDays(1);

    private readonly ClusterWorld _world = ClusterWorld.WithVolume();
    private readonly SetClock _clock = new(s_start);
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-schedule-");
    private readonly List<(DateTimeOffset At, string[] Line)> _lines = [];
    private readonly List<string> _events = [];
    private readonly BackupScheduler _scheduler;
    private TaskCompletionSource<ClusterState> _changed = new();
    private string? _failing;
    private string? _failingVolume;
    private string? _hanging;
    private long _spareBytes = long.MaxValue;
    private int _refusals;

    public BackupSchedulerTests()
    {
        _scheduler = new BackupScheduler(
            this,
            new BackupSchedulerContext(
                "/socket", () => [new("data", Scratch, _spareBytes, IsEncrypted: false)], RunAsync,
                note => _events.Add(note.Kind.Name)),
            _clock);
        Set(schedule => schedule);
    }

    ClusterState IClusterMetadata.State => _world.State;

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

    [Fact]
    public async Task TheProgramAcceptsEveryLine()
    {
        Set(schedule => schedule with
        {
            Repository = "s3://bucket/a b", CredentialsFile = "/c", NamingKeyFile = "/n", Freezes = true,
            Trial = new() { RestoreKeyFile = "/k", CheckProgram = "/p", Scratch = "/s" },
        });
        await PassAsync(s_minute, s_minute);
        Assert.All(_lines, one => Assert.Empty(QublkCommand.Instance.Check(one.Line)));
        const string Common = "s3://bucket/a b v --credentials-file /c";
        string owner = $" --schedule {Volume.Id}/ last daily weekly";
        Assert.Equal(
            [
                $"backup run {Common} --socket /socket --local --naming-key-file /n --freeze" + owner,
                $"backup prune {Common} --keep-last 1 --keep-daily 7 --keep-weekly 4 --keep-monthly 0 --yes" +
                    owner + " --schedule-hours 24",
                $"backup verify s3://bucket/a b v/{s_start.ToUnixTimeMilliseconds()} --credentials-file /c " +
                    "--restore --scratch /s --key-file /k --check /p",
            ],
            _lines.Select(one => string.Join(' ', one.Line)), StringComparer.Ordinal);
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
        Assert.Equal(3, _lines[2].Line.Count(word => word == "--schedule"));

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
        Assert.Empty(QublkCommand.Instance.Check(_lines[0].Line));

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
        _failing = "--group";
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
        Assert.Null(ScheduleRules.LastGoodOf(Volume));
    }

    [Fact]
    public void TooManyVolumesAreCutByHost()
    {
        static AttachmentRecord On(uint node) => new() { Node = node, Nonce = 1, Epoch = 1, IsDevice = true };
        AddToAll([.. Enumerable.Range(10, 20).Select(number => $"vm{number}")]);
        VolumeRecord[][] groups =
        [
            .. BackupGroups.OfNode(_world.State, 1).Select((one, place) => (VolumeRecord[])
                [place == 0 ? one : one with { Attachment = On(place < 19 ? 1u : 2u) }]),
        ];
        Assert.Equal([1, 16, 2, 2], BackupGroups.ByMoment(groups).Select(moment => moment.Length));
    }

    [Fact]
    public async Task ABackupInAnotherRepositoryDoesNotCountForTheSchedule()
    {
        _failing = "run";
        await PassAsync(s_day * 2, s_hour);
        _world.Done(new RecordBackup("v", Volume.Id, BackupWork.Backup, new(NowMs, "/elsewhere")));
        Assert.True(ScheduleRules.IsOverdue(Volume, NowMs));
    }

    [Fact]
    public async Task AFailedRunIsRetriedFourTimesADayAndPrunesNothing()
    {
        _failing = "run";
        await PassAsync(s_day, s_minute);
        Assert.Equal(
            "10:00 10:05 10:20 11:05 13:20 02:00 02:05 02:20 03:05 05:20",
            string.Join(' ', _lines.Select(one => $"{one.At:HH:mm}")));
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
        Assert.False(ScheduleRules.IsOverdue(Volume, NowMs));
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
        _lines.Clear();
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
        Assert.Equal(BackupWork.Run, _scheduler.NextOf([Volume])?.Work);
    }

    [Fact]
    public async Task AResultWaitsForTheMetadata()
    {
        _refusals = 3;
        Task working = WorkAsync();
        while (!working.IsCompleted)
        {
            _clock.Timers.Advance(TimeSpan.FromSeconds(1));
            await Task.Yield();
        }

        Assert.Equal((0, 1), (_refusals, TimesOf("run").Length));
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

    [Theory]
    [InlineData(0, "qublk: a remark\n", null)]
    [InlineData(5, "progress\nqublk: a remark\nqublk: no repository\n", "no repository")]
    [InlineData(137, "qublk: a remark\n", "its process was killed, perhaps for lack of memory")]
    [InlineData(134, "Unhandled exception.\n", "its process ended with code 134 Unhandled exception.")]
    public void AFailedChildsLastOutputIsReportedAsTheProblem(int code, string said, string? problem) =>
        Assert.Equal(problem, ChildCommand.ProblemOf(code, said));

    Task<ClusterState> IClusterMetadata.ChangedAsync(ulong revision, CancellationToken cancellationToken) =>
        _world.State.Revision > revision ? Task.FromResult(_world.State)
            : _changed.Task.WaitAsync(cancellationToken);

    Task<CommandAnswer> IClusterMetadata.ExecuteAsync(
        ClusterCommand command, CancellationToken cancellationToken)
    {
        if (_refusals > 0)
        {
            _refusals--;
            throw new MetadataException(MetadataError.OutcomeUnknown, "no answer");
        }

        return Task.FromResult(_world.Done(command));
    }

    Task<ClusterState> IClusterMetadata.ReadAsync(CancellationToken cancellationToken) =>
        Task.FromResult(_world.State);

    private DateTimeOffset[] TimesOf(string verb) =>
        [.. _lines.Where(one => one.Line[1] == verb).Select(one => one.At)];

    private void Set(Func<BackupScheduleRecord, BackupScheduleRecord> change)
    {
        _world.Done(new ScheduleBackups("v", change(new BackupScheduleRecord
        {
            Repository = "/repo", MinuteOfDay = 120, Node = 1, SinceMs = NowMs, Keep = new(1, 7, 4, 0),
            Trial = new(),
        })));
        Interlocked.Exchange(ref _changed, new()).SetResult(_world.State);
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

    // Does all that is due, and returns each child's verb and volumes.
    private async Task<string[]> RoundAsync()
    {
        _lines.Clear();
        while (_scheduler.NextOf(BackupGroups.OfNode(_world.State, 1)) is var (volume, work))
        {
            await _scheduler.WorkAsync(volume, work, default);
        }

        return [.. _lines.Select(one => $"{one.Line[1]} {one.Line[3].Split('/')[0]}")];
    }

    private Task WorkAsync(CancellationToken ending = default) =>
        _scheduler.WorkAsync(Volume, _scheduler.NextOf([Volume])!.Value.Work, ending);

    // Looks now, and after each step.
    private async Task PassAsync(TimeSpan span, TimeSpan step)
    {
        for (DateTimeOffset end = _clock.Now + span; ; _clock.Now += step)
        {
            for (int pieces = 1; _scheduler.NextOf([Volume]) is not null; pieces++)
            {
                Assert.InRange(pieces, 1, 2);
                await WorkAsync();
            }

            if (_clock.Now >= end)
            {
                return;
            }
        }
    }

    // What the child processes do.
    private async Task<ChildFailure?> RunAsync(string[] line, CancellationToken over)
    {
        _lines.Add((_clock.Now, line));
        if (line[1] == _hanging)
        {
            _ = Directory.CreateDirectory(Path.Combine(Scratch, "left"));
            await Task.Delay(Timeout.InfiniteTimeSpan, _clock, over);
        }

        string[] volumes = line[3].Split(',');
        bool fails = volumes.Contains(_failingVolume);
        if (line.Contains(_failing) || (fails && !line.Contains("--group")))
        {
            return new("it\nbroke");
        }

        foreach (string name in volumes.Where(name => line[1] == "run" && name != _failingVolume))
        {
            _world.Done(new RecordBackup(
                name, _world.State.Volume(name)!.Id, BackupWork.Backup,
                new(NowMs, line[2]) { Id = $"{name}/{NowMs + (_failing is "--group" ? _lines.Count : 0)}" }));
        }

        return fails ? new("it broke") : null;
    }
}
