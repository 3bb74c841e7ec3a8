using CsCheck;
using Ublk.Common;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Scheduling;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Scheduling;

/// <summary>The snapshot scheduler through simulated years, with silent nodes and wrong clocks.</summary>
public sealed class SnapshotSchedulerTests
{
    // A Thursday.
    private static readonly DateTimeOffset s_start = new(2026, 1, 1, 10, 30, 0, TimeSpan.Zero);
    private static readonly TimeSpan s_minute = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    private readonly SetClock _clock = new(s_start);
    private readonly List<SnapshotRecord> _shelf = [];
    private readonly List<DateTimeOffset> _attempts = [];
    private readonly List<string> _events = [];
    private readonly HashSet<string> _silent = new(StringComparer.Ordinal);
    private readonly HashSet<string> _read = new(StringComparer.Ordinal);
    private VolumeRecord _volume = ClusterWorld.WithVolume().State.Volume("v")! with
    {
        SnapshotSchedule = new(3, 2, 2),
    };

    private SnapshotScheduler _scheduler;
    private RetentionRule[] _named = [];
    private string _taker = "b";
    private bool _isBroken;
    private Task _saving = Task.CompletedTask;

    public SnapshotSchedulerTests() => _scheduler = NewLeader();

    private RetentionRule[] Rules => [.. _volume.SnapshotSchedule?.Rules() ?? [], .. _named];

    private string[] Names => [.. _shelf.Select(one => one.Name).Order(StringComparer.Ordinal)];

    [Fact]
    public async Task ThreeYearsLeaveTheLastHoursDaysAndWeeks()
    {
        _shelf.Add(Snapshot("auto-20200101-000000", "b", s_start) with { IsScheduled = false });
        await PassAsync(new DateTimeOffset(2029, 1, 4, 5, 30, 0, TimeSpan.Zero) - s_start, s_hour / 2);
        Assert.Equal(
            [
                "auto-20200101-000000", "auto-20281225-000000", "auto-20290101-000000",
                "auto-20290103-000000", "auto-20290104-000000", "auto-20290104-030000",
                "auto-20290104-040000", "auto-20290104-050000",
            ],
            Names);
        Assert.Equal((int)(_clock.Now - s_start).TotalHours + 1, _attempts.Count);
        Assert.Empty(_events);
    }

    [Theory]
    [InlineData(0, 5, 1, 29)]
    [InlineData(0, 0, 5, 5)]
    public async Task OnlyTheShortestPeriodTriggersSnapshots(int hourly, int daily, int weekly, int taken)
    {
        _volume = _volume with { SnapshotSchedule = new(hourly, daily, weekly) };
        await PassAsync(TimeSpan.FromDays(28), s_hour);
        Assert.Equal((taken, 5), (_attempts.Count, _shelf.Count));
    }

    [Fact]
    public async Task ANewLeaderTakesNoDuplicateSnapshot()
    {
        for (int i = 0; i < 18; i++)
        {
            _scheduler = NewLeader();
            await PassAsync(s_minute * 10, s_minute);
        }

        Assert.Equal([10, 11, 12, 13], _attempts.Select(at => at.Hour));
    }

    [Fact]
    public async Task AYearOffIsMadeUpOnceAndDeletesNothingOlderForTwoDays()
    {
        _volume = _volume with { SnapshotSchedule = new(24, 0, 0) };
        await PassAsync(TimeSpan.FromDays(2), s_hour);
        string[] before = Names;
        _clock.Now += TimeSpan.FromDays(365);
        await PassAsync(s_minute * 20, s_minute);
        Assert.Equal([.. before, "auto-20270103-103000"], Names);
        await PassAsync(s_hour * 47, s_hour);
        Assert.Equal([.. before, "auto-20270103-103000"], Names[..^24]);
        await PassAsync(s_hour, s_hour);
        Assert.Equal((24, "auto-20270104-115000"), (Names.Length, Names[0]));
    }

    [Fact]
    public async Task SnapshotsOfAClockThatWasAheadPushNothingOut()
    {
        _volume = _volume with { SnapshotSchedule = new(2, 0, 0) };
        _clock.Now = s_start.AddYears(10);
        await PassAsync(s_hour * 5, s_hour);
        _clock.Now = s_start;
        await PassAsync(s_hour * 5, s_hour);
        Assert.Equal(
            ["auto-20260101-143000", "auto-20260101-153000", "auto-20360101-143000", "auto-20360101-153000"],
            Names);
    }

    [Fact]
    public async Task ADeletedOrUnlistedSnapshotIsNotTakenAgain()
    {
        await PassAsync(s_minute, s_minute);
        _shelf.Clear();
        _volume = _volume with { SnapshotSchedule = new(4, 0, 0) };
        await PassAsync(s_minute * 20, s_minute);
        _ = Assert.Single(_attempts);
    }

    [Fact]
    public async Task SnapshotsOfASilentNodeExpireWhenItReturns()
    {
        _volume = _volume with { SnapshotSchedule = new(3, 0, 0) };
        await PassAsync(s_hour * 2, s_hour);
        (_taker, _) = ("c", _silent.Add("b"));
        await PassAsync(s_hour * 5, s_hour);
        Assert.Equal("bbbccc", string.Concat(_shelf.Select(NodeOf)));
        _silent.Clear();
        await PassAsync(s_hour, s_hour);
        Assert.Equal(["auto-20260101-163000", "auto-20260101-173000", "auto-20260101-183000"], Names);
    }

    [Fact]
    public async Task ASnapshotThatIsBeingReadExpiresLater()
    {
        _volume = _volume with { SnapshotSchedule = new(1, 0, 0) };
        _ = _read.Add("auto-20260101-103000");
        await PassAsync(s_hour * 3, s_hour);
        Assert.Equal(["auto-20260101-103000", "auto-20260101-133000"], Names);
        _read.Clear();
        await PassAsync(s_hour, s_hour);
        Assert.Equal(["auto-20260101-143000"], Names);
        Assert.Empty(_events);
    }

    [Fact]
    public async Task AFailureIsRetriedLessAndLessAndToldOnce()
    {
        await PassAsync(s_minute * 29, s_minute);
        _isBroken = true;
        await PassAsync(s_hour * 3, s_minute);
        Assert.Equal(
            ["10:30", "11:00", "11:01", "11:05", "11:21", "12:00", "13:00"],
            _attempts.Select(at => $"{at:HH:mm}"), StringComparer.Ordinal);
        Assert.Equal(["auto-20260101-103000"], Names);
        _isBroken = false;
        await PassAsync(s_hour, s_minute);
        Assert.Equal(["snapshot-missed", "snapshot-resumed"], _events);
    }

    [Fact]
    public async Task SlowVolumesTakeTurns()
    {
        List<(string Volume, TaskCompletionSource End)> takes = [];
        var scheduler = new SnapshotScheduler(
            new SnapshotSchedulerContext(
                (_, _) => Task.FromResult<IReadOnlyList<ScheduledSnapshot>>([]),
                (snapshots, _) =>
                {
                    takes.Add((snapshots.Keys.Single(), new()));
                    return takes[^1].End.Task;
                },
                (_, _, _) => Task.CompletedTask, _ => { }),
            _clock);
        ScheduledVolume[][] volumes =
            [[new("x", "x", Rules)], [new("y", "y", Rules)], [new("z", "z", Rules)]];
        for (int ended = 0; ended < 4; ended++)
        {
            await scheduler.LookAsync(volumes, CancellationToken.None);
            Assert.Equal(ended + 2, takes.Count);
            _clock.Now += s_hour;
            takes[ended].End.SetResult();
            _ = await Task.WhenAny(scheduler.Running);
        }

        Assert.Equal("xyzxy", string.Concat(takes.Select(one => one.Volume)));
    }

    [Fact]
    public async Task VolumesThatCannotBeCutTogetherGetOtherNamesAndSaySo()
    {
        List<string> takes = [], told = [];
        var scheduler = new SnapshotScheduler(
            new SnapshotSchedulerContext(
                (_, _) => Task.FromResult<IReadOnlyList<ScheduledSnapshot>>([]),
                (snapshots, _) =>
                {
                    takes.Add($"{string.Concat(snapshots.Keys)} {snapshots.Values.First().Name[14..]}");
                    return _isBroken && snapshots.ContainsKey("z")
                        ? throw new IOException("no room") : _saving;
                },
                (_, _, _) => Task.CompletedTask, note => told.Add(note.Text)),
            _clock);
        ScheduledVolume[][] moment = [[new("x", "x", Rules), new("y", "y", Rules), new("z", "z", Rules)]];
        await scheduler.LookAsync(moment, default);
        (_clock.Now, _isBroken) = (s_start + s_hour, true);
        await scheduler.LookAsync(moment, default);
        Assert.Equal(
            ["xyz 103000", "xyz 113000", "yz 113000-2", "xz 113000-3", "xy 113000-4", "z 113000-5"], takes);
        Assert.Contains("volume z was not taken", Assert.Single(told));
    }

    [Fact]
    public void SmallSchedulesStayTogetherInOneThatIsTooLarge()
    {
        ClusterWorld world = ClusterWorld.Of(3);
        Array.ForEach(
            [.. Enumerable.Range(10, 20)], one => world.Done(ClusterWorld.Volume($"vm{one}", 1, 2, 3)));
        void Set(string name, string? selector, params string[] volumes) => world.Done(new SetSchedule(
            name, false,
            new(name, [.. volumes.Select(one => world.State.Volume(one)!.Id)], selector)
            {
                Snapshots = new(1, 0, 0),
            }));
        Set("all", "snapshot!=no");
        Set("one", null, "vm10", "vm29");
        Set("two", null, "vm29", "vm20");
        VolumeRecord[][] moments = [.. Moments.OfSnapshots([.. world.State.Volumes], world.State)];
        Assert.Equal(
            ["vm10", "vm20", "vm29"],
            Assert.Single(moments, one => one.Length > 1).Select(one => one.Name)
                .Order(StringComparer.Ordinal),
            StringComparer.Ordinal);
        Assert.Equal(18, moments.Length);
    }

    [Fact]
    public void NothingExpiresForAPartOfTheListThatTheWholeListKeeps() => Gen.Select(
        Gen.Int[0, 4].Array[3].Where(counts => counts.Sum() > 0),
        Gen.Select(Gen.OneOf(Gen.Int[-300, 200], Gen.Int[-50_000, 0]), Gen.Bool, Gen.Bool).Array[0, 40])
        .Sample(
        (counts, all) =>
        {
            RetentionRule[] rules = [.. new SnapshotScheduleRecord(counts[0], counts[1], counts[2]).Rules()];
            HashSet<string> Expired(IEnumerable<(int Minute, bool IsSeen, bool IsScheduled)> part) => new(
                new SnapshotTimetable(
                    rules,
                    ScheduledSnapshot.Among(part.Select(one => Snapshot(
                        $"auto-{s_start.AddMinutes(one.Minute):yyyyMMdd-HHmmss}" +
                            (one.IsScheduled ? "" : "-m"),
                        "b", s_start) with { IsScheduled = one.IsScheduled, Rules = rules })),
                    s_start).Expired().Select(one => one.Name),
                StringComparer.Ordinal);

            // Only the whole list may show that a snapshot is the first after a pause.
            DateTimeOffset[][] series = WrongClock.Series(
                all.Where(one => one.Item3 && one.Item1 <= 60).Select(one => s_start.AddMinutes(one.Item1)),
                at => at, rules.Min(rule => rule.Period).Length(), s_start);
            HashSet<string> ofPart = Expired(all.Where(one => one.Item2));
            ofPart.ExceptWith(series is [_, [var first], _] ? [$"auto-{first:yyyyMMdd-HHmmss}"] : []);
            Assert.Subset(Expired(all), ofPart);
            Assert.DoesNotContain(Expired(all), name => name.EndsWith('m'));
        },
        iter: 2000);

    [Theory]
    [InlineData("gold", false)]
    [InlineData("gold", true)]
    [InlineData("", false)]
    public async Task ARuleThatHasEndedReleasesNothing(string schedule, bool areOfOlderRelease)
    {
        _volume = _volume with { SnapshotSchedule = new(1, schedule is "" ? 0 : 2, 0) };
        _named = [new(schedule, Period.Day, 7)];
        await PassAsync(TimeSpan.FromDays(10), s_hour);
        string[] daily = Names[..7];
        if (areOfOlderRelease)
        {
            await UpgradeAsync();
        }

        _named = [];
        await PassAsync(TimeSpan.FromDays(10), s_hour);
        Assert.Equal(daily, Names[..7]);
        Assert.InRange(Names.Length, 8, 11);
    }

    [Fact]
    public async Task SnapshotsOfAnOlderReleaseExpireInTheirTurnButNoOthers()
    {
        await PassAsync(TimeSpan.FromDays(20), s_hour);
        _shelf.Add(Snapshot("auto-20250101-000000", "b", s_start));
        _shelf.Add(Snapshot("point-20260121-100000", "b", _clock.Now));
        string[] before = Names;
        await UpgradeAsync();
        Assert.Equal(before, Names.Intersect(before, StringComparer.Ordinal).ToArray());
        await PassAsync(TimeSpan.FromDays(20), s_hour);
        Assert.Equal([before[0], before[^1]], Names.Intersect(before, StringComparer.Ordinal).ToArray());
    }

    [Fact]
    public async Task ARuleKnowsHowManySnapshotsItHasLost()
    {
        _volume = _volume with { SnapshotSchedule = new(2, 7, 0) };
        for (int hour = 0; hour < 4 * 24; hour++)
        {
            _scheduler = NewLeader();
            await PassAsync(s_hour, s_hour);
            _shelf.RemoveRange(0, _shelf.Count - 2);
        }

        var timetable = new SnapshotTimetable(Rules, ScheduledSnapshot.Among(_shelf), _clock.Now);
        Assert.Equal(
            [(2, 2), (1, 5)],
            Rules.Select(one => (timetable.HeldBy(one).Count(), timetable.ExpectedBy(one))));
    }

    [Fact]
    public async Task AScheduleThatIsClearedDuringItsRoundDeletesNothing()
    {
        _volume = _volume with { SnapshotSchedule = new(1, 0, 0) };
        await PassAsync(s_minute, s_minute);
        var saved = new TaskCompletionSource();
        _saving = saved.Task;
        await PassAsync(s_hour, s_hour);
        await _scheduler.LookAsync([], CancellationToken.None);
        saved.SetResult();
        await Task.WhenAll(_scheduler.Running);
        Assert.Equal(2, _shelf.Count);
    }

    private static SnapshotRecord Snapshot(string name, string node, DateTimeOffset at) => new()
    {
        Id = name, Name = name, Copies = [new(node[0], 1)], TakenAt = at, SizeBytes = 1, Mark = "",
        Digest = "", IsScheduled = true,
    };

    private static string NodeOf(SnapshotRecord snapshot) => $"{(char)snapshot.Copies[0].Node}";

    private Task UpgradeAsync()
    {
        SnapshotRecord[] old = [.. _shelf.Select(one => one with { Rules = null })];
        _shelf.Clear();
        _shelf.AddRange(old);
        _scheduler = NewLeader();
        return PassAsync(s_minute, s_minute);
    }

    // Looks now, and after each step.
    private async Task PassAsync(TimeSpan span, TimeSpan step)
    {
        DateTimeOffset end = _clock.Now + span;
        await _scheduler.LookAsync([[new("v", _volume.Id, Rules)]], CancellationToken.None);
        while (_clock.Now < end)
        {
            _clock.Now += step;
            await _scheduler.LookAsync([[new("v", _volume.Id, Rules)]], CancellationToken.None);
        }
    }

    private SnapshotScheduler NewLeader() => new(
        new SnapshotSchedulerContext(
            (_, _) => Task.FromResult<IReadOnlyList<ScheduledSnapshot>>(
                [.. ScheduledSnapshot.Among(_shelf.Where(one => !_silent.Contains(NodeOf(one))))]),
            (snapshots, _) =>
            {
                ScheduledSnapshot next = snapshots["v"];
                _attempts.Add(_clock.Now);

                // The node that takes it has a clock that lags into the period before.
                _shelf.Add(_isBroken ? throw new CommandException(ExitCode.Failure, "no room")
                    : Snapshot(next.Name, _taker, _clock.Now.AddSeconds(-5)) with { Rules = next.Rules });
                return _saving;
            },
            (_, name, _) => _read.Contains(name)
                ? throw new CommandException(ExitCode.Busy, "it is being read")
                : Task.FromResult(_shelf.RemoveAll(one => one.Name == name)),
            note => _events.Add(note.Kind.Name)),
        _clock);
}
