using Ublk.Backups;
using Ublk.Backups.Age;
using Ublk.Backups.S3;
using Ublk.Cli.Import;
using Ublk.Cli.Backup;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Provisioning;

namespace Ublk.Cli.Csi;

/// <summary>The repository that a mounted Secret describes. Each use reads the Secret anew.</summary>
/// <param name="folder">The daemons have its credentials and its naming key at the same path.</param>
internal sealed class SecretRepository(string folder, TimeProvider time) : IClaimRepository
{
    private const string Repository = "repository", Credentials = "credentials";
    private const string NamingKeyFile = "naming.key", RestoreKeyFile = "restore.key";
    private const string NoEncryption = "no-encryption";

    private static readonly string[] s_keys =
        [Repository, Credentials, "ca.pem", NamingKeyFile, RestoreKeyFile, NoEncryption];

    public BackupScheduleSettings Complete(BackupScheduleSettings schedule)
    {
        using IObjectStore store = OpenStore();
        return schedule with
        {
            Repository = store.Address, CredentialsFile = PathOf(Credentials),
            NamingKeyFile = PathOf(NamingKeyFile),
        };
    }

    public async Task PrepareAsync(CancellationToken ended)
    {
        using (IObjectStore store = OpenStore())
        {
            ObjectStores.RequireLasting(store);
            RepositoryConfig config =
                await BackupRepository.LookAsync(store, ended) ?? await CreateAsync(store);
            if (config is { IsEncrypted: false, IsPlainByChoice: false } && DeclinesEncryption())
            {
                await BackupRepository.ChoosePlainAsync(store, config);
            }
        }

        using BackupRepository repository = await BackupRepository.OpenAsync(OpenStore(), ended);
        repository.UnlockWriting(KeyFor(repository, NamingKeyFile));
        if (PathOf(RestoreKeyFile) is not null)
        {
            await repository.UnlockReadingAsync(KeyFor(repository, RestoreKeyFile), ended);
        }
    }

    public async Task<IClaimBackup> OpenAsync(BackupScope scope, string wanted, CancellationToken ended)
    {
        using BackupRepository repository = await BackupRepository.OpenAsync(OpenStore(), ended);
        string? key = KeyFor(repository, RestoreKeyFile);
        string name = await ClaimSearch.FindAsync(repository, scope, wanted, time, ended);
        BackupImage image =
            await BackupImage.OpenAsync(repository.Address, name, PathOf(Credentials), key, time, ended);

        // Only now have the manifest's checksum and signature been checked.
        if (!scope.Has(image.Manifest.Labels, image.Mark.Volume.ToString()))
        {
            await image.DisposeAsync();
            throw scope.Lacks(wanted);
        }

        return new OpenBackup(image);
    }

    private static CommandException Wrong(string problem, string advice) =>
        new(ExitCode.Usage, $"the Secret for backups {problem}", advice);

    private Task<RepositoryConfig> CreateAsync(IObjectStore store) =>
        (PathOf(RestoreKeyFile), PathOf(NamingKeyFile)) switch
        {
            (null, null) when store is S3Store && !DeclinesEncryption() => throw Wrong(
                $"has no keys, so whoever can read {store.Address} would have the data of your volumes",
                $"add {RestoreKeyFile} and {NamingKeyFile}, or accept that with {NoEncryption}=true"),
            (null, null) => BackupRepository.CreateAsync(store, [], null),
            ({ } restore, { } naming) => BackupRepository.CreateAsync(
                store, [.. AgeIdentity.ReadFile(restore).Select(key => key.Recipient).Distinct()],
                NamingKey.ReadFile(naming)),
            _ => throw Wrong(
                $"has only one of {RestoreKeyFile} and {NamingKeyFile}",
                "a new encrypted repository needs both"),
        };

    private bool DeclinesEncryption() =>
        PathOf(NoEncryption) is { } file && Spelling.TruthOf(File.ReadAllText(file).Trim()) == true;

    private string? KeyFor(BackupRepository repository, string name) =>
        (repository.Config.IsEncrypted, PathOf(name)) switch
        {
            (true, null) => throw Wrong($"lacks {name}", "add it, because the repository is encrypted"),
            (false, not null) => throw Wrong(
                $"has {name}, but the repository is not encrypted", "name a new place to encrypt backups"),
            (_, var path) => path,
        };

    private IObjectStore OpenStore()
    {
        string file = PathOf(Repository) ??
            throw Wrong($"is missing, or lacks the key {Repository}", "check the value backup.secret");

        // Misspelt keys would give an unencrypted repository. The kubelet's own entries begin with "..".
        if (new DirectoryInfo(folder).EnumerateFiles().Select(one => one.Name)
            .FirstOrDefault(name => name is not ['.', '.', ..] && !s_keys.Contains(name)) is { } unknown)
        {
            throw Wrong($"has the unknown key {unknown}", $"use {Phrase.And(s_keys)}");
        }

        return ObjectStores.Open(File.ReadAllText(file).Trim(), PathOf(Credentials), time);
    }

    private string? PathOf(string key) => File.Exists($"{folder}/{key}") ? $"{folder}/{key}" : null;

    private sealed class OpenBackup(BackupImage image) : IClaimBackup
    {
        public string Id => image.Id;

        public long SizeBytes => image.SizeBytes;

        public int BlockBytes => image.BlockBytes;

        public bool HasData => image.Manifest.Layout.DataBytes > 0;

        public bool WasEncrypted => BackedUpSettings.WasEncrypted(image.Manifest.Source);

        public IReadOnlyDictionary<string, string> Labels => image.Manifest.Labels;

        public Task CopyAsync(AdminClient daemon, string volume, FillView fill, CancellationToken ended) =>
            FillCopy.RunAsync(image, daemon, volume, fill, _ => { }, ended);

        public ValueTask DisposeAsync() => image.DisposeAsync();
    }
}
