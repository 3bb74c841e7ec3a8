using System.Security.Cryptography;
using Ublk.Backups;
using Ublk.Backups.Age;
using Ublk.Backups.Packs;
using Ublk.Common;
using Xunit;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>Keys, and what the commands refuse.</summary>
public sealed class BackupCommandTests
{
    // R is an encrypted repository with two backups, K and N are its keys, and ~ is their directory.
    [Theory]
    [InlineData("init R", 6, "a repository already, with other keys")]
    [InlineData("init R --key-file K --naming-key-file N", 6, "a repository already;")]
    [InlineData("init R --key-file ~/k --naming-key-file N --if-not-exists", 6, "with other keys")]
    [InlineData("init ~", 6, "is not empty")]
    [InlineData("init host:/path", 2, "is not a repository")]
    [InlineData("init ~/new --key-file ~/k", 2, "add --naming-key-file")]
    [InlineData("init ~/new --naming-key-file ~/n", 2, "add --key-file")]
    [InlineData("init ~/new --key-file ~/k --naming-key-file ~/k", 2, "a file each")]
    [InlineData("init ~/new --key-file ~/new/k --naming-key-file ~/n", 2, "inside the repository")]
    [InlineData("init ~/new --key-file ~/k --naming-key-file ~/no/n", 2, "no directory")]
    [InlineData("init ~/new --key-file ~/k --naming-key-file K", 2, "this is the restore key")]
    [InlineData("init ~/new --recipient age1abc --naming-key-file ~/n", 2, "mistyped")]
    [InlineData("list ~/new", 5, "qublk backup init")]
    [InlineData("list no-such-volume db", 5, "the repository comes first")]
    [InlineData("list R web", 0, "no backups of web")]
    [InlineData("init K", 2, "is a file")]
    [InlineData("verify R --restore --record", 2, "name it")]
    [InlineData("run R db --socket ~/none", 2, "--naming-key-file")]
    [InlineData("run R db@a --freeze --socket ~/none", 2, "already taken")]
    [InlineData("run R --socket ~/none", 2, "name a volume")]
    [InlineData("run R db,db --socket ~/none", 2, "once")]
    [InlineData("run R db@a,log@b --socket ~/none", 2, "one snapshot")]
    [InlineData("init ~/new --format 3", 2, "1 or 2")]
    [InlineData("upgrade R", 0, "has format 2")]
    [InlineData("recover R db --selector a=b", 2, "or give a selector")]
    [InlineData("recover R --suffix b --take-over", 2, "exclude each other")]
    [InlineData("recover R --before 03/01/27", 2, "is not a time")]
    [InlineData("recover R --before 2027-03-01T14:30+01:00 --socket ~/none", 2, "--key-file")]
    [InlineData("recover R --before 20270301T020000.250Z --socket ~/none", 2, "--key-file")]
    [InlineData("recover R --before 2027-03-01 --socket ~/none", 2, "--key-file")]
    [InlineData("schedule set R db --all --socket ~/none", 2, "takes no volumes")]
    [InlineData("recover R --socket ~/none", 2, "--key-file")]
    [InlineData("verify R", 2, "--key-file")]
    [InlineData("verify R --key-file N", 2, "not a secret key")]
    [InlineData("verify R --quick --restore", 2, "exclude each other")]
    [InlineData("verify R --check true", 2, "add --restore")]
    [InlineData("restore R web ~/out --key-file K", 5, "no backup of a volume 'web'")]
    [InlineData("restore R db/2025 ~/out --key-file K", 2, "2 backups begin with")]
    [InlineData("restore R db ~ --key-file K", 2, "is a directory")]
    [InlineData("restore R db ~/no/out --key-file K", 5, "no directory")]
    [InlineData("prune R --keep-last 0 --yes", 2, "keep no backup")]
    [InlineData("prune R --keep-daily -1 --yes", 2, "not a count")]
    [InlineData("prune R web --keep-last 1 --yes", 5, "'web'")]
    [InlineData("prune R --delete db --yes", 5, "full name")]
    public async Task AMistakeIsNamedAndChangesNothing(string line, int code, string words)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        await repository.RunAsync(new ChangingVolume(Mebibyte));
        await repository.RunAsync(new ChangingVolume(Mebibyte));
        string[] before =
            Directory.GetFileSystemEntries(repository.PathOf(""), "*", SearchOption.AllDirectories);
        (await TestRepository.QublkAsync([.. line.Split(' ').Select(word => word switch
        {
            "R" => repository.Root,
            "K" => repository.PathOf("restore.key"),
            "N" => repository.PathOf("naming.key"),
            _ => word.Replace("~", repository.PathOf(""), StringComparison.Ordinal),
        })])).Is(code, words);
        Assert.Equal(
            before, Directory.GetFileSystemEntries(repository.PathOf(""), "*", SearchOption.AllDirectories));
    }

    [Fact]
    public async Task ARottenMarkIsNotTakenForAnotherVolume()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, 512, seed: 1);
        string path = $"{repository.Root}/backups/{(await repository.RunAsync(volume)).Backup}";
        string other = new ChangingVolume(Mebibyte) { Id = 8 }.Mark.ToString();
        await File.WriteAllTextAsync(path, (await File.ReadAllTextAsync(path))
            .Replace(volume.Mark.ToString(), other, StringComparison.Ordinal));
        await repository.RunAsync(volume);
        await repository.HoldsAsync("db", volume.Bytes);
    }

    [Fact]
    public async Task AnInitThatWasCutOffIsRepeatedWithItsKeys()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        string[] options =
            [.. repository.Key, "--naming-key-file", repository.PathOf("naming.key"), "--if-not-exists"];
        string config = await File.ReadAllTextAsync($"{repository.Root}/config");
        (await repository.AskAsync("init", options)).Is(0, "exists already");
        string naming = await File.ReadAllTextAsync(repository.PathOf("naming.key"));
        File.Delete(repository.PathOf("naming.key"));
        (await repository.AskAsync("init", options)).Is(0, "its naming key is in");
        Assert.Equal(naming, await File.ReadAllTextAsync(repository.PathOf("naming.key")));
        File.Delete($"{repository.Root}/config");
        File.Delete($"{repository.Root}/spare/config");
        (await repository.AskAsync("init", options)).Is(0, "is ready");
        Assert.Equal(config, await File.ReadAllTextAsync($"{repository.Root}/config"));
        (await repository.AskAsync("verify", "--quick")).Is(5, "has no backups");
    }

    [Fact]
    public async Task AnEncryptedRepositoryShowsNeitherBytesNorHashes()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        using TestRepository other = await TestRepository.MakeAsync(isEncrypted: true);
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, Mebibyte, seed: 1);
        await repository.RunAsync(volume);
        byte[] hash = SHA256.HashData(volume.Bytes);
        Assert.NotEmpty(repository.Packs);
        foreach (string file in repository.Files(""))
        {
            byte[] stored = await File.ReadAllBytesAsync(file);
            Assert.DoesNotContain(Convert.ToHexStringLower(hash), file, StringComparison.Ordinal);
            Assert.Equal((-1, -1), (stored.IndexOf(hash), stored.IndexOf(volume.Bytes.AsSpan(99, 32))));
        }

        (await repository.AskAsync("verify", other.Key)).Is(2, "is not a restore key of");
    }

    [Fact]
    public async Task AManifestThatTheKeyDidNotSignIsNeitherRestoredNorInherited()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, 512, seed: 1);
        string path = $"{repository.Root}/backups/{(await repository.RunAsync(volume)).Backup}";
        Manifest emptied =
            Manifest.Parse(await File.ReadAllBytesAsync(path)) with { Layout = PackLayout.Empty };
        await File.WriteAllBytesAsync(path, emptied.ToFile(NamingKey.Generate()));
        (await repository.AskAsync("verify", repository.Key)).Is(7, "naming key");
        await repository.HoldsAsync((await repository.RunAsync(volume)).Backup, volume.Bytes);
    }

    [Theory]
    [InlineData(true, "changed its public keys")]
    [InlineData(false, "is not encrypted")]
    public async Task ARunRefusesAConfigThatWouldGiveItsBytesAway(bool addsKey, string words)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        string path = $"{repository.Root}/config";
        RepositoryConfig config = RepositoryConfig.Parse(await File.ReadAllBytesAsync(path));
        AgeRecipient stranger = AgeIdentity.Generate().Recipient;
        config = config with { Recipients = addsKey ? [.. config.Recipients, stranger] : [] };
        await File.WriteAllBytesAsync(path, config.ToFile());
        CommandException refusal =
            await Assert.ThrowsAsync<CommandException>(
                () => repository.RunAsync(new ChangingVolume(Mebibyte)));
        Assert.Contains(words, refusal.Message, StringComparison.Ordinal);
    }
}
