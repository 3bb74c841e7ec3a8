using Microsoft.Extensions.Time.Testing;
using Ublk.Backups;
using Ublk.Common;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>What a prune deletes, and how it is kept apart from a run.</summary>
public sealed class PruneTests
{
    [Theory]
    [InlineData(2, 0, 0, 0, "0105T14 0105T02")]
    [InlineData(0, 3, 0, 0, "0105T14 0104T02 0101T02")]
    [InlineData(0, 0, 3, 0, "0105T14 0104T02 1228T02")]
    [InlineData(0, 0, 0, 9, "0105T14 1231T02 1015T02")]
    [InlineData(2, 0, 0, 2, "0105T14 0105T02 1231T02")]
    public void EachRuleKeepsTheNewestOfItsPeriods(
        int last, int daily, int weekly, int monthly, string expected)
    {
        // The ISO week of 29 December 2025 lasts until 4 January.
        string[] times = ["20251015T02", "20251228T02", "20251231T02", "20260101T02", "20260104T02",
            "20260105T02", "20260105T14"];
        HashSet<string> kept = new Retention(last, daily, weekly, monthly).Kept(
            [.. times.Select(time => $"db/{time}0000.000Z").Append("web/20200101T000000.000Z")
                .Select(name => new Candidate(name, default, IsWhole: true))],
            new DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero));
        Assert.True(kept.Remove("web/20200101T000000.000Z"));
        Assert.Equal(expected,
            string.Join(' ', kept.OrderDescending(StringComparer.Ordinal).Select(name => name[7..14])));
    }

    [Fact]
    public async Task OnlyWhatNoKeptBackupNeedsIsDeleted()
    {
        using TestRepository repository = await TestRepository.MakeAsync(format: 1);
        ChangingVolume volume = new ChangingVolume(2 * Mebibyte).Write(0, 2 * Mebibyte, seed: 1);
        byte[] shared = [.. volume.Bytes];
        await repository.RunAsync(volume, "web");
        await repository.RunAsync(volume, "web");
        RunReport first = await repository.RunAsync(volume);
        await repository.RunAsync(volume.Write(0, 512, seed: 2));
        await repository.RunAsync(volume.Write(0, 512, seed: 3));
        await File.WriteAllTextAsync($"{repository.Root}/tmp/{new string('a', 32)}", "left by a crash");
        string[] prune = ["prune", repository.Root, "db", "--keep-last", "1"], before = repository.Files("");

        (await TestRepository.QublkAsync(prune)).Is(2, "--yes");
        (await TestRepository.QublkAsync(prune, typed: "no")).Is(1, "nothing was done");
        (await TestRepository.QublkAsync([.. prune, "--dry-run"])).Is(0, $"would delete {first.Backup}");
        Assert.Equal(before, repository.Files(""));

        (await TestRepository.QublkAsync(prune, typed: "yes")).Is(
            0, "deleted 2 of 5 backups, and 1 chunks or packs");
        Assert.False((await TestRepository.QublkAsync([.. prune, "--yes", "--json"]))
            .Json.GetProperty("changed").GetBoolean());
        Assert.Equal(3, repository.Chunks.Length);
        Assert.Empty(repository.Files("tmp"));
        await repository.HoldsAsync("web", shared);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task AScheduleCountsItsBackupsFromBeforeARename()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        var volume = new ChangingVolume(Mebibyte);
        var owner = new BackupOwner("7/", ["last"]);
        await repository.RunAsync(volume, "web");
        RunReport oldest = await repository.RunAsync(volume.Write(0, 512, seed: 1), "web", owner: owner);
        await repository.RunAsync(volume.Write(512, 512, seed: 2), "web", owner: owner);
        await repository.RunAsync(volume.Write(0, 512, seed: 3), "db", owner: owner);
        await repository.RunAsync(
            new ChangingVolume(Mebibyte) { Id = 8, History = 2 }, "web", owner: new("8/", ["last"]));

        (await repository.AskAsync("prune", "db", "--keep-last", "1", "--yes")).Is(0, "deleted 0 of 5");
        var scheduled = new PruneRequest(null, new Retention(Last: 2), [], false) { Owners = [owner] };
        Assert.Equal([oldest.Backup], (await repository.PruneAsync(scheduled)).Deleted);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task AProtectedBackupIsNeitherDeletedNorCounted()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        var volume = new ChangingVolume(Mebibyte);
        string first = (await repository.RunAsync(volume.Write(0, 512, seed: 1))).Backup;
        byte[] bytes = [.. volume.Bytes];
        await repository.RunAsync(volume.Write(0, 512, seed: 2));
        string last = (await repository.RunAsync(volume.Write(0, 512, seed: 3))).Backup;
        string[] prune = ["--keep-last", "1", "--yes"];
        (await repository.AskAsync("protect", "web")).Is(5, "no backup");
        (await repository.AskAsync("protect", first)).Is(0, "is protected");
        (await repository.AskAsync("protect", first, "--json")).Is(0, "\"changed\": false");
        (await repository.AskAsync("protect", "db")).Is(0, last);
        (await repository.AskAsync("prune", prune)).Is(0, "deleted 0 of 3");
        (await repository.AskAsync("unprotect", last)).Is(0, "is not protected");
        (await repository.AskAsync("prune", prune)).Is(0, "deleted 1 of 3");
        (await repository.AskAsync("list")).Is(0, "present, protected");
        await repository.HoldsAsync(first, bytes);

        (await repository.AskAsync("prune", "--delete", first, "--yes")).Is(0, "deleted 1 of 2");
        Assert.Empty(repository.Files("protected"));
    }

    [Fact]
    public async Task ADamagedBackupNeverDisplacesAWholeOne()
    {
        using TestRepository repository = await TestRepository.MakeAsync(format: 1);
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, 512, seed: 1);
        await repository.RunAsync(volume);
        RunReport whole = await repository.RunAsync(volume.Write(0, 512, seed: 2));
        byte[] bytes = [.. volume.Bytes];
        RunReport newest = await repository.RunAsync(volume.Write(0, 512, seed: 3));
        File.Delete(repository.ChunkOf(newest, 0));
        (await repository.AskAsync("prune", "--keep-last", "1", "--yes")).Is(0, "deleted 1 of 3");

        await File.WriteAllTextAsync($"{repository.Root}/backups/{newest.Backup}", "rubbish");
        (await repository.AskAsync("prune", "--keep-last", "1", "--yes")).Is(
            7, newest.Backup, "deleted 0 of 2");
        (await repository.AskAsync("prune", "--delete", newest.Backup, "--yes")).Is(0);
        await repository.HoldsAsync(whole.Backup, bytes);
    }

    [Fact]
    public async Task NeitherAWrongClockNorAReusedNameDisplacesABackup()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        await repository.RunAsync(new ChangingVolume(Mebibyte));
        var again = new ChangingVolume(Mebibyte) { Id = 8, History = 2 };
        Assert.Contains(
            "another volume", (await repository.RunAsync(again)).WhyFull, StringComparison.Ordinal);
        repository.Next = repository.Next.AddYears(500);
        await repository.RunAsync(again);
        (await repository.AskAsync("prune", "--keep-last", "1", "--yes")).Is(0, "deleted 0 of 3");
        (await repository.AskAsync("restore", "db", repository.PathOf("out"))).Is(2, "dated after now");
    }

    [Fact]
    public async Task ChunksThatNoDeletedBackupHasReleasedStay()
    {
        using TestRepository repository = await TestRepository.MakeAsync(format: 1);
        ChangingVolume volume = new ChangingVolume(2 * Mebibyte).Write(0, 2 * Mebibyte, 1);
        await repository.RunAsync(volume);
        await repository.RunAsync(new ChangingVolume(Mebibyte), "web");
        Array.ForEach(repository.Chunks, chunk => File.SetLastWriteTimeUtc(chunk, DateTime.UnixEpoch));
        string manifests = $"{repository.Root}/backups/db", away = repository.PathOf("away");
        Directory.Move(manifests, away);
        (await repository.AskAsync("prune", "--keep-last", "1", "--yes")).Is(0, "0 chunks", "--unfinished");
        Directory.Move(away, manifests);
        await repository.HoldsAsync("db", volume.Bytes);

        Directory.Move(manifests, away);
        (await repository.AskAsync("prune", "--unfinished")).Is(0);
        Assert.Empty(repository.Chunks);
    }

    [Fact]
    public async Task ABackupThatWasMadeBesideAnUnfinishedRunIsNoLeftover()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume db = new ChangingVolume(Mebibyte).Write(0, 512, seed: 1);
        ChangingVolume web = new ChangingVolume(Mebibyte) { Id = 8 }.Write(0, 512, seed: 2);
        db.BeforeRead = _ => throw new IOException("the cut was dropped");
        _ = await Assert.ThrowsAsync<IOException>(() => repository.RunAsync(db));
        await repository.RunAsync(web, "web");
        string manifests = $"{repository.Root}/backups/web", away = repository.PathOf("away");
        Directory.Move(manifests, away);
        db.BeforeRead = _ => Task.CompletedTask;
        await repository.RunAsync(db);
        (await repository.AskAsync("prune")).Is(0);
        Directory.Move(away, manifests);
        await repository.HoldsAsync("web", web.Bytes);

        await repository.RunAsync(db);
        Assert.Empty((string[])[.. repository.Files("leftovers"), .. repository.Files("finished")]);
    }

    [Fact]
    public async Task DamagedManifestsKeepAllUntilTheyAreDeletedAndStrayFilesStopNothing()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, 512, seed: 1);
        string[] damaged =
            [(await repository.RunAsync(volume)).Backup, (await repository.RunAsync(volume)).Backup];
        await repository.RunAsync(volume);
        _ = Directory.CreateDirectory($"{repository.Root}/backups/@eaDir");
        foreach (string name in (string[])[.. damaged, "db/Thumbs.db", "@eaDir/index"])
        {
            await File.WriteAllTextAsync($"{repository.Root}/backups/{name}", "rubbish");
        }

        await repository.RunAsync(volume.Write(0, Mebibyte, seed: 2));
        await repository.RunAsync(volume.Write(0, Mebibyte, seed: 3));
        int packs = repository.Packs.Length;
        Ending pruned = (await repository.AskAsync("prune", "--keep-last", "1", "--yes"))
            .Is(7, "nothing else is deleted");
        Assert.DoesNotContain("--delete", pruned.Error, StringComparison.Ordinal);
        Assert.Equal(packs, repository.Packs.Length);
        string[] deletions = ["--delete", damaged[0], "--delete", damaged[1]];
        (await TestRepository.QublkAsync(["prune", repository.Root, .. deletions], typed: "yes"))
            .Is(0, "deleted 2 of 5");
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task ADamagedManifestKeepsItsPacksWhateverTheirTimes()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, Mebibyte, seed: 1);
        (string first, byte[] bytes) = ((await repository.RunAsync(volume)).Backup, [.. volume.Bytes]);
        foreach (int seed in (int[])[2, 1, 3])
        {
            await repository.RunAsync(volume.Write(0, Mebibyte, seed));
        }

        string manifest = $"{repository.Root}/backups/{first}";
        byte[] good = await File.ReadAllBytesAsync(manifest);
        await File.WriteAllTextAsync(manifest, "rubbish");

        // As after a copy that has taken the manifests first.
        Array.ForEach(repository.Packs, pack => File.SetLastWriteTimeUtc(pack, DateTime.UtcNow.AddHours(1)));
        (await repository.AskAsync("prune", "--keep-last", "1", "--unfinished", "--yes")).Is(7);
        await File.WriteAllBytesAsync(manifest, good);
        await repository.HoldsAsync(first, bytes);
    }

    [Fact]
    public async Task APruneWaitsForARunThatReliesOnAnUnusedChunk()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, 512, seed: 1);
        File.Delete($"{repository.Root}/backups/{(await repository.RunAsync(volume)).Backup}");
        var waits = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using BackupRepository other =
            await BackupRepository.OpenAsync(new DirectoryStore(repository.Root), default);
        var patient =
            new Attendance(TimeProvider.System, TimeSpan.FromMinutes(5)) { Remark = _ => waits.SetResult() };
        var everything = new PruneRequest(null, null, [], TakesUnfinished: true);
        Task<PruneReport>? prune = null;
        volume.BeforeRead = async _ =>
        {
            (await repository.AskAsync("prune", "--wait", "0")).Is(6, "in use by a run");
            prune = new Pruning(other, patient).RunAsync(everything, false, default);
            await Task.WhenAny(prune, waits.Task);
        };
        Assert.Equal(0, (await repository.RunAsync(volume)).StoredChunks);
        Assert.Equal(0, (await prune!).DeletedChunks);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task TheLockOfACrashedPruneEnds()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        var volume = new ChangingVolume(Mebibyte);
        LockName? own = null;
        volume.Write(0, 512, seed: 1).BeforeRead = _ => Task.FromResult(
            own = LockName.Parse(
                Path.GetRelativePath(repository.Root, Assert.Single(repository.Files("locks")))));
        await repository.RunAsync(volume);

        LockName dead = own! with { Kind = LockKind.Prune, Process = int.MaxValue };
        string far = $"{repository.Root}/{(dead with { Space = "elsewhere" }).Key}";
        await File.WriteAllBytesAsync(far, []);
        await File.WriteAllBytesAsync($"{repository.Root}/{dead.Key}", []);
        Assert.Equal(ExitCode.Busy,
            (await Assert.ThrowsAsync<CommandException>(() => repository.RunAsync(volume))).Code);
        File.SetLastWriteTimeUtc(far, File.GetLastWriteTimeUtc(far).AddMinutes(-11));
        await repository.RunAsync(volume);
        Assert.Empty(repository.Files("locks"));
    }

    [Fact]
    public async Task ARunWhoseHostSleptWritesNoManifest()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        var time = new FakeTimeProvider();
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, 512, seed: 1);
        volume.BeforeRead = _ => Task.Run(() => time.AdjustTime(time.GetUtcNow().AddMinutes(6)));
        IOException failure =
            await Assert.ThrowsAsync<IOException>(() => repository.RunAsync(volume, time: time));
        Assert.Contains("not renewed", failure.Message, StringComparison.Ordinal);
        Assert.Empty(repository.Files("backups"));
    }

    [Fact]
    public async Task AHeldLockIsRenewed()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        using var store = new DirectoryStore(repository.Root);
        var time = new FakeTimeProvider();
        await using RepositoryLock held =
            await RepositoryLock.TakeAsync(store, LockKind.Run, new Attendance(time, TimeSpan.Zero), default);
        string file = Assert.Single(repository.Files("locks"));
        using var limit = new CancellationTokenSource(Wait.Limit);
        for (int minute = 0; minute < 12; minute++)
        {
            File.SetLastWriteTimeUtc(file, DateTime.UnixEpoch);
            time.Advance(TimeSpan.FromMinutes(1));
            while (File.GetLastWriteTimeUtc(file) == DateTime.UnixEpoch)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(2), TimeProvider.System, limit.Token);
            }
        }

        held.Require();
    }
}
