using System.CommandLine;
using Ublk.Backups;
using Ublk.Backups.Age;
using Ublk.Backups.S3;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.Node.Disks;
using Ublk.Uring;
using static Ublk.Cli.Backup.RepositoryOptions;

namespace Ublk.Cli.Backup;

/// <summary>Makes a repository, and its keys.</summary>
internal sealed class BackupInitCommand
{
    private readonly Option<string?> _keyFile = new("--key-file")
    {
        Description =
            "Encrypt, and write a new restore key to this file; if the file exists, its key is used",
        HelpName = "FILE",
    };

    private readonly Option<string[]> _recipients = new("--recipient")
    {
        Description =
            "Encrypt to this public key of age (age1...), or to those in this file; may be repeated",
        HelpName = "KEY",
    };

    private readonly Option<string?> _namingKeyFile = new("--naming-key-file")
    {
        Description = "With encryption: write the naming key to this file. 'backup run' needs that key, " +
            "which cannot decrypt backups. If the file exists, its key is used",
        HelpName = "FILE",
    };

    private readonly Option<bool> _noEncryption = new("--no-encryption")
    {
        Description = "Do not encrypt; a repository in S3 or for encrypted volumes needs this or a key",
    };

    private readonly Option<int> _format = new("--format")
    {
        Description = "The format until this release's first backup; those before 0.5 know only 1",
        HelpName = "1|2",
        DefaultValueFactory = _ => CheckedText.NewestFormat,
    };

    public Command Build() => RepositorySession.Of(
        new Verb("init", "Create a repository for backups",
            examples:
            [
                "backup init /mnt/backup",
                "backup init /mnt/backup --key-file restore.key --naming-key-file naming.key",
            ])
        {
            _keyFile, _recipients, _namingKeyFile, _noEncryption, _format, Idempotency.IfNotExists,
        },
        "no repository was made", RunAsync);

    private static IReadOnlyList<AgeRecipient> RecipientsOf(string text) => BackupRepository.ReadKeys(() =>
        Path.Exists(text) || text is ['/' or '.', ..]
            ? AgeRecipient.ReadFile(text) : [AgeRecipient.Parse(text)]);

    private static void RequirePlace(string? path, IObjectStore store)
    {
        if (path is null)
        {
            return;
        }

        string full = Path.GetFullPath(path);
        RefuseIf(full.StartsWith($"{store.Address}/", StringComparison.Ordinal) || full == store.Address,
            $"{path} is inside the repository, where it would protect nothing",
            "keep the keys elsewhere");
        RefuseIf(!Directory.Exists(Path.GetDirectoryName(full)),
            $"there is no directory {Path.GetDirectoryName(full)} for the key",
            "make it first");
        if (!Path.Exists(full))
        {
            ContainerLayer.RequireOutside(full, "the new key");
        }
    }

    private static void RequireOutsideVolumes(IObjectStore store)
    {
        string links = new DeviceRecords(RunRoot.Path).LinkFolder;
        if (store is not DirectoryStore || !Directory.Exists(links))
        {
            return;
        }

        string?[] below =
            [.. BlockDevices.Under(MountInfo.NearestTo(store.Address)).Select(BlockDevices.NumberOf)];
        string? volume = Array.Find(
            Directory.GetFileSystemEntries(links),
            link => BlockDevices.Above(link).Intersect(below, StringComparer.Ordinal).Any());
        RefuseIf(volume is not null,
            $"{store.Address} is on volume {Path.GetFileName(volume)}, and would be lost with the cluster",
            "use a file server, a separate disk or S3");
    }

    // Otherwise the backups would go to the disk below, which may be the one that they are to outlast.
    private static void RequireMounted(IObjectStore store)
    {
        string? at = store is DirectoryStore ? store.Address : null;
        for (; at is not (null or "/"); at = Path.GetDirectoryName(at))
        {
            bool isListed = (BootTable.Fstab.LineOf(1, at) ?? BootTable.Fstab.LineOf(1, $"{at}/")) != null;
            RefuseIf(
                isListed && MountInfo.Of(MountInfo.NearestTo(at))?.Id ==
                    MountInfo.Of(MountInfo.NearestTo(Path.GetDirectoryName(at)!))?.Id,
                $"{at} is in {BootTable.Fstab.FilePath}, but is not mounted", "mount it first");
        }
    }

    private static int Answer(
        RepositorySession session, bool isNew, IObjectStore store, RepositoryConfig config,
        params string[] advice) => session.Output.Answer(
        isNew, new InitReport(
            store.Address, config.IsEncrypted, [.. config.Recipients.Select(key => $"{key}")], config.Format),
        BackupJson.Default.InitReport, (report, output) =>
        {
            output.Say($"repository {report.Repository} {(isNew ? "is ready" : "exists already")}; it is " +
                (report.IsEncrypted
                    ? $"encrypted to {string.Join(", ", report.Recipients)}" : "not encrypted"));
            Array.ForEach(advice, output.Say);
        });

    private async Task<int> RunAsync(RepositorySession session)
    {
        string? keyFile = session.Value(_keyFile), namingFile = session.Value(_namingKeyFile);
        List<AgeRecipient> recipients = [.. (session.Value(_recipients) ?? []).SelectMany(RecipientsOf)];
        CheckOptions(session, hasKey: keyFile is not null || recipients.Count > 0);
        using IObjectStore store = session.OpenStore();
        RefuseIf(File.Exists(store.Address),
            $"{store.Address} is a file",
            "name a new or empty directory");
        ObjectStores.RequireLasting(store);
        RequirePlace(keyFile, store);
        RequirePlace(namingFile, store);

        // Keys that exist are used, so that an init which failed can be repeated.
        AgeIdentity? fresh = keyFile is null || Path.Exists(keyFile) ? null : AgeIdentity.Generate();
        if (fresh is not null)
        {
            recipients.Add(fresh.Recipient);
        }
        else if (keyFile is not null)
        {
            recipients.AddRange(
                BackupRepository.ReadKeys(() => AgeIdentity.ReadFile(keyFile)).Select(key => key.Recipient));
        }

        recipients = [.. recipients.Distinct()];
        bool hasNaming = Path.Exists(namingFile);
        NamingKey? naming = namingFile is null ? null : NamingKeyOf(namingFile, hasNaming);
        if (await BackupRepository.LookAsync(store, session.Ended) is { } found)
        {
            return await RepeatAsync(session, store, found, recipients, naming);
        }

        RequireOutsideVolumes(store);
        RequireMounted(store);
        RefuseIf(store is S3Store && naming is null && !session.Value(_noEncryption),
            $"without a key, whoever can read {store.Address} would have the data of your volumes",
            "add --key-file FILE and --naming-key-file FILE, or accept that with --no-encryption");

        // The keys come first: a repository without them would take backups that nobody can restore.
        fresh?.WriteFile(keyFile!, session.Context.Time.GetUtcNow());
        if (!hasNaming)
        {
            naming?.WriteFile(namingFile!);
        }

        RepositoryConfig config = await BackupRepository.CreateAsync(
            store, recipients, naming, session.Value(_format), session.Value(_noEncryption));
        string next = $"back up with: qublk backup run {ShellWord.Quote(store.Address)} VOLUME" +
            (session.Value(CredentialsFile) is { } file
                ? $" --credentials-file {ShellWord.Quote(file)}" : "") +
            (namingFile is null ? "" : $" --naming-key-file {ShellWord.Quote(namingFile)}");
        return Answer(session, true, store, config, keyFile is null ? [next]
            : [$"keep a copy of {keyFile} away from the cluster: without it nothing can be restored", next]);
    }

    private async Task<int> RepeatAsync(
        RepositorySession session, IObjectStore store, RepositoryConfig found, List<AgeRecipient> recipients,
        NamingKey? naming)
    {
        string? keyFile = session.Value(_keyFile), namingFile = session.Value(_namingKeyFile);
        bool mayExist = session.Value(Idempotency.IfNotExists);
        bool hasRecipients = found.Recipients.ToHashSet().SetEquals(recipients);
        if (hasRecipients && keyFile is not null && !Path.Exists(namingFile) && mayExist)
        {
            using BackupRepository repository = await session.OpenAsync();
            await repository.UnlockReadingAsync(keyFile, session.Ended);
            repository.NamingKey!.WriteFile(namingFile!);
            return Answer(session, false, store, found, $"its naming key is in {namingFile} again");
        }

        bool isSame = hasRecipients && (naming is null || found.IsSignedBy(naming));
        if (!isSame || !mayExist)
        {
            throw new CommandException(ExitCode.Busy, $"{store.Address} is a repository already" +
                (isSame ? "" : $", {(found.IsEncrypted ? "with other keys" : "without encryption")}"),
                "use it as it is, or name another place");
        }

        if (session.Value(_noEncryption) && !found.IsPlainByChoice)
        {
            await BackupRepository.ChoosePlainAsync(store, found);
            return Answer(session, false, store, found, "it takes backups of encrypted volumes from now on");
        }

        return Answer(session, false, store, found);
    }

    private void CheckOptions(RepositorySession session, bool hasKey)
    {
        string? keyFile = session.Value(_keyFile), namingFile = session.Value(_namingKeyFile);
        RefuseIf(session.Value(_noEncryption) && (hasKey || namingFile is not null),
            "--no-encryption and keys exclude each other");
        RefuseIf(namingFile is null && hasKey,
            "an encrypted repository also has a naming key",
            "add --naming-key-file FILE");
        RefuseIf(namingFile is not null && !hasKey,
            "a naming key is for an encrypted repository",
            "add --key-file FILE or --recipient KEY");
        RefuseIf(keyFile is not null && Path.GetFullPath(keyFile) == Path.GetFullPath(namingFile!),
            "the restore key and the naming key need a file each");
        RefuseIf(session.Value(_format) is < 1 or > CheckedText.NewestFormat, "--format is 1 or 2");
    }

    private static NamingKey NamingKeyOf(string file, bool exists) =>
        exists ? BackupRepository.ReadKeys(() => NamingKey.ReadFile(file)) : NamingKey.Generate();
}
