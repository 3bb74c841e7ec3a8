using Ublk.Backups.Age;
using Ublk.Common;

namespace Ublk.Backups;

/// <content>Making and opening a repository.</content>
internal sealed partial class BackupRepository
{
    private const string ConfigKey = "config";
    private const string SealedKey = "naming-key.age";
    private const string Script = "restore.sh";

    // Every backup needs these two small files, so each is there twice.
    private const string Spare = "spare/";

    private readonly List<string> _flaws = [];

    /// <summary>The files of which only the spare copy was usable.</summary>
    public IReadOnlyList<string> Flaws => _flaws;

    /// <summary>
    /// Opens a repository, which then owns the store. Chunks need a key; nothing else does.
    /// </summary>
    /// <exception cref="CommandException">The store holds none.</exception>
    public static async Task<BackupRepository> OpenAsync(IObjectStore store, CancellationToken ended)
    {
        try
        {
            List<string> flaws = [];
            RepositoryConfig config = await ReadEitherAsync(store, ConfigKey, ParseConfig, flaws, ended)
                ?? throw new CommandException(ExitCode.NotFound,
                    $"there is no repository at {store.Address}",
                    "if its disk is mounted and the address is right, make one: " +
                    $"qublk backup init {BackupNames.WordOf(store.Address)}");
            var repository = new BackupRepository(store, config);
            repository._flaws.AddRange(flaws);
            return repository;
        }
        catch
        {
            store.Dispose();
            throw;
        }
    }

    /// <summary>The settings of the repository in a store; null if the store is free for a new one.</summary>
    /// <exception cref="CommandException">The store holds something else.</exception>
    public static async Task<RepositoryConfig?> LookAsync(IObjectStore store, CancellationToken ended)
    {
        if (await ReadEitherAsync(store, ConfigKey, ParseConfig, [], ended) is { } config)
        {
            return config;
        }

        await foreach (StoredObject found in store.ListAsync("", ended))
        {
            // What an init that was cut off has left is in nobody's way.
            if (found.Key is not (Script or SealedKey or Spare + SealedKey) && !IsHidden(found.Key) &&
                !DirectoryStore.IsUnfinished(found.Key))
            {
                throw new CommandException(ExitCode.Busy,
                    $"{store.Address} is not empty: it has {found.Key}",
                    "name a new or empty place");
            }
        }

        return null;
    }

    /// <summary>Makes a repository in a store that <see cref="LookAsync"/> has found free.</summary>
    /// <param name="recipients">The public keys; none for a plain repository.</param>
    /// <param name="key">The naming key; null for a plain repository.</param>
    public static async Task<RepositoryConfig> CreateAsync(
        IObjectStore store, IReadOnlyList<AgeRecipient> recipients, NamingKey? key,
        int format = CheckedText.NewestFormat, bool isPlainByChoice = false)
    {
        await PutScriptAsync(store);
        if (key is not null)
        {
            await PutTwiceAsync(store, SealedKey, AgeFile.Encrypt(key.ToFile(), recipients));
        }

        RepositoryConfig config =
            (key is null ? RepositoryConfig.Plain : RepositoryConfig.Encrypted(recipients, key)) with
            {
                Format = format, IsPlainByChoice = isPlainByChoice,
            };
        await PutTwiceAsync(store, ConfigKey, config.ToFile());
        return config;
    }

    /// <summary>Records that a plain repository is so by choice.</summary>
    public static Task ChoosePlainAsync(IObjectStore store, RepositoryConfig config) =>
        PutTwiceAsync(store, ConfigKey, (config with { IsPlainByChoice = true }).ToFile());

    /// <summary>Admits backups of the newest format. It can be repeated after an interruption.</summary>
    public async Task UpgradeAsync()
    {
        // The script must be able to restore the first backup of that format.
        await PutScriptAsync(Store);
        await Store.FlushAsync(CancellationToken.None);
        RepositoryConfig upgraded = Config with { Format = CheckedText.NewestFormat };
        await PutTwiceAsync(Store, ConfigKey, upgraded.ToFile());
        Config = upgraded;
    }

    /// <summary>
    /// Writes both copies of a file anew if they differ. A key that may only add objects cannot do that, and
    /// must still make its backups, so a failure is only a warning. It needs the naming key.
    /// </summary>
    /// <param name="trustsNone">Whether equal copies of the sealed key are written too.</param>
    public async Task MendCopiesAsync(bool trustsNone, Action<string> warn, CancellationToken ended)
    {
        async Task<byte[]?> ReadAsync(string key)
        {
            try
            {
                return await Store.GetAsync(key, ended);
            }
            catch (IOException failure) when (failure is not (S3.S3Exception or StoreGoneException))
            {
                return null;
            }
        }

        async Task MendAsync(string key, Func<ReadOnlyMemory<byte>> make, bool isDoubted)
        {
            byte[]? one, spare;
            try
            {
                (one, spare) = (await ReadAsync(key), await ReadAsync(Spare + key));
            }
            catch (IOException)
            {
                return; // A store that refuses or is gone says nothing about its objects.
            }

            bool isDamaged =
                one is null || !one.AsSpan().ContainsAnyExcept((byte)0) || !one.AsSpan().SequenceEqual(spare);
            if (!isDamaged && !isDoubted)
            {
                return;
            }

            ReadOnlyMemory<byte> bytes = make();
            Task writing =
                Task.WhenAll(Store.ReplaceAsync(key, bytes), Store.ReplaceAsync(Spare + key, bytes));
            await writing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (isDamaged)
            {
                warn($"{Address}/{key} or its spare copy was damaged or missing, and " +
                    (writing.Exception?.InnerException is { } failure
                        ? $"cannot be written anew: {failure.Message}" : "is written anew"));
            }
        }

        await MendAsync(ConfigKey, () => Config.ToFile(), isDoubted: false);
        if (_namingKey is { } naming)
        {
            await MendAsync(SealedKey, () => AgeFile.Encrypt(naming.ToFile(), Config.Recipients), trustsNone);
        }
    }

    /// <summary>Reads keys that an operator has named; what is wrong with them is a usage error.</summary>
    public static T ReadKeys<T>(Func<T> read)
    {
        try
        {
            return read();
        }
        catch (AgeException wrong)
        {
            throw new CommandException(ExitCode.Usage, wrong.Message);
        }
    }

    private static async Task PutScriptAsync(IObjectStore store)
    {
        using Stream resource = typeof(BackupRepository).Assembly.GetManifestResourceStream(Script)!;
        byte[] script = new byte[resource.Length];
        await resource.ReadExactlyAsync(script);
        await store.PutAsync(Script, script, CancellationToken.None);
    }

    private static async Task PutTwiceAsync(IObjectStore store, string key, ReadOnlyMemory<byte> bytes)
    {
        await store.PutAsync(key, bytes, CancellationToken.None);
        await store.PutAsync(Spare + key, bytes, CancellationToken.None);
        await store.FlushAsync(CancellationToken.None);
    }

    private static RepositoryConfig ParseConfig(byte[] file) => RepositoryConfig.Parse(file);

    // Null if neither copy exists.
    private static async Task<T?> ReadEitherAsync<T>(
        IObjectStore store, string key, Func<byte[], T> parse, List<string> flaws, CancellationToken ended)
        where T : class
    {
        string? problem = null;
        IOException? unreadable = null;
        foreach (string copy in (string[])[key, Spare + key])
        {
            try
            {
                if (await store.GetAsync(copy, ended) is not { } file)
                {
                    continue;
                }

                T value = parse(file);
                if (copy != key)
                {
                    flaws.Add($"{store.Address}/{key} is {problem ?? "missing"}; copy {copy} over it");
                }

                return value;
            }
            catch (IOException damage) when (damage is DamageException or AgeException)
            {
                problem ??= $"damaged: {damage.Message}";
            }
            catch (IOException failure) when (failure is not IHasExitCode && copy == key)
            {
                (problem, unreadable) = ($"unreadable: {failure.Message}", failure);
            }
        }

        return problem is null ? null : throw unreadable ??
            new DamageException($"{store.Address}/{key} has no usable spare copy, and is {problem}");
    }
}
