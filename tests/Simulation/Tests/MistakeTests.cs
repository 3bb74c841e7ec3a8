using Ublk.Replication;
using Xunit;

namespace Ublk.Tests.Simulation.Tests;

/// <summary>
/// The simulator detects the planted mistakes that need few histories. For all: eng/sim --mistakes.
/// </summary>
[Trait("Kind", "Exhaustive")]
public sealed class MistakeTests : IDisposable
{
    private const ulong Seeds = 60;

    private readonly MistakeSearch _search = new(HistoryKind.Mixed);

    public void Dispose() => _search.Dispose();

    [Theory]
    [InlineData(nameof(Mistake.AcknowledgeBeforeQuorum))]
    [InlineData(nameof(Mistake.DurableBeforeSync))]
    [InlineData(nameof(Mistake.DurableOfTheEnd))]
    [InlineData(nameof(Mistake.IntentsNotDurable))]
    [InlineData(nameof(Mistake.CopyIntentsNotDurable))]
    [InlineData(nameof(Mistake.IntentsClearedWithoutCommit))]
    [InlineData(nameof(Mistake.IntentsClearedWithoutSync))]
    [InlineData(nameof(Mistake.OutageNotCompared))]
    [InlineData(nameof(Mistake.VersionNotStamped))]
    [InlineData(nameof(Mistake.RangesNotOrdered))]
    [InlineData(nameof(Mistake.PromiseAnsweredBeforeDurable))]
    [InlineData(nameof(Mistake.LowerEpochPromised))]
    [InlineData(nameof(Mistake.EpochPromisedTwice))]
    [InlineData(nameof(Mistake.GrantsNotWaitedFor))]
    [InlineData(nameof(Mistake.FormerNotCompared))]
    [InlineData(nameof(Mistake.StartBeforeCopied))]
    [InlineData(nameof(Mistake.FewerStarts))]
    [InlineData(nameof(Mistake.StartAnsweredBeforeDurable))]
    [InlineData(nameof(Mistake.StartWithoutSync))]
    [InlineData(nameof(Mistake.RegionLeavesBeforeSync))]
    [InlineData(nameof(Mistake.LossNotTold))]
    public void AMistakeIsSeen(string mistake)
    {
        (ulong seed, _) = _search.Find(Enum.Parse<Mistake>(mistake), Seeds);
        Assert.True(seed > 0, $"{mistake} was not seen in {Seeds} histories");
    }

    [Theory]
    [InlineData(nameof(Mistake.CutOfStaleReplica))]
    [InlineData(nameof(Mistake.SnapshotNotDurable))]
    [InlineData(nameof(Mistake.OverlayAfterWrite))]
    [InlineData(nameof(Mistake.VersionsOfTheRing))]
    public void AMistakeOfSnapshotsIsSeen(string mistake)
    {
        using var search = new MistakeSearch(HistoryKind.Snapshots);
        Assert.NotEqual(0ul, search.Find(Enum.Parse<Mistake>(mistake), Seeds).Seed);
    }

    [Theory]
    [InlineData(nameof(Mistake.RingMovedWhileWritten))]
    [InlineData(nameof(Mistake.OldRecordNumberKept))]
    public void AMistakeOfGrowthIsSeen(string mistake)
    {
        using var search = new MistakeSearch(HistoryKind.Growth);
        Assert.NotEqual(0ul, search.Find(Enum.Parse<Mistake>(mistake), Seeds).Seed);
    }

    // Few histories show it, so the search begins near the first of them.
    [Fact]
    public void AMistakeAboutHotRegionsIsSeen() =>
        Assert.NotEqual(0ul, _search.Find(Mistake.UnsyncedIntentsSpared, 20 * Seeds, first: 350).Seed);

    [Fact]
    public void AMistakeAboutARemoteHostIsSeen() =>
        Assert.NotEqual(0ul, _search.Find(Mistake.LossBeforeFence, 5 * Seeds, first: 1_000_001).Seed);

    // Only seeds above a million are thin.
    [Theory]
    [InlineData(nameof(Mistake.HoleOfSourceTrusted))]
    [InlineData(nameof(Mistake.HoleNotSynced))]
    [InlineData(nameof(Mistake.ScrubTrustsOneHole))]
    public void AMistakeAboutHolesIsSeen(string mistake) =>
        Assert.NotEqual(0ul, _search.Find(Enum.Parse<Mistake>(mistake), 5 * Seeds, first: 1_000_001).Seed);

    [Theory]
    [InlineData(nameof(Mistake.BacklogSentAtOnce))]
    [InlineData(nameof(Mistake.BacklogOvertaken))]
    [InlineData(nameof(Mistake.BacklogOutlivesSession))]
    public void AMistakeOfBacklogsIsSeen(string mistake) =>
        Assert.NotEqual(0ul, _search.Find(Enum.Parse<Mistake>(mistake), 5 * Seeds, first: 1_000_001).Seed);

    [Fact]
    public void AMistakeOfTheRelayIsSeen() =>
        Assert.NotEqual(0ul, _search.Find(Mistake.DroppedPayloadNotSent, 5 * Seeds, first: 3_000_001).Seed);

    // Only seeds above a million lose images.
    [Fact]
    public void AnImageThatIsNotCheckedIsSeen() =>
        Assert.NotEqual(0ul, _search.Find(Mistake.ImageNotChecked, Seeds, first: 1_000_001).Seed);

    // Only seeds above two million fail filesystems, and reboot in order.
    [Theory]
    [InlineData(nameof(Mistake.PageOfAnotherMounting))]
    [InlineData(nameof(Mistake.ClosedWithoutSync))]
    public void AMistakeAboutRemountsIsSeen(string mistake) =>
        Assert.NotEqual(0ul, _search.Find(Enum.Parse<Mistake>(mistake), 5 * Seeds, first: 2_000_001).Seed);

    [Fact]
    public void NoMistakeIsMadeUnlessOneIsAskedFor() => Assert.Equal(Mistake.None, Mistakes.Made);
}
