using System.Text.Json;
using Ublk.Backups;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Backups;

/// <summary>
/// Seeded histories of a repository, in which runs and prunes are killed at each operation on the store and
/// run side by side, and objects are lost and damaged.
/// </summary>
[Trait("Kind", "Integration")]
public sealed class RepositoryHistoryTests
{
    public static TheoryData<int, int> Seeds() =>
        Environment.GetEnvironmentVariable("QUBLK_FRESH_SEED") is { } fresh
            ? [.. Enumerable.Range(int.Parse(fresh), 20).Select(seed => (seed % 4 == 0 ? 1 : 2, seed))]
            : [(1, 1), (2, 2), (2, 3)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public async Task EachListedBackupRestoresExactlyOrIsReportedAsDamaged(int format, int seed)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: seed % 2 == 0, format);
        await using var history = new History(repository, new Random(seed));
        repository.CheckpointPause = TimeSpan.Zero;
        await history.RunAsync();

        // In format 1, the runs are killed during the upgrade too.
        repository.IsOfOldRelease = false;
        await history.KillEverywhereAsync(history.ForgetMarksAsync, history.RunAsync);
        await history.KillEverywhereAsync(
            async () =>
            {
                await history.RunAsync();
                await history.RunAsync();
            },
            history.PruneAsync);

        repository.Patience = Wait.Limit;
        for (int round = 0; round < 4; round++)
        {
            await Task.WhenAll(Task.Run(history.RunAsync), Task.Run(history.PruneAsync));
            await history.CheckAsync(mayBeDamaged: false, withScript: round == 0);
        }

        for (int round = 0; round < 6; round++)
        {
            await history.RunAsync();
            history.Harm([.. repository.Packs, .. repository.Chunks, .. repository.Files("backups")]);
            await history.CheckAsync(mayBeDamaged: true, withScript: true);
            await history.HealAsync();
        }
    }

    private sealed class History(TestRepository repository, Random random) : IAsyncDisposable
    {
        private readonly ChangingVolume _volume = new(SpreadVolume.InnerBytes - 8704) { RegionBytes = 4096 };
        private readonly Dictionary<string, byte[]> _contents = new(StringComparer.Ordinal);
        private int _prunes;

        public ValueTask DisposeAsync() => _volume.DisposeAsync();

        public async Task RunAsync()
        {
            for (int step = random.Next(1, 5); step > 0; step--)
            {
                Change();
            }

            _contents[BackupNames.Of("db", repository.Next)] = [.. _volume.Bytes];
            _ = await repository.RunAsync(new SpreadVolume(_volume));
        }

        // Now and then a run reads all data, and so leaves checkpoints.
        public Task<ulong> ForgetMarksAsync() =>
            Task.FromResult(_volume.History += random.Next(3) == 0 ? 1u : 0);

        public Task<PruneReport> PruneAsync() => repository.PruneAsync(
            new PruneRequest(null, new Retention(Last: 2), [], TakesUnfinished: ++_prunes % 4 == 0));

        // Kills the work at its first operation, then at its second, and so on until it ends by itself.
        public async Task KillEverywhereAsync(Func<Task> prepare, Func<Task> work)
        {
            for (int last = 0, operations = int.MaxValue; operations > last - 1; last++)
            {
                await prepare();
                operations = 0;
                repository.Wrap = store => new WatchedStore(store, (_, _) =>
                {
                    if (Interlocked.Increment(ref operations) > last)
                    {
                        throw new KilledException();
                    }
                });
                Exception? failure = await Record.ExceptionAsync(work);
                Assert.True(failure is null or KilledException, $"{failure}");

                // The locks of a dead process expire.
                repository.Wrap = store => store;
                Array.ForEach(repository.Files("locks"), File.Delete);
                await CheckAsync(mayBeDamaged: false, withScript: last % 8 == 0);
                await PruneAsync();
            }
        }

        public void Harm(IEnumerable<string> among)
        {
            string[] objects = [.. among];
            string path = objects[random.Next(objects.Length)];
            byte[] bytes = File.ReadAllBytes(path);
            int at = random.Next(bytes.Length);
            bytes[at] ^= 0x10;
            File.Delete(path);
            if (random.Next(3) is > 0 and int how)
            {
                File.WriteAllBytes(path, how == 1 ? bytes : bytes[..at]);
            }
        }

        // After a verification, the next backup is whole, and the damaged ones can be given up.
        public async Task HealAsync()
        {
            await RunAsync();
            Dictionary<string, bool> states = await VerifyAsync();
            Assert.True(states[BackupNames.Of("db", repository.Next.AddDays(-1))]);
            await repository.PruneAsync(
                new(null, null, [.. states.Keys.Where(name => !states[name])], false));
            await PruneAsync();
            await CheckAsync(mayBeDamaged: false, withScript: false);
        }

        public async Task CheckAsync(bool mayBeDamaged, bool withScript)
        {
            string image = repository.PathOf("image");
            foreach ((string name, bool isWhole) in await VerifyAsync())
            {
                Assert.True(isWhole || mayBeDamaged, name);
                (await repository.AskAsync("restore", [name, image, .. repository.Key])).Is(isWhole ? 0 : 7);
                Assert.True(!isWhole || SpreadVolume.IsIn(image, _contents[name]), name);
                File.Delete(image);
                if (withScript)
                {
                    // The programs zstd and age may get the right bytes out of an object that is damaged.
                    Ending script = await repository.ScriptAsync([name, image, .. repository.Key.Skip(1)]);
                    Assert.True(
                        script.Code == 0 ? SpreadVolume.IsIn(image, _contents[name]) : !isWhole,
                        script.Error);
                    File.Delete(image);
                }
            }
        }

        private async Task<Dictionary<string, bool>> VerifyAsync()
        {
            Ending verified = await repository.AskAsync("verify", ["--json", .. repository.Key]);
            Assert.True(verified.Code is 0 or 7, verified.Error);
            return verified.Json.GetProperty("backups").EnumerateArray().ToDictionary(
                one => one.GetProperty("backup").GetString()!,
                one => one.GetProperty("isWhole").ValueKind == JsonValueKind.True, StringComparer.Ordinal);
        }

        private void Change()
        {
            int blocks = (int)_volume.SizeBytes / 512, start = random.Next(blocks);
            int most = Math.Min(blocks - start, random.Next(4) == 0 ? 3000 : 30);
            (int offset, int length) = (start * 512, random.Next(1, most + 1) * 512);
            switch (random.Next(20))
            {
                case < 3:
                    _volume.Discard(offset, length);
                    break;
                case 3 when _volume.SizeBytes < SpreadVolume.InnerBytes:
                    _volume.Grow(512);
                    break;
                case 4:
                    _volume.History++;
                    break;
                default:
                    _volume.Write(offset, length, random.Next(30));
                    break;
            }
        }
    }
}
