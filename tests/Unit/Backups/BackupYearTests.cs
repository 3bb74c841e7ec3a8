using System.Text.RegularExpressions;
using Ublk.Backups;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Scheduling;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Backups;

/// <summary>
/// Two clusters share a repository for a year of nights. Volumes come and go, packs rot, the store fills up,
/// children are killed, and an operator types all advice.
/// </summary>
[Trait("Kind", "Integration")]
public sealed partial class BackupYearTests : IAsyncDisposable
{
    private static readonly DateTimeOffset s_start = new(2025, 1, 1, 2, 0, 0, TimeSpan.Zero);

    private readonly TempDirectory _files = new("/dev/shm");
    private readonly SetClock _clock = new(s_start);
    private readonly BackedUpCluster[] _clusters;

    // The night since which a volume's good backups have not restored.
    private readonly Dictionary<string, int> _badSince = new(StringComparer.Ordinal);
    private readonly HashSet<string> _seen = new(StringComparer.Ordinal);
    private string? _key;

    public BackupYearTests() =>
        _clusters = [new(1, _files.File("one.sock"), _clock), new(2, _files.File("two.sock"), _clock)];

    private string Root => _files.File("repository");

    /// <summary>An even seed has an encrypted repository.</summary>
    public static TheoryData<int> Seeds() =>
        Environment.GetEnvironmentVariable("QUBLK_FRESH_SEED") is { } fresh ? [int.Parse(fresh)] : [1];

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_clusters.Select(one => one.DisposeAsync().AsTask()));
        _files.Dispose();
    }

    [Theory]
    [MemberData(nameof(Seeds))]
    public async Task WhatIsCalledGoodRestoresOrIsReportedWithinAMonth(int seed)
    {
        var random = new Random(seed);
        await BeginAsync(isEncrypted: seed % 2 == 0);
        for (int night = 0; night < 365; night++)
        {
            foreach ((int place, BackedUpCluster cluster) in _clusters.Index())
            {
                Change(cluster, night, random);
                bool isFull = night % 50 is 20 or 21;
                bool hadFailed = cluster.Backups.Any(one => one.History.FailedRuns > 0);
                int? lastOperation = random.Next(8) == 0 ? random.Next(60) : null;
                cluster.Wrap = store => Faulty(store, isFull, lastOperation);
                await WorkAsync(cluster, s_start.AddDays(night).AddHours(place));

                // The first retry.
                cluster.Wrap = store => Faulty(store, isFull, lastOperation: null);
                await WorkAsync(cluster, _clock.Now.AddMinutes(6));

                // Later retries wait longer.
                bool waits = lastOperation is not null && hadFailed;
                await CheckAsync(cluster, night, mustBeNew: !isFull && !waits);
            }

            if (night % 23 == 5)
            {
                Rot(random);
            }
        }

        Assert.Superset(new HashSet<string>(StringComparer.Ordinal) { "rot", "verify" }, _seen);
        Assert.InRange(Directory.GetFiles($"{Root}/backups/db").Length, 2 * 3, 2 * 3 * (3 + 2 + 2));
    }

    [GeneratedRegex("qublk backup (?<words>[^';\n]+)", RegexOptions.None, matchTimeoutMilliseconds: 60_000)]
    private static partial Regex Advice();

    private static void Change(BackedUpCluster cluster, int night, Random random)
    {
        if (random.Next(30) == 0)
        {
            cluster.Create($"vm{night}");
        }

        if (cluster.Volumes.Count > 3)
        {
            cluster.Delete(cluster.Volumes.Keys.Where(name => name != "db").Min(StringComparer.Ordinal)!);
        }

        foreach ((_, ChangingVolume volume) in
            cluster.Volumes.OrderBy(one => one.Key, StringComparer.Ordinal))
        {
            _ = volume.Write(512 * random.Next(BackedUpCluster.VolumeBytes / 512), 512, random.Next(30));
        }
    }

    private WatchedStore Faulty(IObjectStore store, bool isFull, int? lastOperation)
    {
        int operations = 0;
        return new(store, (verb, key) =>
        {
            if (Interlocked.Increment(ref operations) > lastOperation)
            {
                throw new KilledException();
            }

            if (isFull && verb == "put" && key.StartsWith("packs/", StringComparison.Ordinal))
            {
                throw new StoreFullException(Root, new IOException());
            }
        });
    }

    private async Task BeginAsync(bool isEncrypted)
    {
        _key = isEncrypted ? _files.File("key") : null;
        string? naming = isEncrypted ? _files.File("naming") : null;
        string[] keys =
            isEncrypted ? ["--key-file", _key!, "--naming-key-file", naming!] : ["--no-encryption"];
        (await TestRepository.QublkAsync(["init", Root, .. keys])).Is(0);
        _ = Directory.CreateDirectory($"{Root}/locks");
        foreach ((int place, BackedUpCluster cluster) in _clusters.Index())
        {
            await cluster.StartAsync();
            cluster.Create("db");
            cluster.Create("log");
            _ = cluster.Metadata.Done(new SetSchedule("all", true, new ScheduleRecord("all", [], "backup!=no")
            {
                Backups = new()
                {
                    Name = "all", Repository = Root, MinuteOfDay = 120 + (60 * place), Node = 1,
                    SinceMs = s_start.ToUnixTimeMilliseconds(), Keep = new(0, 3, 2, 2),
                    NamingKeyFile = naming,
                    Trial = place == 0 ? new() { RestoreKeyFile = _key } : null,
                },
            }));
        }
    }

    private async Task WorkAsync(BackedUpCluster cluster, DateTimeOffset at)
    {
        _clock.Now = at;
        await cluster.WorkAsync();
        string[] lines =
        [
            .. cluster.Told.SelectMany(text => Advice().Matches(text))
                .Select(match => match.Groups["words"].Value).Distinct(StringComparer.Ordinal),
        ];
        cluster.Told.Clear();
        foreach (string line in lines)
        {
            await TypeAsync(line.Replace("FILE", _key, StringComparison.Ordinal).Split(' '));
        }
    }

    // Advice works as it is printed, and deletes nothing.
    private async Task TypeAsync(string[] words)
    {
        _ = _seen.Add(words[0]);
        string[] Backups() => Directory.GetFiles($"{Root}/backups", "*", SearchOption.AllDirectories);
        string[] before = Backups();
        Ending typed = await TestRepository.QublkAsync(words, typed: "yes");
        Assert.Equal(before, Backups());
        Assert.True(typed.Code is 0 or 7, $"{string.Join(' ', words)}: {typed.Error}");
    }

    private async Task CheckAsync(BackedUpCluster cluster, int night, bool mustBeNew)
    {
        foreach (ScheduledBackup one in cluster.Backups)
        {
            string volume = one.Volume.Id;

            // A trial restore may have found it damaged since.
            Assert.True(
                !mustBeNew || one.History.LastGood?.AtMs >= s_start.AddDays(night).ToUnixTimeMilliseconds(),
                $"night {night}, {one.Volume.Name}: {one.LastFailure?.Problem}");
            byte[]? found = one.LastGood?.Id is { } good ? await TryReadAsync(good) : [];
            if (found is null)
            {
                _ = _seen.Add("rot");
                _ = _badSince.TryAdd(volume, night);
                Assert.InRange(night - _badSince[volume], 0, 31);
                continue;
            }

            _ = _badSince.Remove(volume);
            Assert.True(
                found is [] || found.SequenceEqual(cluster.Contents[one.LastGood!.Id!]), $"night {night}");
        }
    }

    // Null if it is damaged. Nobody learns that from this reader, which cannot write.
    private async Task<byte[]?> TryReadAsync(string backup)
    {
        var store = new WatchedStore(new DirectoryStore(Root), (verb, _) =>
        {
            if (verb == "put")
            {
                throw new IOException("read-only");
            }
        });
        using BackupRepository repository = await BackupRepository.OpenAsync(store, default);
        await repository.UnlockReadingAsync(_key, default);
        try
        {
            byte[] bytes = new byte[BackedUpCluster.VolumeBytes];
            await new BackupReader(repository, await repository.ReadAsync(backup, default))
                .ReadAsync(0, bytes, default);
            return bytes;
        }
        catch (DamageException)
        {
            return null;
        }
    }

    // Mostly one with a volume's first data, which many backups share. A volume gets no second blow before
    // the first is mended, so that the month is that of one damage.
    private void Rot(Random random)
    {
        FileInfo[] packs = [.. new DirectoryInfo($"{Root}/packs").GetFiles("*", SearchOption.AllDirectories)
            .OrderByDescending(pack => pack.Length).Take(random.Next(4) == 0 ? int.MaxValue : 6)];
        if (_badSince.Keys.Any(id => _clusters.Any(one => one.Backups.Any(its => its.Volume.Id == id))))
        {
            return;
        }

        string path = packs[random.Next(packs.Length)].FullName;
        byte[] bytes = File.ReadAllBytes(path);
        bytes[random.Next(bytes.Length)] ^= 1;
        File.WriteAllBytes(path, bytes);
    }
}
