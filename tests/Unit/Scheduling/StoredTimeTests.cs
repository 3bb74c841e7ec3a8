using Ublk.Backups;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Scheduling;

/// <summary>What becomes of times that a wrong clock has stored.</summary>
public sealed class StoredTimeTests
{
    private static readonly DateTimeOffset s_now = new(2027, 1, 1, 3, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData(1, "0 1 2", "1 2")]
    [InlineData(7, "0 7 14", "7 14")]
    [InlineData(1, "0 1 46", "0 1 46")]
    [InlineData(1, "0 1 46 47", "0 1 46 47")]
    [InlineData(1, "0 1 46 47 48", "47 48")]
    public void BackupsAfterALeapPushNoneOutForTwoDays(int everyDays, string made, string kept)
    {
        static string[] Names(string days) =>
            [.. days.Split(' ').Select(day => BackupNames.Of("db", s_now.AddDays(int.Parse(day))))];
        var retention = new Retention(Daily: 2) { Interval = TimeSpan.FromDays(everyDays) };
        HashSet<string> found = retention.Kept(
            [.. Names(made).Select(name => new Candidate(name, default, IsWhole: true))],
            BackupNames.TimeOf(Names(made)[^1])!.Value);
        Assert.Equal(Names(kept), found.Order(StringComparer.Ordinal), StringComparer.Ordinal);
    }

    [Theory]
    [InlineData(1, 0, false)]
    [InlineData(11, 0, true)]
    [InlineData(5_000_000, 9, false)]
    [InlineData(5_000_000, 11, true)]
    [InlineData(-5_000_000, 9, false)]
    [InlineData(-5_000_000, 11, true)]
    public void ALockOfAnUnlikelyAgeEndsWhenItIsSeenUnrenewed(int ageMinutes, int watchedMinutes, bool ends)
    {
        var own = new LockName(LockKind.Run, "here", "here", 1, "0");
        var other = new LockName(LockKind.Prune, "far", "elsewhere", 1, "0");
        TimeSpan age = TimeSpan.FromMinutes(ageMinutes);
        Assert.Equal(ends, own.Outlives(other, age, TimeSpan.FromMinutes(watchedMinutes), _ => true));
        Assert.True(own.WaitsFor(other, age));
        Assert.Equal(Math.Abs(ageMinutes) < 60, (own with { Kind = LockKind.Read }).WaitsFor(other, age));
    }

    [Fact]
    public void PointsFromTheFuturePushNoneOfAStandbyOut()
    {
        static SnapshotRecord Point(int minute) => new()
        {
            Id = $"{minute}", Name = $"point-{s_now.AddMinutes(minute):yyyyMMdd-HHmmss}", Copies = [],
            TakenAt = s_now.AddMinutes(minute), SizeBytes = 1, Mark = "", Digest = "", IsScheduled = true,
        };
        ClusterState state = ClusterWorld.WithVolume().State;
        VolumeRecord volume = state.Volume("v")!;
        volume = volume with
        {
            StoredSnapshots = [.. ((int[])[0, 1, 2, 5_000_000, 5_000_001]).Select(
                minute => Point(minute) with { Copies = [CopyPlace.Of(volume.Replicas[0])] })],
        };
        var standby = new StandbyRecord
        {
            Id = "", Members = [], Access = "", SourceCluster = "", Policy = new(Keep: 2, KeepHourly: 0),
            Point = new(Point(2).Name, 1),
        };
        Assert.Equal("0", Assert.Single(standby.Expired(volume, state)).Id);
    }

    [Fact]
    public void AnAccessFromTheFutureIsRefusedIfItIsMeantToExpire()
    {
        long madeMs = s_now.AddYears(13).ToUnixTimeMilliseconds();
        var access = new AccessRecord("ci", AccessRole.Read, "", madeMs);
        Assert.Null(RemoteRules.ProblemOf(access, s_now));
        access = access with { ExpiresAtMs = madeMs + 1 };
        Assert.Contains("future", RemoteRules.ProblemOf(access, s_now)?.Message, StringComparison.Ordinal);
    }
}
