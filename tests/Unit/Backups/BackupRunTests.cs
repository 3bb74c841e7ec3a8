using Ublk.Backups;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>What a run reads and stores.</summary>
public sealed class BackupRunTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task AnIncrementReadsWhatChangedAndStoresWhatIsNew(bool isEncrypted)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted);
        ChangingVolume volume = new ChangingVolume(8 * Mebibyte).Write(0, Mebibyte, seed: 1)
            .Write(Mebibyte, Mebibyte, seed: 1).Write(2 * Mebibyte, Mebibyte, seed: 0)
            .Write(3 * Mebibyte, Mebibyte, seed: 2).Write((5 * Mebibyte) + 512, 4096, seed: 3);
        byte[] before = [.. volume.Bytes];
        RunReport first = await repository.RunAsync(volume);
        Assert.Equal(((4 * Mebibyte) + 4096, 4 * Mebibyte), (first.ReadBytes, first.DataBytes));
        Assert.Contains("first backup", first.WhyFull, StringComparison.Ordinal);

        volume.Write(512, 512, seed: 4).Write(7 * Mebibyte, Mebibyte, seed: 2)
            .Discard(3 * Mebibyte, Mebibyte);
        RunReport second = await repository.RunAsync(volume);
        Assert.Equal((first.Backup, 2 * Mebibyte), (second.Parent, second.ReadBytes));
        Assert.Equal((4 * Mebibyte) + 4096, (await repository.RunAsync(volume, readsAll: true)).ReadBytes);
        Assert.Equal(0, (await repository.RunAsync(volume)).ReadBytes);
        await repository.HoldsAsync(first.Backup, before);
        await repository.HoldsAsync(second.Backup, volume.Bytes);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public async Task EveryBackupIsItsMomentWhateverHappenedBefore(int seed)
    {
        var random = new Random(seed);
        using TestRepository repository = await TestRepository.MakeAsync();
        var volume = new ChangingVolume((2 * Mebibyte) + 1536);
        for (int round = 0; round < 15; round++)
        {
            int blocks = (int)volume.SizeBytes / 512, start = random.Next(blocks);
            (int offset, int length) =
                (start * 512, random.Next(1, Math.Min(3000, blocks - start) + 1) * 512);
            Action step = random.Next(8) switch
            {
                0 => () => volume.Discard(offset, length),
                1 => () => volume.Grow(length),
                2 => () => Array.ForEach([.. repository.Packs.Take(2)], File.Delete),
                3 => () => volume.History++,
                _ => () => volume.Write(offset, length, random.Next(4)),
            };
            step();
            await repository.HoldsAsync((await repository.RunAsync(volume)).Backup, volume.Bytes);
        }
    }

    [Fact]
    public async Task GrowthLengthensTheLastChunk()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(Mebibyte + 512).Write(0, Mebibyte + 512, seed: 1);
        await repository.RunAsync(volume);
        volume.Grow(2 * Mebibyte);
        Assert.Equal(2 * Mebibyte, (await repository.RunAsync(volume)).DataBytes);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task AnUnknownMarkHasAllDataReadAndSaysSo()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        RunReport first =
            await repository.RunAsync(new ChangingVolume(2 * Mebibyte).Write(0, Mebibyte, seed: 1));
        ChangingVolume imported =
            new ChangingVolume(2 * Mebibyte) { History = 2 }.Write(0, Mebibyte, seed: 2);
        RunReport second = await repository.RunAsync(imported);
        Assert.Equal($"the volume cannot tell what has changed since {first.Backup}", second.WhyFull);
        await repository.HoldsAsync("db", imported.Bytes);
    }

    [Fact]
    public async Task AParentIsNotTrustedForWhatIsGone()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(4 * Mebibyte).Write(0, 4 * Mebibyte, seed: 1);
        RunReport first = await repository.RunAsync(volume), second = await repository.RunAsync(volume);
        File.Delete(repository.LargestPack);
        await File.AppendAllTextAsync($"{repository.Root}/backups/{second.Backup}", "x");
        RunReport third = await repository.RunAsync(volume);
        Assert.Equal((first.Backup, 4 * Mebibyte), (third.Parent, third.ReadBytes));
        await repository.HoldsAsync(first.Backup, volume.Bytes);
    }

    [Fact]
    public async Task ACopyThatCannotBeReplacedCostsNoBackup()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, Mebibyte, seed: 1);
        File.Delete($"{repository.Root}/config");

        // Each read of this file fails with EIO, and a folder is not replaced by a file.
        _ = File.CreateSymbolicLink($"{repository.Root}/config", "/proc/self/mem");
        await repository.RunAsync(volume);
        Assert.Contains("is written anew", Assert.Single(repository.Warnings));
        File.Delete($"{repository.Root}/spare/config");
        _ = Directory.CreateDirectory($"{repository.Root}/spare/config");
        await repository.RunAsync(volume.Write(0, 512, seed: 2));
        Assert.Contains("cannot be written anew", repository.Warnings.Last());
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task ARunMendsTheKeyThatRestoresNeedAndTellsOfAMissingPack()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, Mebibyte, seed: 1);
        await repository.RunAsync(volume);
        await File.WriteAllTextAsync($"{repository.Root}/naming-key.age", "rot");
        File.Delete($"{repository.Root}/spare/naming-key.age");
        File.Delete(repository.LargestPack);
        await repository.RunAsync(volume);
        Assert.Collection(
            repository.Warnings, text => Assert.Contains("naming-key.age", text),
            text => Assert.Contains("missing packs", text));
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task TheBackupAfterOneOfAnEmptyVolumeContinuesToo()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        var volume = new ChangingVolume(80 * Mebibyte);
        await repository.RunAsync(volume);
        repository.CheckpointPause = TimeSpan.Zero;
        volume.Write(0, 80 * Mebibyte, seed: 1).BeforeRead = offset =>
        {
            if (offset >= 70 * Mebibyte)
            {
                throw new IOException("the cut was dropped");
            }

            return Task.CompletedTask;
        };
        _ = await Assert.ThrowsAsync<IOException>(() => repository.RunAsync(volume));
        volume.BeforeRead = _ => Task.CompletedTask;
        Assert.InRange(
            (await repository.RunAsync(volume.Write(0, 512, seed: 2))).ReadBytes, 1, 18 * Mebibyte);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task ARunThatWasCutOffLeavesNoBackupAndGoesOn(bool isSignal)
    {
        const int Regions = 32;
        using TestRepository repository = await TestRepository.MakeAsync();
        using var signal = new CancellationTokenSource();
        ChangingVolume volume = new ChangingVolume(Regions * Mebibyte).Write(0, Regions * Mebibyte, seed: 1);
        volume.BeforeRead = async offset =>
        {
            if (offset < (Regions - 1) * Mebibyte)
            {
                return;
            }

            // A signal also ends the uploads that are under way.
            await Wait.UntilAsync(() => repository.Packs.Length > 0);
            await (isSignal ? signal.CancelAsync() : throw new IOException("the cut was dropped"));
        };
        await Assert.ThrowsAnyAsync<SystemException>(() => repository.RunAsync(volume, ended: signal.Token));
        Assert.Empty((string[])[.. repository.Files("backups"), .. repository.Files("locks"),
            .. repository.Files("tmp")]);

        volume.BeforeRead = _ => Task.CompletedTask;
        Assert.InRange((await repository.RunAsync(volume)).StoredBytes, 0, ((Regions / 2) + 1) * Mebibyte);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task ARestoredVolumeBuildsOnItsSource(bool isPruned)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        static ChangingVolume Filled(uint id) =>
            new ChangingVolume(4 * Mebibyte) { Id = id, History = id }.Write(0, 4 * Mebibyte, seed: 1);
        RunReport source = await repository.RunAsync(Filled(7));
        ChangingVolume restored = Filled(8);
        await using (BackupImage image = await BackupImage.OpenAsync(
            repository.Root, "db", null, repository.Key[1], TimeProvider.System, default))
        {
            await image.BequeathAsync(restored.Mark, restored.BlockBytes, default);
            await image.BequeathAsync(Filled(9).Mark, restored.BlockBytes, default);
        }

        await repository.PruneAsync(new(null, null, isPruned ? [source.Backup] : [], false));
        RunReport first = await repository.RunAsync(restored.Write(0, 512, seed: 2), "copy");
        Assert.Equal(
            isPruned ? (null, 4 * Mebibyte) : (source.Backup, Mebibyte), (first.Parent, first.ReadBytes));
        await repository.HoldsAsync("copy", restored.Bytes);

        File.SetLastWriteTimeUtc(Assert.Single(repository.Files("checkpoints")), DateTime.UnixEpoch);
        await repository.PruneAsync(new(null, null, [], false));
        Assert.Empty(repository.Files("checkpoints"));
    }

    [Fact]
    public async Task ABackupIsAnImage()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume =
            new ChangingVolume((2 * Mebibyte) + 512).Write(Mebibyte, Mebibyte + 512, seed: 1);
        await repository.RunAsync(volume);
        await using BackupImage image =
            await BackupImage.OpenAsync(repository.Root, "db", null, null, TimeProvider.System, default);
        Assert.Equal([new ByteRange(Mebibyte, Mebibyte + 512)], await image.DataAsync(default));
        byte[] buffer = new byte[Mebibyte];
        foreach (int offset in (int[])[Mebibyte + 512, 4096, 0])
        {
            await image.ReadAsync(offset, buffer, default);
            Assert.True(volume.Bytes.AsSpan(offset, Mebibyte).SequenceEqual(buffer));
        }

        (await repository.AskAsync("prune", "--wait", "0")).Is(6, "a reader");
    }

    [Fact]
    public async Task AnObjectGetsItsNameOnlyWithItsBatch()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        using (var store = new DirectoryStore(repository.Root))
        {
            await store.PutAsync("chunks/a", "a"u8.ToArray(), default);
            Assert.Empty(repository.Chunks);
            await store.FlushAsync(default);
            await store.PutAsync("chunks/b", "b"u8.ToArray(), default);
        }

        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite,
            File.GetUnixFileMode(Assert.Single(repository.Chunks)));
        Assert.Empty(repository.Files("tmp"));
    }

    [Fact]
    public async Task ALostBatchFailsEveryLaterFlush()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        using var store = new DirectoryStore(repository.Root);
        await store.PutAsync("chunks/a", "a"u8.ToArray(), default);
        File.Delete(Assert.Single(repository.Files("tmp")));

        // As the renewal of a lock does, which tells nobody.
        await Assert.ThrowsAsync<IOException>(() => store.PutAsync("locks/a", default, default));
        await Assert.ThrowsAsync<IOException>(() => store.FlushAsync(default));
    }
}
