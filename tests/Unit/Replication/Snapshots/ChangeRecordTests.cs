using Ublk.Replication.Changes;
using Ublk.Replication.Store;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Snapshots;

/// <summary>The record of changed blocks, and its file.</summary>
public sealed class ChangeRecordTests : IDisposable
{
    private const int Regions = (ChangeRecord.MaxTables + 1) * ChangeRecord.TableRegions;

    private readonly MemoryMapping _memory = MemoryMapping.Allocate(LivePageLayout.BytesOf(Regions));
    private readonly LivePage<MappedLiveMemory> _live;
    private readonly ChangeRecord _record = new();

    public ChangeRecordTests()
    {
        _live = new(new MappedLiveMemory(_memory));
        _live.Grow(Regions);
    }

    // The second start makes the sequences leave the range of the entries.
    [Theory]
    [InlineData(1ul)]
    [InlineData((1ul << 48) - 500)]
    public void NoChangeIsEverMissed(ulong start)
    {
        var random = new Random(1);
        ulong[,] changedAt = new ulong[3, BlockSet.Blocks];
        for (ulong sequence = start; sequence < start + 1000; sequence++)
        {
            (int region, int first) = (random.Next(3), random.Next(BlockSet.Blocks));
            int end = Math.Min(BlockSet.Blocks, first + 1 + random.Next(1 << random.Next(9)));
            Write(region, first, end, sequence);
            for (int block = first; block < end; block++)
            {
                changedAt[region, block] = sequence;
            }

            ulong since = sequence - Math.Min(sequence, (ulong)random.Next(60));
            BlockSet listed = Since(since, region);
            Assert.DoesNotContain(
                Enumerable.Range(0, BlockSet.Blocks), at => changedAt[region, at] > since && !listed.Has(at));
        }
    }

    [Fact]
    public void FifteenChangesAreExactHoweverOftenOneIsRepeated()
    {
        Write(0, 0, BlockSet.Blocks, sequence: 10);
        BlockSet written = default;
        for (int page = 0; page < 15; page++)
        {
            Write(0, 4 * page, 4 * page + 2, 11 + (ulong)page);
            written |= BlockSet.Of(4 * page, 4 * page + 2);
        }

        for (ulong sequence = 30; sequence < 100; sequence++)
        {
            Write(0, 8, 10, sequence);
        }

        Assert.Equal(written, Since(10, 0));
        Assert.Equal(BlockSet.Of(8, 10), Since(25, 0));
        Assert.Equal(BlockSet.All, Since(9, 0));
        Write(0, 200, 201, sequence: 100);
        Assert.Equal(BlockSet.All, Since(10, 0));
    }

    [Fact]
    public void WholeRegionsNeedNoMemoryAndTheRestHasABound()
    {
        Write(0, 0, BlockSet.Blocks, sequence: 1);
        Assert.Equal(0, _record.TableCount);
        for (int region = 0; region < Regions; region += ChangeRecord.TableRegions)
        {
            Write(region, 0, 1, sequence: 2);
        }

        Assert.Equal(ChangeRecord.MaxTables, _record.TableCount);
        Assert.Equal(BlockSet.Of(0, 1), Since(1, 0));
        Assert.Equal(BlockSet.All, Since(1, Regions - ChangeRecord.TableRegions));
    }

    [Fact]
    public void AFileHasGoldenBytesAndAnyDamageMakesItNone()
    {
        Write(65, 2, 4, sequence: 0x105);
        using var stream = new MemoryStream();
        new SavedChanges(_record, Position: 7, Checksum: 8, Clearable: 9).Write(stream.Write, []);
        byte[] file = stream.ToArray();
        Assert.Equal(
            "55424C4B43484731" + "0700000000000000" + "0800000000000000" + "0900000000000000" +
            "0000000000000000" + "0100000000000000" + "0100000000000000", // base, tables, the first's number
            Convert.ToHexString(file, 0, 56));
        Assert.Equal("FF00000000000000" + "0302050100000000", Convert.ToHexString(file, 56 + 128, 16));
        SavedChanges read = ChangesFile.Check(new MemoryStream(file))!.Load();
        Assert.Equal((7ul, 8u, 9ul), (read.Position, read.Checksum, read.Clearable));
        Assert.Equal(BlockSet.Of(2, 4), read.Record.Since(0x104, 65, 0x105));
        for (int at = 0; at < file.Length; at++)
        {
            Assert.Null(ChangesFile.Check(new MemoryStream(file, 0, at)));
            file[at] ^= 0x10;
            Assert.Null(ChangesFile.Check(new MemoryStream(file)));
            file[at] ^= 0x10;
        }
    }

    [Fact]
    public void TablesKeepTheirPlacesInTheNextFile()
    {
        int[] numbers = [.. Enumerable.Range(1, 20)];
        Array.ForEach(numbers, number => Write(number * ChangeRecord.TableRegions, number, 30, sequence: 1));
        Write(0, 0, 1, sequence: 2);
        Write(30 * ChangeRecord.TableRegions, 5, 6, sequence: 3);
        Write(2 * ChangeRecord.TableRegions, 0, 1, RegionVersions.Unknown);
        using var stream = new MemoryStream();
        new SavedChanges(_record, Position: 3).Write(stream.Write, numbers);
        Assert.Equal(ChangesFile.LengthOf(21), stream.Length);
        stream.Position = 0;
        ChangesFile file = ChangesFile.Check(stream)!;
        Assert.Equal([1, 0, .. numbers[2..], 30], file.Numbers);
        Assert.All(
            Enumerable.Range(0, 32 * ChangeRecord.TableRegions),
            region => Assert.Equal(Since(0, region), file.Since(0, region, _live.Version(region))));
    }

    public void Dispose() => _memory.Dispose();

    private BlockSet Since(ulong position, int region) =>
        _record.Since(position, region, _live.Version(region));

    private void Write(int region, int first, int end, ulong sequence)
    {
        _record.Add(region, first, end, sequence, _live);
        _live.SetVersion(region, sequence);
    }
}
