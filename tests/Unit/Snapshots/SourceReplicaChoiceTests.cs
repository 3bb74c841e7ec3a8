using Ublk.Node.Snapshots;
using Xunit;

namespace Ublk.Tests.Unit.Snapshots;

public sealed class SourceReplicaChoiceTests
{
    private static readonly Candidate s_host = Fit(1, "a") with { IsOfHost = true };
    private static readonly Candidate s_b = Fit(2, "b"), s_c = Fit(3, "c");
    private static readonly DateTimeOffset s_then = DateTimeOffset.UnixEpoch;

    [Fact]
    public void TheHostsReplicaIsTheLastResort()
    {
        Assert.Equal("b", TakerOf(Kept(s_host, s_b, s_c)));
        Assert.Equal("a", TakerOf(Kept(s_host, s_b with { IsInSync = false })));
        SourceReplicaVerdict alone = (Kept(s_host) with { Copies = null }).Decide();
        Assert.Equal((0, false), (alone.Sources.Count, alone.MayPass));
        Assert.Contains("--local", alone.Problem, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("does not answer")]
    [InlineData("damaged")]
    [InlineData("no space")]
    [InlineData("not in sync")]
    public void AnUnfitReplicaIsPassedOverAndNamed(string why)
    {
        Candidate unfit = why switch
        {
            "does not answer" => s_b with { RoomBytes = null },
            "damaged" => s_b with { IsDamaged = true },
            "no space" => s_b with { RoomBytes = 0 },
            _ => s_b with { IsInSync = false },
        };
        Assert.Equal("c", TakerOf(Kept(s_host, unfit, s_c)));
        SourceReplicaVerdict named = (Kept(s_host, unfit, s_c) with { Node = "b" }).Decide();
        Assert.Equal((0, why == "not in sync"), (named.Sources.Count, named.MayPass));
        Assert.Matches($"^the replica on b .*{why}", named.Problem);
    }

    [Fact]
    public void ATemporaryCutPrefersRoomButNeedsNone()
    {
        Candidate full = s_b with { RoomBytes = 0 };
        Assert.Equal("c", TakerOf(Kept(s_host, full, s_c) with { Copies = null }));
        Assert.Equal("a", TakerOf(Kept(s_host, full) with { Copies = null, AllowsHost = true }));
        Assert.Equal("b", TakerOf(Kept(s_host, full) with { Copies = null }));
    }

    [Fact]
    public void ANodeWithoutAReplicaIsRefused() => Assert.Equal(
        "node d has no voting replica of it; use one of a, b",
        (Kept(s_host, s_b) with { Node = "d" }).Decide().Problem);

    [Fact]
    public void OfTooManyHoldersTheOneWithTheNewestSnapshotIsChosen() => Assert.Equal(
        "c",
        TakerOf(Kept(s_host, s_b with { NewestAt = s_then }, s_c with { NewestAt = s_then.AddHours(1) })));

    [Fact]
    public void RoomDecidesOnlyIfACopyWouldNotFit()
    {
        Assert.Equal("b", TakerOf(Kept(s_b, s_c with { RoomBytes = 1000 })));
        Assert.Equal("c", TakerOf(Kept(s_b with { RoomBytes = 9 }, s_c)));
        Assert.Equal("b", TakerOf(Kept(s_host, s_b with { RoomBytes = 9 })));
    }

    [Theory]
    [InlineData(7, null, "b c a")]
    [InlineData(2, null, "b c")]
    [InlineData(2, "a", "a b")]
    public void ARecordedSnapshotIsTakenByAllThatAreAskedFor(int copies, string? node, string expected) =>
        Assert.Equal(
            expected, string.Join(' ', (Kept(s_host, s_b, s_c, Fit(4, "d") with { IsDamaged = true }) with
        {
            Copies = copies, Node = node,
        }).Decide().Sources.Select(one => one.Node)));

    private static Candidate Fit(uint replica, string node) =>
        new(replica, node) { IsInSync = true, RoomBytes = 100, AllocatedBytes = 10 };

    private static SourceReplicaChoice Kept(params Candidate[] candidates) => new(candidates) { Copies = 1 };

    private static string? TakerOf(SourceReplicaChoice choice) =>
        choice.Decide().Sources.SingleOrDefault()?.Node;
}
