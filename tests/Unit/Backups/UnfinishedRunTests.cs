using Microsoft.Extensions.Time.Testing;
using Ublk.Backups;
using Ublk.Common;
using Xunit;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>What an interrupted run leaves is used again, and then goes.</summary>
public sealed class UnfinishedRunTests
{
    private static readonly PruneRequest s_plain = new(null, null, [], TakesUnfinished: false);

    [Fact]
    public async Task AFirstBackupOfABusyVolumeContinuesAfterItsLastCheckpoint()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        ChangingVolume volume = await InterruptAsync(repository);
        await repository.RunAsync(new ChangingVolume(Mebibyte) { Id = 8, History = 2 }, "web");
        Assert.Equal(0, (await repository.PruneAsync(s_plain)).DeletedChunks);

        volume.Write(0, 4096, seed: 2).Write(2 * Mebibyte, 4096, seed: 3);
        RunReport next = await repository.RunAsync(new SpreadVolume(volume));
        Assert.Equal((2 * Mebibyte) + (2 * 4096), next.ReadBytes);
        (await repository.AskAsync("restore", ["db", repository.PathOf("out"), .. repository.Key])).Is(0);
        Assert.True(SpreadVolume.IsIn(repository.PathOf("out"), volume.Bytes));

        PruneReport pruned = await repository.PruneAsync(s_plain);
        Assert.Equal((true, 0), (pruned.DeletedChunks > 0, pruned.UnfinishedBytes));
        Assert.Empty(((string[])["unfinished", "checkpoints", "leftovers"]).SelectMany(repository.Files));
        (await repository.AskAsync("verify", repository.Key)).Is(0);
    }

    [Fact]
    public async Task TheCheckpointOfAVolumeThatIsGoneExpires()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        await InterruptAsync(repository);
        File.SetLastWriteTimeUtc(repository.Files("checkpoints").Single(), DateTime.UtcNow.AddDays(-31));
        await repository.PruneAsync(s_plain);
        Assert.Empty((string[])[.. repository.Packs, .. repository.Files("checkpoints")]);
    }

    [Fact]
    public async Task OnlyAFullStoreGivesUpUnfinishedRuns()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        await InterruptAsync(repository);
        using BackupRepository open = await repository.OpenAsync();
        await Pruning.TidyAsync(open, isFull: false, TimeProvider.System, default);
        Assert.NotEmpty(repository.Packs);
        await Pruning.TidyAsync(open, isFull: true, TimeProvider.System, default);
        Assert.Empty(repository.Packs);
    }

    [Fact]
    public async Task DiscardedDataGoesWithoutLargeChanges()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume =
            new ChangingVolume(8 * Mebibyte) { RegionBytes = 4096 }.Write(0, 8 * Mebibyte, seed: 1);
        await repository.RunAsync(volume);
        volume.Discard(Mebibyte, 7 * Mebibyte);
        await repository.RunAsync(volume);
        await repository.RunAsync(volume);
        await repository.PruneAsync(s_plain with { Keep = new(Last: 1) });
        Assert.InRange(repository.Packs.Sum(pack => new FileInfo(pack).Length), Mebibyte, 2 * Mebibyte);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Theory]
    [InlineData(true, "was unmounted, moved or deleted")]
    [InlineData(false, "emptied or exchanged")]
    public async Task ARunNoticesThatItsRepositoryHasGone(bool isMoved, string words)
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, 512, seed: 1);
        volume.BeforeRead = _ => Task.Run(() =>
        {
            string gone = isMoved ? repository.Root : repository.Files("locks").Single();
            Directory.Move(gone, repository.PathOf("away"));
            return Directory.CreateDirectory(repository.Root);
        });
        IOException failure = await Assert.ThrowsAnyAsync<IOException>(() => repository.RunAsync(volume));
        Assert.Contains(words, failure.Message, StringComparison.Ordinal);
        Assert.Empty(repository.Files(isMoved ? "" : "backups"));
    }

    [Fact]
    public async Task AStoreThatRefusesAllWritesIsPrunedWithoutALock()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        var volume = new ChangingVolume(Mebibyte);
        await repository.RunAsync(volume.Write(0, 512, seed: 1));
        volume.BeforeRead = async _ => (await repository.AskAsync("prune", "--no-lock")).Is(6, "by a run");
        await repository.RunAsync(volume.Write(0, 512, seed: 2));
        repository.Wrap = store => new WatchedStore(store, (verb, _) =>
        {
            if (verb == "put")
            {
                throw new IOException("the quota is exceeded");
            }
        });
        PruneRequest request = s_plain with { Keep = new(Last: 1) };
        var refusal = await Assert.ThrowsAsync<CommandException>(() => repository.PruneAsync(request));
        Assert.Contains("--no-lock", refusal.Message, StringComparison.Ordinal);
        _ = Assert.Single((await repository.PruneAsync(request with { SkipsLock = true })).Deleted);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    // Each MiB takes 15 s, so a minute has passed when the first section is stored. The next one fails.
    private static async Task<ChangingVolume> InterruptAsync(TestRepository repository)
    {
        var time = new FakeTimeProvider();
        ChangingVolume volume = new ChangingVolume(SpreadVolume.InnerBytes) { RegionBytes = 4096 }
            .Write(0, SpreadVolume.InnerBytes, seed: 1);
        volume.BeforeRead = offset =>
        {
            lock (time)
            {
                time.Advance(offset < 4 * Mebibyte ? TimeSpan.FromSeconds(15) : throw new IOException("cut"));
            }

            return Task.CompletedTask;
        };
        await Assert.ThrowsAsync<IOException>(
            () => repository.RunAsync(new SpreadVolume(volume), time: time));
        volume.BeforeRead = _ => Task.CompletedTask;
        return volume;
    }
}
