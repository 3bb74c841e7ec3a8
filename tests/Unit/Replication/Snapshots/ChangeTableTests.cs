using Ublk.Replication.Primary;
using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;
using Ublk.Tests.Unit.Replication.Primary;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Snapshots;

/// <summary>Marks, what has changed since one, and the file that keeps this.</summary>
public sealed class ChangeTableTests
{
    private const long MiB = 1 << 20;

    private static readonly VolumeId s_volume = new(new UInt128(6, 5));

    // Epoch 3 ended at 200 or before; the last region is half as long as the others.
    private static readonly HistoryPoint[] s_history = [new(3, 100), new(5, 201 + EpochHistory.Gap)];

    [Fact]
    public void RegionsWithHigherVersionsHaveChanged()
    {
        ChangeTable table = Table();
        Assert.Equal([new(MiB, 3 * MiB), new(5 * MiB, MiB / 2)], table.Written());
        Assert.Equal([new(2 * MiB, 2 * MiB), new(5 * MiB, MiB / 2)], Since(3, 100, 150));
        Assert.Equal([new(3 * MiB, MiB)], table.ChangedSince(table.Mark));
    }

    [Theory]
    [InlineData(4, 100, 150)] // An epoch that this replica was not in.
    [InlineData(3, 101, 150)] // The same epoch of another history.
    [InlineData(3, 100, 201)] // Operations that were lost.
    [InlineData(5, 201 + (1 << 20), 2_000_001)] // A later moment.
    public void AMarkThatIsNotInThePastIsRefused(ulong epoch, ulong first, ulong sequence) =>
        Assert.Null(Since(epoch, first, sequence));

    // A failed attempt after the loss has raised the numbers, so the epoch seems to have lasted.
    [Fact]
    public void AMarkFromBeforeAnAcceptedLossIsRefused()
    {
        ChangeTable table = Table() with
        {
            History = [new(3, 100), new(5 + EpochHistory.SkippedAtLoss, 122 + 2 * EpochHistory.Gap)],
        };
        Assert.Null(table.ChangedSince(new ChangeMark(s_volume, 3, 100, 150)));
        Assert.NotNull(table.ChangedSince(table.Mark));
    }

    [Fact]
    public void AMarkOfAnotherWriterOfTheSameEpochIsRefused()
    {
        ChangeTable saved = VersionsFile.Decode(VersionsFile.Encode(Tagged(nonce: 7)), "file");
        Assert.NotNull(saved.ChangedSince(Tagged(nonce: 7).Mark));
        Assert.Null(saved.ChangedSince(Tagged(nonce: 8).Mark));
    }

    [Fact]
    public void MarksAndEpochsOfOlderProgramsStayUsable()
    {
        Assert.NotNull(Tagged(nonce: 7).ChangedSince(Table().Mark));
        Assert.NotNull(Table().ChangedSince(Tagged(nonce: 7).Mark));
    }

    [Fact]
    public void AReplicaThatMissedTheNextEpochKnowsOnlyTheStartOfOne()
    {
        ChangeTable table = Tagged(nonce: 7, followsAbsence: true);
        Assert.NotNull(table.ChangedSince(new ChangeMark(s_volume, 3, 100, 99)));
        Assert.Null(table.ChangedSince(new ChangeMark(s_volume, 3, 100, 100)));
        Assert.NotNull(table.ChangedSince(Tagged(nonce: 7).Mark));
    }

    [Fact]
    public void AMarkOfAnotherVolumeIsRefused() =>
        Assert.Null(Table().ChangedSince(Table().Mark with { Volume = new VolumeId(5) }));

    [Fact]
    public void AnOldMarkIsRefusedAfterAnImport()
    {
        ChangeTable before = Imported(origin: 1ul << 40), after = Imported(origin: 1ul << 41);
        Assert.NotNull(before.ChangedSince(before.Mark));
        Assert.Null(after.ChangedSince(before.Mark));

        static ChangeTable Imported(ulong origin)
        {
            ulong first = ClaimRules.FirstSequence([ClaimMaker.Of(1, 1)], origin);
            return Table() with { History = [new(1, 1), new(2, first)], Sequence = first };
        }
    }

    [Fact]
    public void OnlyANewHistoryBeginsAtARandomNumber() => Assert.Equal(
        3 + EpochHistory.Gap, ClaimRules.FirstSequence([ClaimMaker.Of(1, 2)], origin: 1ul << 40));

    [Fact]
    public void AMarkIsReadAsPeoplePasteIt()
    {
        ChangeMark mark = Table().Mark;
        Assert.True(ChangeMark.TryParse($" {mark.ToString().ToUpperInvariant()}\r\n", out ChangeMark read));
        Assert.Equal(mark, read);
        Assert.False(ChangeMark.TryParse(mark.ToString().AsSpan(1), out _));
        Assert.False(ChangeMark.TryParse($"x{mark.ToString()[1..]}", out _));
    }

    // Stored snapshots must open in every later release.
    [Fact]
    public void FormatOneHasTheseBytes()
    {
        const string Golden =
            "55424C4B534E4150010000000010000000005800000000000500000000000000060000000000000080841E00" +
            "0000000002000000030000000000000064000000000000000500000000000000C90010000000000001000000" +
            "000000000000000001000000960000000000000001000000970000000000000001000000FFFFFFFFFFFFFFFF" +
            "0100000000000000000000000100000080841E0000000000F7DC228E";
        Assert.Equal(Golden, Convert.ToHexString(VersionsFile.Encode(Table())));
        ChangeTable read = VersionsFile.Decode(Convert.FromHexString(Golden), "file");
        Assert.Equal(Table().Mark, read.Mark);
        Assert.Equal(Golden, Convert.ToHexString(VersionsFile.Encode(read)));
    }

    [Fact]
    public void EveryDamageOfTheFileIsRefused()
    {
        byte[] whole = VersionsFile.Encode(Table());
        for (int at = 0; at < whole.Length; at++)
        {
            byte[] changed = [.. whole];
            changed[at] ^= 1;
            _ = Assert.Throws<SnapshotException>(() => VersionsFile.Decode(changed, "file"));
            _ = Assert.Throws<SnapshotException>(() => VersionsFile.Decode(whole[..at], "file"));
        }
    }

    private static List<ByteRange>? Since(ulong epoch, ulong first, ulong sequence) =>
        Table().ChangedSince(new ChangeMark(s_volume, epoch, first, sequence));

    private static ChangeTable Tagged(ulong nonce, bool followsAbsence = false) =>
        Table() with { Tags = [default, EpochTag.Of(nonce, followsAbsence)] };

    private static ChangeTable Table()
    {
        var versions = new VersionRuns();
        ulong[] each = [0, 150, 151, RegionVersions.Unknown, 0, 2_000_000];
        Array.ForEach(each, one => versions.Append(1, one));
        return new(s_volume, 5 * MiB + MiB / 2, 4096, 2_000_000, s_history, versions);
    }
}
