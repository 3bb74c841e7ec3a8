using Ublk.Node.Snapshots.Storage;
using Xunit;

namespace Ublk.Tests.Unit.Snapshots;

public sealed class SnapshotQuotaTests
{
    private const long GiB = 1L << 30;

    private static readonly SpaceUser[] s_users =
    [
        User("point", SpaceUse.Lasting, 0), User("manual", SpaceUse.Lasting, 1),
        User("read", SpaceUse.ScheduledAndRead, 2), User("new", SpaceUse.Scheduled, 4),
        User("old", SpaceUse.Scheduled, 3), User("cut", SpaceUse.Cut, 5),
    ];

    [Theory]
    [InlineData("20%", 20 * GiB)]
    [InlineData("0%", 0L)]
    [InlineData("100%", 100 * GiB)]
    [InlineData("1.5G", 3 * GiB / 2)]
    [InlineData("101%", null)]
    [InlineData("-1%", null)]
    [InlineData("%", null)]
    [InlineData("20", null)]
    [InlineData("", null)]
    public void TheSettingIsAShareOrASize(string text, long? expected) => Assert.Equal(
        expected, SnapshotRoom.TryParse(text, out SnapshotRoom room) ? room.BytesOf(100 * GiB) : null);

    [Theory]
    [InlineData(6, GiB, "")]
    [InlineData(5, GiB, "old")]
    [InlineData(0, GiB, "old new")]
    [InlineData(6, GiB - 1, "old new cut read")]
    public void OnlyScheduledSnapshotsAndCutsGiveWay(int percent, long freeBytes, string expected)
    {
        var quota = new SnapshotQuota(new SnapshotRoom(percent), 100 * GiB, freeBytes, s_users);
        List<string> gone = [];
        while (quota.Victim is { } victim)
        {
            gone.Add(victim.Id);
            quota = quota with { Users = [.. quota.Users.Where(user => user != victim)] };
        }

        Assert.Equal(expected, string.Join(' ', gone));
    }

    [Theory]
    [InlineData(50, 16)]
    [InlineData(3, 2)]
    [InlineData(0, 0)]
    public void ANewSnapshotMayEvictScheduledOnesButNotUseTheReserve(int free, int expected) => Assert.Equal(
        expected * GiB,
        new SnapshotQuota(SnapshotRoom.Default, 100 * GiB, free * GiB, s_users).AvailableBytes);

    [Fact]
    public void ASaveThatMayFailPushesNothingOut()
    {
        var quota = new SnapshotQuota(new SnapshotRoom(2), 100 * GiB, 50 * GiB,
            [User("old", SpaceUse.Scheduled, 0), User("cut", SpaceUse.Cut, 1) with { SavingBytes = GiB }]);
        Assert.Equal((null, 0), (quota.Victim, quota.AvailableBytes));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(90)]
    public void HalfOfTheReserveIsLeftAtTheNextCheck(int free)
    {
        TimeSpan pause = new SnapshotQuota(SnapshotRoom.Default, 100 * GiB, free * GiB, s_users).Pause;
        Assert.InRange(free - (4 * pause.TotalSeconds), 0.5, free - 0.5);
    }

    private static SpaceUser User(string id, SpaceUse use, int hour) =>
        new(id, use, DateTimeOffset.UnixEpoch.AddHours(hour), GiB);
}
