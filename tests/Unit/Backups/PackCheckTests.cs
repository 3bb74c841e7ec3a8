using Ublk.Backups;
using Ublk.Backups.Packs;
using Xunit;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>A run finds the damage in what it builds on, without the restore key.</summary>
public sealed class PackCheckTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task NightlyRunsReadEachPackOnceAMonthAndMendRot(bool isEncrypted)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted);
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, Mebibyte, seed: 1);
        await repository.RunAsync(volume);
        Assert.Equal(
            repository.Packs.Sum(pack => new FileInfo(pack).Length),
            (await MonthAsync(repository, volume)).Sum(run => run.CheckedBytes));

        TestRepository.Rot(repository.LargestPack);
        Assert.Equal(1, (await MonthAsync(repository, volume)).Sum(run => run.DamagedPacks));
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task ATruncatedPackCountsAsMissingAtOnce()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        ChangingVolume volume = new ChangingVolume(2 * Mebibyte).Write(0, 2 * Mebibyte, seed: 1);
        await repository.RunAsync(volume);
        string pack = repository.LargestPack;
        await File.WriteAllBytesAsync(pack, (await File.ReadAllBytesAsync(pack))[..Mebibyte]);
        (await repository.AskAsync("verify", "--quick")).Is(7, "lacks 1 of its 3 packs");
        await repository.HoldsAsync((await repository.RunAsync(volume)).Backup, volume.Bytes);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public async Task APackWithoutASealIsReadOrElseStoredAgain(bool isEncrypted, bool hasRot)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted);
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, Mebibyte, seed: 1);
        await StoreWithoutSealsAsync(repository, volume);
        if (hasRot)
        {
            TestRepository.Rot(repository.LargestPack);
        }

        List<RunReport> runs = await MonthAsync(repository, volume);
        Assert.Equal(
            (isEncrypted || hasRot ? Mebibyte : 0, hasRot && !isEncrypted ? 1 : 0),
            (runs.Sum(run => run.ReadBytes), runs.Sum(run => run.DamagedPacks)));
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task ABackupThatNeedsOnlyTheGoodPartOfAPackIsNoObstacle()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(8 * Mebibyte).Write(0, 8 * Mebibyte, seed: 1);
        string first = (await repository.RunAsync(volume)).Backup;
        string second = (await repository.RunAsync(volume.Write(0, Mebibyte, seed: 2))).Backup;
        TestRepository.Rot(repository.LargestPack);
        (await repository.AskAsync("verify")).Is(7, "whole");

        using BackupRepository open = await repository.OpenAsync();
        var needs = new BackupNeeds(open, await open.StockAsync(default));
        async Task<string?> ObstacleAsync(string name) => await needs.ObstacleToAsync(
            await open.ReadAsync(name, default), new(TimeProvider.System, default), default);
        Assert.Contains("the first at 0 MiB", await ObstacleAsync(first), StringComparison.Ordinal);
        Assert.Null(await ObstacleAsync(second));
    }

    [Fact]
    public void AnyPackIsDueOnceInACycleWhateverThePauses()
    {
        var random = new Random(1);
        DateTimeOffset start = DateTimeOffset.UnixEpoch.AddYears(57);
        for (byte number = 0; number < 200; number++)
        {
            DateTimeOffset[] runs =
            [
                .. Enumerable.Range(0, number).Select(_ => start + (PackCheck.Cycle * random.NextDouble()))
                    .Order().Prepend(start).Append(start + PackCheck.Cycle),
            ];
            ChunkName pack = ChunkName.Of([number], key: null);
            _ = Assert.Single(runs.Zip(runs.Skip(1)), two => PackCheck.IsDue(pack, two.First, two.Second));
        }
    }

    private static async Task<List<RunReport>> MonthAsync(TestRepository repository, ChangingVolume volume)
    {
        List<RunReport> runs = [];
        while (runs.Count < PackCheck.Cycle.TotalDays)
        {
            runs.Add(await repository.RunAsync(volume));
        }

        return runs;
    }

    // As release 0.5 has stored one MiB.
    private static async Task StoreWithoutSealsAsync(TestRepository repository, ChangingVolume volume)
    {
        using BackupRepository open = await repository.OpenAsync();
        async Task<Blob> PutAsync(NewBlob blob)
        {
            await open.Store.PutAsync(open.KeyOf(blob.Name, isPack: true), blob.Stored, default);
            return new Blob(blob.Name, 0, blob.Stored.Length, blob.PlainBytes, blob.Name);
        }

        Blob data = await PutAsync(open.EncodeData(volume.Bytes));
        var extents = new SegmentIndex([new(0, Mebibyte, 0, data)]);
        Blob segment = await PutAsync(open.EncodeIndex(extents.ToText()));
        var section = new SectionIndex(
            [new(0, segment, 1, [(data.Holder, Mebibyte)])],
            new Dictionary<ChunkName, long> { [data.Holder] = Mebibyte });
        var manifest = new Manifest(
            new("db", repository.Next.AddDays(-1)), Mebibyte, 512, volume.Mark,
            new PackLayout([new(0, Mebibyte, await PutAsync(open.EncodeIndex(section.ToText())))]));
        await open.PutAsync(manifest, default);
        await open.Store.FlushAsync(default);
    }
}
