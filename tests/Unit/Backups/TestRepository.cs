using System.Text.Json;
using Ublk.Backups;
using Ublk.Cli;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Backups;

/// <summary>How a command has ended.</summary>
internal sealed record Ending(int Code, string Output, string Error)
{
    public JsonElement Json => JsonElement.Parse(Output);

    /// <summary>Asserts the exit code, and words in either output.</summary>
    public Ending Is(int code, params string[] words)
    {
        Assert.True(
            Code == code && words.All((Output + Error).Contains), $"exit code {Code}\n{Output}{Error}");
        return this;
    }
}

/// <summary>A repository in a directory. Runs need no daemon; all else goes through the commands.</summary>
internal sealed class TestRepository : IDisposable
{
    // In memory: a store syncs its whole filesystem, which would wait for all other tests' writes.
    private readonly TempDirectory _files = new("/dev/shm");
    private bool _isEncrypted;

    /// <summary>The moment of the next backup.</summary>
    public DateTimeOffset Next { get; set; } = new(2025, 3, 1, 2, 0, 0, TimeSpan.Zero);

    /// <summary>The settings of the next backups.</summary>
    public string[] Settings { get; set; } = [];

    /// <summary>Adds to what the next backups say of their volumes.</summary>
    public Func<BackupSource, BackupSource> Describe { get; set; } = source => source;

    /// <summary>Whether the next backups get format 1.</summary>
    public bool IsOfOldRelease { get; set; }

    public List<string> Warnings { get; } = [];

    public TimeSpan CheckpointPause { get; set; } = BackupRun.UsualCheckpointPause;

    /// <summary>How long runs and prunes wait for a lock.</summary>
    public TimeSpan Patience { get; set; }

    public string Root => PathOf("my backups");

    public string[] Chunks => Files("chunks");

    public string[] Packs => Files("packs");

    public string LargestPack => Packs.MaxBy(pack => new FileInfo(pack).Length)!;

    /// <summary>Is put between the commands that the tests run directly and the directory.</summary>
    public Func<IObjectStore, IObjectStore> Wrap { get; set; } = store => store;

    /// <summary>The option that opens it.</summary>
    public string[] Key => _isEncrypted ? ["--key-file", PathOf("restore.key")] : [];

    public static async Task<TestRepository> MakeAsync(bool isEncrypted = false, int format = 2)
    {
        var made = new TestRepository { _isEncrypted = isEncrypted, IsOfOldRelease = format == 1 };
        string[] naming = isEncrypted ? ["--naming-key-file", made.PathOf("naming.key")] : [];
        (await made.AskAsync("init", [.. made.Key, .. naming, "--format", $"{format}"])).Is(0, "is ready");
        return made;
    }

    public static async Task<Ending> QublkAsync(
        string[] words, string? typed = null, CancellationToken ended = default)
    {
        using StringWriter output = new(), error = new();
        using var input = new StringReader(typed ?? "");
        int code = await QublkCommand.Instance.InvokeAsync(["backup", .. words], new CommandContext
        {
            Output = output, Error = error, Input = input, HasOperator = typed is not null,
        }, ended);
        return new Ending(code, output.ToString(), error.ToString());
    }

    /// <summary>Flips a bit in the first blob of a pack.</summary>
    public static void Rot(string pack)
    {
        byte[] bytes = File.ReadAllBytes(pack);
        bytes[1000] ^= 1;
        File.WriteAllBytes(pack, bytes);
    }

    public string PathOf(string name) => _files.File(name);

    public string[] Files(string folder) => !Directory.Exists($"{Root}/{folder}") ? []
        : [.. Directory.GetFiles($"{Root}/{folder}", "*", SearchOption.AllDirectories)
            .Order(StringComparer.Ordinal)];

    /// <summary>The object that holds a MiB of a backup.</summary>
    public string ChunkOf(RunReport backup, int number)
    {
        string name = File.ReadLines($"{Root}/backups/{backup.Backup}").Select(line => line.Split(' '))
            .Single(words => words[0] == $"{number}")[1];
        return Chunks.Single(path => path.Contains(name, StringComparison.Ordinal));
    }

    public Task<Ending> AskAsync(string verb, params string[] words) => QublkAsync([verb, Root, .. words]);

    public async Task<BackupRepository> OpenAsync()
    {
        BackupRepository repository =
            await BackupRepository.OpenAsync(Wrap(new DirectoryStore(Root)), default);
        repository.UnlockWriting(_isEncrypted ? PathOf("naming.key") : null);
        return repository;
    }

    public async Task<RunReport> RunAsync(
        IFrozenImage volume, string name = "db", bool readsAll = false, TimeProvider? time = null,
        bool rewrites = false, BackupOwner? owner = null, CancellationToken ended = default) =>
        (await RunAsync([(name, volume, owner)], readsAll, time, rewrites, ended))[0];

    public async Task<IReadOnlyList<RunReport>> RunAsync(
        (string Name, IFrozenImage Image, BackupOwner? Owner)[] group, bool readsAll = false,
        TimeProvider? time = null, bool rewrites = false, CancellationToken ended = default)
    {
        using BackupRepository repository = await OpenAsync();
        var attendance = new Attendance(time ?? TimeProvider.System, Patience) { Warn = Warnings.Add };
        await using RepositoryLock held =
            await RepositoryLock.TakeAsync(repository.Store, LockKind.Run, attendance, ended);
        BackupInput[] inputs = Array.ConvertAll(group, one => new BackupInput(
            one.Image, Describe(new(one.Name, Next) { Owner = one.Owner, Settings = Settings })));
        Next = Next.AddDays(1);
        if (IsOfOldRelease)
        {
            string[] members = group.Length == 1 ? [] : [.. group.Select(one => one.Name)];
            return await Task.WhenAll(inputs.Select(
                one => FormatOne.StoreAsync(
                    repository, one with { Source = one.Source with { Group = members } })));
        }

        return await new BackupRun(repository, held, attendance)
        {
            ReadsAll = readsAll, Rewrites = rewrites, CheckpointPause = CheckpointPause,
        }.RunAsync(inputs, ended);
    }

    public async Task<PruneReport> PruneAsync(PruneRequest request)
    {
        using BackupRepository repository = await OpenAsync();
        return await new Pruning(repository, new Attendance(TimeProvider.System, Patience))
            .RunAsync(request, isDryRun: false, default);
    }

    /// <summary>Asserts that a backup restores to these bytes.</summary>
    public async Task HoldsAsync(string backup, byte[] expected)
    {
        (await AskAsync("restore", [backup, PathOf("out"), "--overwrite", .. Key])).Is(0);
        Assert.True((await File.ReadAllBytesAsync(PathOf("out"))).SequenceEqual(expected), backup);
    }

    /// <summary>
    /// Runs the repository's script, which finds no programs but those that it says it needs.
    /// </summary>
    public async Task<Ending> ScriptAsync(params string[] words)
    {
        string programs = PathOf("bin");
        string[] needed = ["zstd", "dd", "sha256sum", "mv", "rm", "age"];
        foreach (string name in needed.Where(name => !File.Exists($"{programs}/{name}")))
        {
            _ = File.CreateSymbolicLink($"{Directory.CreateDirectory(programs).FullName}/{name}",
                Environment.GetEnvironmentVariable("PATH")!.Split(':').Select(folder => $"{folder}/{name}")
                    .FirstOrDefault(File.Exists) ?? throw new FileNotFoundException($"install {name}"));
        }

        (int code, string output, string error) = await new TestProcess(
            ["/bin/sh", $"{Root}/restore.sh", .. words]) { Variables = { ["PATH"] = programs } }.RunAsync();
        return new Ending(code, output, error);
    }

    public void Dispose() => _files.Dispose();
}
