using System.Globalization;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Tests.Unit.Uring;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;
using Xunit;
using StateText = Ublk.Testing.Replicas.StateText;

namespace Ublk.Tests.Unit.Replication.Store;

/// <summary>A replica whose ring is long: 60 MiB, for a volume of 200 GiB.</summary>
public sealed class LargeReplicaTests : IDisposable
{
    private const long MiB = 1 << 20, Size = 200L << 30;

    private static readonly BootEntry s_boot = new(new Guid(5, 0, 0, new byte[8]), 6);

    private readonly TempDirectory _directory = new();

    private string Image => _directory.File("image");

    private string Metadata => ReplicaFormat.MetadataPath(Image);

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData(ImageContent.New, 0)]
    [InlineData(ImageContent.Replacement, 200 * 1024)]
    public void FormatAndOpeningTouchLittle(ImageContent content, int missing)
    {
        Assert.InRange(Counted("wchar", () => Format(content, StoreOptions.Checksums)), 1, 9 * MiB);
        Assert.InRange(
            Counted("rchar", () => Assert.Equal(missing, Load().State.Missing.Count)), 1, 12 * MiB);
        Assert.InRange(FileFacts.At(ChecksumFile.PathOf(Image))!.Value.Sectors, 1ul, 16ul);
    }

    [Fact]
    public void DamageInTheUnwrittenPartIsFoundAndAFormatErasesIt()
    {
        Format();
        Damage(9000);
        Assert.Equal(RingLayout.OffsetOfSlot(9000), Assert.Single(Load().Findings).OffsetBytes);
        Format(ImageContent.Replacement);
        Assert.Empty(Load().Findings);
    }

    [Fact]
    public void ARecordBehindLostWritesIsFound()
    {
        Format();
        Append(3000);
        using (FileHandle file = FileHandle.Open(Metadata, FileAccess.ReadWrite))
        {
            Assert.Equal(0, file.Zero(RingLayout.OffsetOfSlot(10), 2991L * MetadataRecord.Bytes));
        }

        Refused("Hole");
    }

    [Fact]
    [Trait("Kind", "Exhaustive")]
    public void ARestartReadsOnlyTheChainOfAUsedRing()
    {
        int records = Format(ImageContent.Replacement).RingRecords;
        using (var file = new FileLog(Metadata, Load()))
        {
            // The checkpoints meet chunks that are missing with one claim, with two, and in part.
            file.Append(new MissingAddEntry(5000, 9000, new HistoryPoint(1, 7)));
            file.Append(new MissingRemoveEntry(30_000, 5));
        }

        MetadataLog log = Append(17_000);
        Assert.True(log.LastRecord > (ulong)records);
        Assert.Equal(2, log.Counters.CheckpointCount);
        OpenedReplica all = Load();
        Assert.Equal(StateText.Of(log.State), StateText.Of(all.State));

        // A kill leaves the page at most one record behind. A page that is further behind proves nothing.
        foreach (uint behind in new uint[] { 0, 1, 2, 100, 16_000 })
        {
            Name(all, log.LastRecord - behind);
            OpenedReplica? found = null;
            long read = Counted("rchar", () => found = Load());
            Assert.True(behind <= 1 ? read < 12 * MiB : read > 55 * MiB, $"{read} bytes, {behind} behind");
            Assert.Equal(all.Position, found!.Position);
            Assert.Equal(StateText.Of(all.State), StateText.Of(found.State));
            Assert.Empty(found.Findings);
        }

        Name(all, log.LastRecord);
        Damage(9000);
        Assert.Single(ReplicaStore.Inspect(Image, s_boot).Findings);
    }

    [Theory]
    [InlineData("Hole", 1, 1)]
    [InlineData("Hole", 50, 1)]
    [InlineData("LostRecord", 101, 1)]
    [InlineData("UnclearTail", 102, 2)]
    public void ARestartFindsDamage(string verdict, int first, int count)
    {
        Format();
        Append(100);
        Name(Load(), 101);
        for (int slot = first; slot < first + count; slot++)
        {
            Damage(slot);
        }

        Refused(verdict);
    }

    [Fact]
    public void ZerosAreWrittenAheadOnceAndOverNoRecord()
    {
        Format();
        Append(2000);
        using ReplicaFiles files = ReplicaFiles.Open(Image, DirectMode.Off, _directory.Root);
        using MemoryMapping memory = MemoryMapping.Allocate(MetadataRecord.Bytes);
        IoBuffer record = memory.Slice(0, MetadataRecord.Bytes);
        RingLayout layout = files.Opened.Layout;
        int padded = 0;
        for (int number = 2002; number < 2 * layout.Records; number++)
        {
            record.Span.Fill((byte)number);
            long offset = RingLayout.OffsetOfSlot(number % layout.Records);
            Span<byte> bytes = files.Unwritten.Padded(offset, record).Span;
            Assert.True(bytes.StartsWith(record.Span));
            Assert.False(bytes[MetadataRecord.Bytes..].ContainsAnyExcept((byte)0));
            Assert.True(offset + bytes.Length <= layout.OffsetOfVaultSlot(0));
            Assert.True(number < layout.Records || bytes.Length == MetadataRecord.Bytes);
            padded += bytes.Length > MetadataRecord.Bytes ? 1 : 0;
        }

        Assert.InRange(padded, 150, layout.Records / 64);
    }

    [Fact]
    public void LongRunsOfMissingRegionsCountLikeSingleOnes()
    {
        var random = new Random(1);
        for (int round = 0; round < 40; round++)
        {
            MissingMap atOnce = new(30_000), singly = new(30_000);
            for (int step = 0; step < 4; step++)
            {
                int first = random.Next(8) * 2048, count = random.Next(1, 6) * 2048 + random.Next(2);
                var claim = new HistoryPoint(1, (ulong)random.Next(2));
                Assert.True(atOnce.TryAdd(first, count, claim));
                Assert.True(Enumerable.Range(first, count).All(region => singly.TryAdd(region, 1, claim)));
                Assert.Equal(
                    (singly.Count, singly.Runs, singly.UsedChunks, singly.ClaimCount),
                    (atOnce.Count, atOnce.Runs, atOnce.UsedChunks, atOnce.ClaimCount));
                Assert.Equal(singly.EndOfRun(first), atOnce.EndOfRun(first));
            }

            atOnce.Remove(0, 30_000);
            Assert.Equal((0, 0, 0), (atOnce.Count, atOnce.Runs, atOnce.ClaimCount));
        }
    }

    // Bytes that this thread passes to read or write calls.
    private static long Counted(string key, Action action)
    {
        long Now() => long.Parse(
            File.ReadLines("/proc/thread-self/io")
                .First(line => line.StartsWith(key, StringComparison.Ordinal))
                .Split(' ')[1], CultureInfo.InvariantCulture);
        long before = Now();
        action();
        return Now() - before;
    }

    private Superblock Format(ImageContent content = ImageContent.New, StoreOptions options = default) =>
        ReplicaFormat.Create(Image, new ReplicaFormatOptions
        {
            Identity = new(new ClusterId(1), new VolumeId(2), new ReplicaId(3), new Incarnation(4)),
            Content = content,
            SizeBytes = Size,
            Options = options,
            Overwrite = true,
        });

    private OpenedReplica Load() => ReplicaStore.Load(Image, Size, s_boot, expected: null);

    private void Refused(string verdict) => Assert.Contains(
        $"({verdict})", Assert.Throws<ReplicaStoreException>(Load).Message, StringComparison.Ordinal);

    private MetadataLog Append(uint records)
    {
        using var file = new FileLog(Metadata, Load());
        for (uint i = 0; i < records; i++)
        {
            file.Append(new RegionVersionRunEntry(i % 40 * 4999, 1 + i % 7, i + 1));
        }

        return file.Log;
    }

    // Leaves a live page of this boot that names a record.
    private void Name(OpenedReplica replica, ulong record)
    {
        using var live = ReplicaLiveFile.Open(Image, replica.State.Versions.Regions);
        live.Page.Initialize(replica.Layout.Identity, s_boot, replica.State, record, default);
    }

    private void Damage(int slot)
    {
        using FileHandle file = FileHandle.Open(Metadata, FileAccess.ReadWrite);
        Assert.Equal(1, file.WriteAt([0xEE], RingLayout.OffsetOfSlot(slot) + 3));
    }
}
