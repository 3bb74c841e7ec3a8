using System.Buffers;
using System.Text;
using Ublk.Backups.Age;
using Ublk.Common;
using Ublk.Replication.Snapshots;
using Ublk.Wire.Ids;

namespace Ublk.Backups;

/// <summary>
/// The objects of a store as a repository (docs/reference/backup-format.md). Thread-safe.
/// </summary>
internal sealed partial class BackupRepository : IDisposable
{
    /// <summary>How many chunks at once keep a disk or a volume busy.</summary>
    public const int InFlight = 8;

    public const string Chunks = "chunks/";
    public const string Packs = "packs/";

    private const string Backups = "backups/";
    private const string Damaged = "damaged/";
    private const string Protected = "protected/";

    // Enough of a manifest for the most labels of the greatest length.
    private const int LongHeadBytes = 48 << 10;

    // Indexes are not encrypted, so that a node can make increments and prune without the restore key.
    private readonly ChunkCodec _indexCodec = new([], namingKey: null, []);
    private ChunkCodec _codec;
    private NamingKey? _namingKey;

    private BackupRepository(IObjectStore store, RepositoryConfig config)
    {
        (Store, Config) = (store, config);
        _codec = new ChunkCodec(config.Recipients, namingKey: null, []);
    }

    public IObjectStore Store { get; }

    public RepositoryConfig Config { get; private set; }

    /// <summary>Limits the traffic of packs and chunks, in both directions together; null for none.</summary>
    public BandwidthLimit? Bandwidth { get; set; }

    public string Address => Store.Address;

    /// <summary>How many packs to move at once. Each is about 16 chunks, and is in memory twice.</summary>
    public int PacksInFlight => Math.Max(2, Store.InFlight / 8);

    /// <summary>The address as a word of a command in a message.</summary>
    public string Word => BackupNames.WordOf(Address);

    /// <summary>The command that reads all its backups.</summary>
    public string VerifyLine => $"qublk backup verify {Word}{(Config.IsEncrypted ? " --key-file FILE" : "")}";

    /// <summary>The naming key, once it is unlocked; null for a plain repository.</summary>
    public NamingKey? NamingKey => _namingKey;

    /// <summary>Works on many chunks, each with a buffer of its own; the first failure ends all.</summary>
    public Task ForEachAsync<T>(
        IEnumerable<T> items, Func<T, Memory<byte>, CancellationToken, Task> work, CancellationToken ended) =>
        Parallel.ForEachAsync(
            items, new ParallelOptions { MaxDegreeOfParallelism = Store.InFlight, CancellationToken = ended },
            async (item, token) =>
            {
                using IMemoryOwner<byte> buffer = MemoryPool<byte>.Shared.Rent(Manifest.ChunkBytes);
                await work(item, buffer.Memory[..Manifest.ChunkBytes], token);
            });

    /// <summary>Prepares it for new chunks.</summary>
    /// <exception cref="CommandException">The key is missing, needless, or another repository's.</exception>
    public void UnlockWriting(string? namingKeyFile)
    {
        if (!NeedsKey(namingKeyFile, "--naming-key-file", "naming key"))
        {
            return;
        }

        NamingKey key = ReadKeys(() => NamingKey.ReadFile(namingKeyFile!));
        Use(Config.IsSignedBy(key) ? key : throw new CommandException(ExitCode.Usage,
            $"{namingKeyFile} is not the naming key of {Address}, or somebody has changed its public keys",
            "give the file that 'backup init' wrote for it"), []);
    }

    /// <summary>Prepares it for reading chunks.</summary>
    /// <exception cref="CommandException">The key is missing, needless, or another repository's.</exception>
    public async Task UnlockReadingAsync(string? keyFile, CancellationToken ended)
    {
        if (!NeedsKey(keyFile, "--key-file", "restore key"))
        {
            return;
        }

        IReadOnlyList<AgeIdentity> identities = ReadKeys(() => AgeIdentity.ReadFile(keyFile!));
        if (!identities.Any(identity => Config.Recipients.Contains(identity.Recipient)))
        {
            throw new CommandException(
                ExitCode.Usage, $"{keyFile} is not a restore key of {Address}, which " +
                $"is encrypted to {string.Join(", ", Config.Recipients)}");
        }

        NamingKey Unseal(byte[] file) =>
            NamingKey.Parse(Encoding.ASCII.GetString(AgeFile.Decrypt(file, identities))) is { } key &&
            Config.IsSignedBy(key) ? key : throw new DamageException("it is another repository's");
        Use(await ReadEitherAsync(Store, SealedKey, Unseal, _flaws, ended) ??
            throw new DamageException($"{Address}/{SealedKey} is missing, and so is its spare copy"),
                identities);
    }

    /// <summary>The names of all backups, by volume, then oldest first. Stray files are left out.</summary>
    public async Task<IReadOnlyList<string>> BackupsAsync(CancellationToken ended) =>
        await Store.ListAsync(Backups, ended).Select(found => found.Key[Backups.Length..])
            .Where(name => BackupNames.TimeOf(name) is not null)
            .Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal).ToListAsync(ended);

    /// <summary>Like <see cref="BackupNames.Find"/>, but refuses a name that several volumes had.</summary>
    public async Task<string> FindAsync(string wanted, TimeProvider time, CancellationToken ended) =>
        await FindAsync(await BackupsAsync(ended), wanted, time, ended);

    /// <summary>The same among some of the backups.</summary>
    public async Task<string> FindAsync(
        IReadOnlyList<string> all, string wanted, TimeProvider time, CancellationToken ended)
    {
        string found = BackupNames.Find(all, wanted, Address, time.GetUtcNow());
        string volume = wanted.Trim().TrimEnd('/');
        string[] named = [.. all.Where(name => BackupNames.VolumeOf(name) == volume)];
        Dictionary<VolumeId, string> newest = named.Length < 2 ? [] : await OriginsAsync(named, ended);
        return newest.Count < 2 ? found : throw new CommandException(ExitCode.Usage,
            $"{newest.Count} volumes have had the name {volume}, in this cluster or another",
            "give a full name. Their newest backups are " +
            string.Join(" and ", newest.Select(one => $"{one.Value} (volume ID {one.Key})")));
    }

    /// <summary>The newest backup under each name that a volume has had, if its first lines say so.</summary>
    public async Task<IReadOnlyList<string>> NewestOfAsync(
        VolumeId volume, IEnumerable<string> backups, CancellationToken ended) =>
        await ReadHeadsAsync(
            backups.GroupBy(BackupNames.VolumeOf, StringComparer.Ordinal).Select(named => named.Last()),
            ended)
            .Where(one => one.Head?.Mark.Volume == volume).Select(one => one.Name)
            .OrderByDescending(BackupNames.TimeOf).ToListAsync(ended);

    /// <summary>Like <see cref="ReadHeadAsync"/>, for many at once.</summary>
    public IAsyncEnumerable<(string Name, Manifest? Head)> ReadHeadsAsync(
        IEnumerable<string> backups, CancellationToken ended) => ReadAhead.SelectAsync(
            backups, Store.InFlight, async (name, token) => (name, await ReadHeadAsync(name, token)), ended);

    /// <summary>See <see cref="Manifest.ParseHead"/>; null if the manifest is gone or damaged.</summary>
    public async Task<Manifest?> ReadHeadAsync(string backup, CancellationToken ended)
    {
        async Task<Manifest?> ReadAsync(int bytes) =>
            Manifest.ParseHead(await Store.GetAsync(Backups + backup, new ByteRange(0, bytes), ended));
        try
        {
            return await ReadAsync(Manifest.HeadBytes) ?? await ReadAsync(LongHeadBytes);
        }
        catch (IOException failure) when (failure is DamageException or not IHasExitCode)
        {
            return null;
        }
    }

    /// <summary>Reads a manifest, or says what is wrong with it. Both are null if it is gone.</summary>
    public Task<(Manifest? Manifest, string? Problem)> TryReadAsync(string backup, CancellationToken ended) =>
        TryReadAsync(Backups + backup, backup, ended);

    /// <param name="key">The object, which need not be among the backups.</param>
    /// <param name="backup">The name that it must have; null for any.</param>
    public async Task<(Manifest? Manifest, string? Problem)> TryReadAsync(
        string key, string? backup, CancellationToken ended)
    {
        try
        {
            byte[]? file = await Store.GetAsync(key, ended);
            Manifest? manifest = file is null ? null : Manifest.Parse(file);
            string? problem = manifest is null ? null : ProblemOf(manifest, backup, file);
            return (problem is null ? manifest : null, problem);
        }
        catch (DamageException damage)
        {
            return (null, $"its manifest is damaged: {damage.Message}");
        }
        catch (IOException failure) when (failure is not IHasExitCode)
        {
            return (null, $"its manifest is not readable: {failure.Message}");
        }
    }

    private string? ProblemOf(Manifest manifest, string? backup, byte[]? file)
    {
        if (backup is not null && manifest.Id != backup)
        {
            return $"its manifest is that of {manifest.Id}, under another name";
        }

        if (_namingKey is not null && !CheckedText.IsSigned(file, _namingKey))
        {
            return "its manifest was not written with this repository's naming key";
        }

        return null;
    }

    /// <summary>Reads a manifest.</summary>
    /// <exception cref="DamageException">It is damaged.</exception>
    public async Task<Manifest> ReadAsync(string backup, CancellationToken ended) =>
        await TryReadAsync(backup, ended) switch
        {
            ({ } manifest, _) => manifest,
            (_, { } problem) => throw NotWhole(backup, problem),
            _ => throw BackupNames.Missing(backup, Address),
        };

    public DamageException NotWhole(string backup, string problem) =>
        new($"backup {backup} is not whole: {problem}; to see which are: {VerifyLine}")
        {
            Loss = (Address, backup),
        };

    public Task PutAsync(Manifest manifest, CancellationToken ended) =>
        Store.PutAsync(Backups + manifest.Id, manifest.ToFile(_namingKey), ended);

    public Task DeleteBackupAsync(string backup, CancellationToken ended) =>
        Store.DeleteAsync(Backups + backup, ended);

    /// <summary>The backups that no retention deletes.</summary>
    public ValueTask<HashSet<string>> ProtectedAsync(CancellationToken ended) =>
        Store.ListAsync(Protected, ended).Select(found => found.Key[Protected.Length..])
            .ToHashSetAsync(StringComparer.Ordinal, ended);

    public Task ProtectAsync(string backup, bool isProtected, CancellationToken ended) => isProtected
        ? Store.PutAsync(Protected + backup, ReadOnlyMemory<byte>.Empty, ended)
        : Store.DeleteAsync(Protected + backup, ended);

    public void Dispose()
    {
        _codec.Dispose();
        _indexCodec.Dispose();
        Store.Dispose();
    }

    // File managers and copying programs leave such files.
    private static bool IsHidden(string key) => Path.GetFileName(key).StartsWith('.');

    /// <summary>The newest backup of each volume that these are of; empty if there is only one.</summary>
    public async Task<Dictionary<VolumeId, string>> OriginsAsync(string[] backups, CancellationToken ended)
    {
        List<(string Name, VolumeId? Volume)> claims = await ReadHeadsAsync(backups, ended)
            .Select(one => (one.Name, one.Head?.Mark.Volume)).ToListAsync(ended);

        // Those lines may have rotted, so a second volume is believed only from a whole manifest.
        _ = claims.RemoveAll(claim => claim.Volume is null);
        Dictionary<VolumeId, string> newest = [];
        bool isMixed = claims.Exists(claim => claim.Volume != claims[0].Volume);
        foreach ((string name, VolumeId? volume) in Enumerable.Reverse(claims).Where(_ => isMixed))
        {
            if (!newest.ContainsKey(volume!.Value) && await TryReadAsync(name, ended) is ({ }, _))
            {
                newest[volume.Value] = name;
            }
        }

        return newest;
    }

    private void Use(NamingKey key, IReadOnlyList<AgeIdentity> identities)
    {
        _codec.Dispose();
        (_codec, _namingKey) = (new ChunkCodec(Config.Recipients, key, identities), key);
    }

    // A needless key is refused: its owner believes that the backups are encrypted.
    private bool NeedsKey(string? file, string option, string what) => (Config.IsEncrypted, file) switch
    {
        (true, null) => throw new CommandException(
            ExitCode.Usage, $"{Address} is encrypted", $"give its {what} with {option} FILE"),
        (false, not null) => throw new CommandException(ExitCode.Usage,
            $"{Address} is not encrypted",
            $"leave out {option}, or see 'qublk backup init --help'"),
        _ => Config.IsEncrypted,
    };
}
