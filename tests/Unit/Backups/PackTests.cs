using Ublk.Backups;
using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>What format 2 stores, and what it bounds.</summary>
public sealed class PackTests
{
    private const int Page = 4096;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task AnIncrementStoresOnlyTheChangedBlocks(bool isEncrypted)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted);
        ChangingVolume volume = Filled(8);
        byte[] before = [.. volume.Bytes];
        RunReport first = await repository.RunAsync(volume);
        Assert.Equal((3, 8 * Mebibyte), (first.StoredChunks, first.DataBytes));

        volume.Write(512, 512, seed: 2).Write((5 * Mebibyte) - Page, 2 * Page, seed: 3).Discard(
            Mebibyte, Mebibyte);
        RunReport second = await repository.RunAsync(volume);
        Assert.Equal((first.Backup, 3 * Page, 7 * Mebibyte),
            (second.Parent, second.ReadBytes, second.DataBytes));
        Assert.InRange(second.StoredBytes, 3 * Page, 4 * Page);
        Assert.Equal(0, (await repository.RunAsync(volume)).StoredBytes);
        await repository.HoldsAsync(first.Backup, before);
        await repository.HoldsAsync("db", volume.Bytes);
        Assert.Equal(isEncrypted, !repository.Packs.Any(
            pack => File.ReadAllBytes(pack).AsSpan().IndexOf(volume.Bytes.AsSpan(600, 32)) >= 0));
    }

    [Fact]
    public async Task ManyIncrementsCostLittleAndKeepRestoresAndSpaceBounded()
    {
        const int Pages = 4 * Mebibyte / Page, Changed = Pages / 20;
        using TestRepository repository = await TestRepository.MakeAsync();
        (ChangingVolume volume, var random) = (Filled(4), new Random(1));
        await repository.RunAsync(volume);
        for (int round = 0; round < 70; round++)
        {
            for (int page = 0; page < Changed; page++)
            {
                volume.Write(random.Next(Pages) * Page, Page, random.Next(1, int.MaxValue));
            }

            Assert.InRange((await repository.RunAsync(volume)).StoredBytes, 1, 2 * Changed * Page);
        }

        // Without cleaning, more than three times the volume would be left.
        await repository.PruneAsync(
            new PruneRequest(null, new Retention(Last: 1), [], TakesUnfinished: false));
        Assert.InRange(
            repository.Packs.Sum(pack => new FileInfo(pack).Length), volume.SizeBytes, 2 * volume.SizeBytes);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public void TinyIncrementsLeaveASegmentABoundedNumberOfBlobs()
    {
        ByteRange[] data = [new(0, SegmentIndex.SegmentBytes)];
        (SegmentIndex index, long storedBytes) = (SegmentIndex.Empty, 0);
        for (int round = 0; round < 1000; round++)
        {
            ByteRange[] changed = round == 0 ? data : [new(round * 7 * Page, Page)];
            SegmentPlan plan =
                new SectionPlan(SectionIndex.Empty, data, changed, data[0].EndBytes, _ => true).Of(0, index);
            IEnumerable<Extent> fresh =
                from blob in plan.Blobs.Index()
                from range in blob.Item
                select new Extent(range.OffsetBytes, (int)range.LengthBytes, 0,
                    new(default, round, blob.Index, 1, default));
            index = new SegmentIndex(plan.Kept.Extents.Concat(fresh));
            storedBytes += round == 0 ? 0 : fresh.Sum(extent => extent.LengthBytes);
            Assert.InRange(index.LiveBytes.Count, 64, SectionPlan.MaxKeptBlobs + 64);
            Assert.Equal(SegmentIndex.SegmentBytes, index.LiveBytes.Values.Sum());
        }

        Assert.InRange(storedBytes, 1000 * Page, 2000 * Page);
    }

    [Fact]
    public async Task ARunThatWasCutOffReusesItsPacks()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        ChangingVolume volume = Filled(34);
        volume.BeforeRead = offset =>
        {
            if (offset == 33 * Mebibyte)
            {
                throw new IOException("the cut was dropped");
            }

            return Task.CompletedTask;
        };
        await Assert.ThrowsAsync<IOException>(() => repository.RunAsync(volume));
        Assert.Equal((2, 0), (repository.Packs.Length, repository.Files("backups").Length));
        volume.BeforeRead = _ => Task.CompletedTask;
        Assert.InRange((await repository.RunAsync(volume)).StoredBytes, 2 * Mebibyte, 3 * Mebibyte);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task ADamagedBlobLosesOnlyItsBlocksAndTheNextRunIsWhole()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = Filled(2);
        await repository.RunAsync(volume);
        string[] old = repository.Packs;
        await repository.RunAsync(volume.Write(Page, Page, seed: 2).Write(Mebibyte, Page, seed: 3));
        await File.WriteAllTextAsync(
            repository.Packs.Except(old, StringComparer.Ordinal).MaxBy(pack => new FileInfo(pack).Length)!,
            "rot");
        (await repository.AskAsync("restore", "db", repository.PathOf("out"), "--skip-damaged"))
            .Is(7, $"lost: {Page} bytes at offset {Page}\nlost: {Page} bytes at offset {Mebibyte}\n");
        (await repository.AskAsync("list")).Is(0, "present", "DAMAGED");

        RunReport next = await repository.RunAsync(volume);
        Assert.Equal((2 * Page, 1), (next.ReadBytes, next.MendedChunks));
        (await repository.AskAsync("verify")).Is(0);
    }

    [Fact]
    public async Task ARunThatMeetsDamagedIndexesKeepsNoneOfThem()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = Filled(3);
        await repository.RunAsync(new SpreadVolume(volume));

        // The indexes of both segments are in the second largest pack.
        await File.WriteAllTextAsync(
            repository.Packs.OrderByDescending(pack => new FileInfo(pack).Length).ElementAt(1), "rot");
        RunReport next = await repository.RunAsync(new SpreadVolume(volume.Write(0, Page, seed: 2)));
        Assert.Equal(3 * Mebibyte, next.ReadBytes);
        (await repository.AskAsync("verify", "db")).Is(0);
    }

    [Fact]
    public async Task ARunUpgradesARepositoryWhichThenHasBothFormats()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true, format: 1);
        ChangingVolume volume = Filled(2);
        byte[] before = [.. volume.Bytes];
        RunReport first = await repository.RunAsync(volume);
        repository.IsOfOldRelease = false;
        RunReport second = await repository.RunAsync(volume.Write(0, Page, seed: 2));
        Assert.Contains("has format 2 now", Assert.Single(repository.Warnings));
        (await repository.AskAsync("upgrade", "--json")).Is(0, "\"changed\": false");
        Assert.Equal((2, $"{first.Backup} has format 1"), (second.Format, second.WhyFull));
        (await repository.AskAsync("verify", repository.Key)).Is(0);
        await repository.HoldsAsync(first.Backup, before);

        (await repository.AskAsync("prune", "--keep-last", "1", "--yes")).Is(0, "deleted 1 of 2");
        Assert.Empty(repository.Chunks);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task AReadFetchesOnlyTheBlobsThatItNeeds()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = Filled(8);
        string name = (await repository.RunAsync(volume)).Backup;
        int fetches = 0;
        repository.Wrap = store =>
            new WatchedStore(
                store, (_, key) => fetches += key.StartsWith("packs/", StringComparison.Ordinal) ? 1 : 0);
        using BackupRepository open = await repository.OpenAsync();
        var reader = new BackupReader(open, await open.ReadAsync(name, default));
        byte[] page = new byte[Page];
        foreach (int offset in (int[])[3 * Mebibyte, (3 * Mebibyte) + (9 * Page)])
        {
            await reader.ReadAsync(offset, page, default);
            Assert.Equal(volume.Bytes[offset..(offset + Page)], page);
        }

        // The index of the section, that of the segment, and one blob.
        Assert.Equal(3, fetches);
    }

    // One after the other, each backup would add a distant store's delay to every restore, list and prune.
    [Theory]
    [InlineData("restore", "backups/")]
    [InlineData("list", "backups/")]
    [InlineData("list", "packs/")]
    [InlineData("prune", "packs/")]
    public async Task SeveralBackupsAreReadAtOnce(string verb, string folder)
    {
        const int Backups = 3;
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = Filled(1);
        for (int round = 0; round < Backups; round++)
        {
            await repository.RunAsync(volume.Write(0, Page, seed: 2 + round));
        }

        int waiting = 0;
        var allWait = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        async Task WaitForAllAsync(string key)
        {
            if (key.StartsWith(folder, StringComparison.Ordinal))
            {
                _ = Interlocked.Increment(ref waiting) == Backups && allWait.TrySetResult();
                await allWait.Task.WaitAsync(Wait.Limit);
            }
        }

        repository.Wrap = store => new WatchedStore(store, (_, _) => { }) { Delay = WaitForAllAsync };
        using BackupRepository open = await repository.OpenAsync();
        var verification = new Verification(open, new Attendance(TimeProvider.System, default));
        await (verb switch
        {
            "restore" => (Task)open.FindAsync("db", TimeProvider.System, default),
            "list" => verification.ListAsync(await open.BackupsAsync(default), default),
            _ => repository.PruneAsync(new PruneRequest(null, null, [], TakesUnfinished: false)),
        });
        Assert.True(allWait.Task.IsCompleted);
    }

    private static ChangingVolume Filled(int mebibytes) =>
        new ChangingVolume(mebibytes * Mebibyte) { RegionBytes = Page }.Write(
            0, mebibytes * Mebibyte, seed: 1);
}
