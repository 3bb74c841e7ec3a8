using System.Collections.Concurrent;
using Ublk.Backups;
using Ublk.Testing;
using Ublk.Tests.Unit.Uring;
using Xunit;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>
/// The backups of a group are tried and pruned as one, and a schedule's prune reads little.
/// </summary>
public sealed class GroupBackupTests : IAsyncDisposable
{
    private static readonly BackupOwner s_ofDb = new("7/app", ["last"]), s_ofLog = new("8/app", ["last"]);

    private readonly ChangingVolume _db = new(Mebibyte), _log = new(Mebibyte) { Id = 8, History = 2 };

    public async ValueTask DisposeAsync()
    {
        await _db.DisposeAsync();
        await _log.DisposeAsync();
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task AGroupStaysOrGoesAsAWhole(int format)
    {
        using TestRepository repository = await TestRepository.MakeAsync(format: format);
        string[] saved = await RunAsync(repository, 1), oldest = await RunAsync(repository, 2);
        string[] whole = await RunAsync(repository, 3), cutOff = await RunAsync(repository, 4);
        (await repository.AskAsync("protect", saved[1])).Is(0);
        File.Delete($"{repository.Root}/backups/{cutOff[1]}");
        Assert.Equal(
            oldest, (await repository.PruneAsync(new("db", new Retention(Last: 1), [], false))).Deleted);
        (await repository.AskAsync("list")).Is(
            0, saved[0], "db and log that have the same time",
            $"{cutOff[0]}: its group, of db and log, is not");

        // The group holds the last backup of a volume that has left it.
        await repository.RunAsync(_db, owner: s_ofDb);
        var scheduled = new PruneRequest("db", new Retention(Last: 1), [], false) { Owners = [s_ofDb] };
        Assert.Equal([cutOff[0]], (await repository.PruneAsync(scheduled)).Deleted);
        Assert.Equal([whole[1]], (await repository.PruneAsync(new(null, null, [whole[1]], false))).Deleted);
    }

    [Fact]
    public async Task ATrialHasAllImagesOfTheGroupAtOnce()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        using var programs = new TempDirectory();
        string[] names = await RunAsync(repository, 1);
        string check = ShellScript.Write(
            programs.File("check"), "set -- $QUBLK_IMAGES\n[ $1,$3 = db,log ] && cmp $2 $4");
        string[] trial = ["log", "--restore", "--check", check, "--scratch", programs.File("scratch")];
        (await repository.AskAsync("verify", trial)).Is(0, names);
        File.Delete($"{repository.Root}/backups/{names[0]}");
        (await repository.AskAsync("verify", trial)).Is(7, $"{names[0]} is not whole");
        Assert.Empty(Directory.GetFiles(programs.File("scratch")));
    }

    [Fact]
    public async Task AScheduledPruneReadsOnlyHeadsUnlessSomethingHasExpired()
    {
        using TestRepository repository = await TestRepository.MakeAsync(format: 1);
        await RunAsync(repository, 1);
        await RunAsync(repository, 2);
        ConcurrentQueue<string> reads = [];
        repository.Wrap = store =>
            new WatchedStore(store, (verb, key) => reads.Enqueue($"{verb} {key.Split('/')[0]}"));
        var request =
            new PruneRequest("db", new Retention(Last: 2), [], false) { Owners = [s_ofDb, s_ofLog] };
        Assert.Empty((await repository.PruneAsync(request)).Deleted);
        Assert.DoesNotContain(reads, read => read is "get backups" or "list chunks");

        Assert.Equal(2, (await repository.PruneAsync(request with { Keep = new(Last: 1) })).Deleted.Count);
        Assert.Equal((4, 1),
            (reads.Count(read => read == "get backups"), reads.Count(read => read == "list chunks")));
    }

    private async Task<string[]> RunAsync(TestRepository repository, int seed) =>
    [
        .. (await repository.RunAsync(
            [("db", _db.Write(0, 512, seed), s_ofDb), ("log", _log.Write(0, 512, seed), s_ofLog)]))
            .Select(report => report.Backup),
    ];
}
