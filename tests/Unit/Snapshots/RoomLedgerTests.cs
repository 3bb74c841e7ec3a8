using Ublk.Node.Snapshots;
using Xunit;

namespace Ublk.Tests.Unit.Snapshots;

public sealed class RoomLedgerTests
{
    private const long GiB = 1L << 30;

    private static readonly RoomUser[] s_users =
    [
        User("manual-read", RoomUse.ManualAndRead, 0), User("manual", RoomUse.Manual, 1),
        User("read", RoomUse.ScheduledAndRead, 2), User("new", RoomUse.Scheduled, 4),
        User("old", RoomUse.Scheduled, 3), User("cut", RoomUse.Cut, 5),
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
    [InlineData(6, GiB - 1, "old new cut read manual manual-read")]
    public void TheLimitCostsOnlyScheduledOnesAndAFullDiskAll(int percent, long freeBytes, string expected)
    {
        var ledger = new RoomLedger(new SnapshotRoom(percent), 100 * GiB, freeBytes, s_users);
        List<string> gone = [];
        while (ledger.Victim is { } victim)
        {
            gone.Add(victim.Id);
            ledger = ledger with { Users = [.. ledger.Users.Where(user => user != victim)] };
        }

        Assert.Equal(expected, string.Join(' ', gone));
    }

    [Theory]
    [InlineData(50, 16)]
    [InlineData(3, 2)]
    [InlineData(0, 0)]
    public void ANewOneMayTakeTheRoomOfScheduledOnesButNotTheReserve(int free, int expected) => Assert.Equal(
        expected * GiB, new RoomLedger(SnapshotRoom.Default, 100 * GiB, free * GiB, s_users).AvailableBytes);

    [Fact]
    public void ASaveThatMayFailPushesNothingOut()
    {
        var ledger = new RoomLedger(new SnapshotRoom(2), 100 * GiB, 50 * GiB,
            [User("old", RoomUse.Scheduled, 0), User("cut", RoomUse.Cut, 1) with { SavingBytes = GiB }]);
        Assert.Equal((null, 0), (ledger.Victim, ledger.AvailableBytes));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(90)]
    public void HalfOfTheReserveIsLeftAtTheNextLook(int free)
    {
        TimeSpan pause = new RoomLedger(SnapshotRoom.Default, 100 * GiB, free * GiB, s_users).Pause;
        Assert.InRange(free - (4 * pause.TotalSeconds), 0.5, free - 0.5);
    }

    private static RoomUser User(string id, RoomUse use, int hour) =>
        new(id, use, DateTimeOffset.UnixEpoch.AddHours(hour), GiB);
}
