using System.Security.Cryptography;
using System.Text;
using Ublk.Backups;
using Ublk.Common;
using Ublk.Testing;
using Ublk.Tests.Unit.Uring;
using Ublk.Uring;
using Xunit;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>Restoring, with qublk and without it, and verifying.</summary>
public sealed class RestoreTests
{
    [Theory]
    [Trait("Kind", "Integration")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task TheScriptRestoresWithoutQublk(bool isEncrypted)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted, format: 1);
        ChangingVolume volume = new ChangingVolume((11 * Mebibyte) + 512).Write(Mebibyte, Mebibyte, seed: 1)
            .Write((11 * Mebibyte) - 512, 1024, seed: 2);
        byte[] before = [.. volume.Bytes];
        RunReport first = await repository.RunAsync(volume);
        volume.Grow(3 * Mebibyte);
        RunReport second = await repository.RunAsync(volume.Write(0, 512, seed: 3));
        string[] key = [.. repository.Key.Skip(1)];
        string old = repository.PathOf("old image"), newest = repository.PathOf("new");
        string bad = repository.PathOf("bad");

        Assert.Equal($"{first.Backup}\n{second.Backup}\n", (await repository.ScriptAsync()).Output);
        (await repository.ScriptAsync([first.Backup, old, .. key])).Is(0);
        (await repository.ScriptAsync(["db", newest, .. key])).Is(0, second.Backup);
        (await repository.ScriptAsync(["db", old, .. key])).Is(1, "exists");
        (await repository.ScriptAsync(["web", bad, .. key])).Is(1, "no backup web");
        Assert.True((await File.ReadAllBytesAsync(old)).SequenceEqual(before));
        Assert.True((await File.ReadAllBytesAsync(newest)).SequenceEqual(volume.Bytes));

        // A good object under another name passes zstd and age.
        File.Copy(repository.ChunkOf(second, 0), repository.ChunkOf(second, 10), overwrite: true);
        (await repository.ScriptAsync(["db", bad, .. key])).Is(1, "chunk at 10 MiB");
        string manifest = $"{repository.Root}/backups/{first.Backup}";
        await File.WriteAllLinesAsync(manifest, (await File.ReadAllLinesAsync(manifest))
            .Where(line => !line.StartsWith("10 ", StringComparison.Ordinal)));
        (await repository.ScriptAsync([first.Backup, bad, .. key])).Is(1, "checksum");
        Assert.Empty(Directory.GetFiles(repository.PathOf(""), "bad*"));
    }

    [Theory]
    [Trait("Kind", "Integration")]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    public async Task TheScriptTakesAKeyAsAnEditorSavesIt(string encoding)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        await repository.RunAsync(new ChangingVolume(Mebibyte).Write(0, 512, seed: 1));
        string key = repository.Key[1];
        await File.WriteAllTextAsync(
            key, $"{(await File.ReadAllLinesAsync(key))[^1]} \r\n", Encoding.GetEncoding(encoding));
        (await repository.ScriptAsync("db", repository.PathOf("out"), key)).Is(0);
    }

    [Fact]
    public async Task ADamagedBackupIsPartlyRestored()
    {
        using TestRepository repository = await TestRepository.MakeAsync(format: 1);
        ChangingVolume volume = new ChangingVolume(4 * Mebibyte).Write(0, 4 * Mebibyte, seed: 1);
        RunReport backup = await repository.RunAsync(volume);
        await File.AppendAllTextAsync(repository.ChunkOf(backup, 1), "rot");
        File.Delete(repository.ChunkOf(backup, 2));
        string image = repository.PathOf("out");
        (await repository.AskAsync("restore", "db", image)).Is(7, "add --skip-damaged");
        (await repository.AskAsync("restore", "db", image, "--skip-damaged"))
            .Is(7, "lost: 2097152 bytes at offset 1048576");
        byte[] left = [.. volume.Bytes];
        Array.Clear(left, Mebibyte, 2 * Mebibyte);
        Assert.True((await File.ReadAllBytesAsync(image)).SequenceEqual(left));
    }

    [Fact]
    public async Task ARewriteMendsRotThatNobodyHasSeen()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, 4096, seed: 1);
        RunReport backup = await repository.RunAsync(volume);
        TestRepository.Rot(repository.LargestPack);
        await repository.RunAsync(volume, rewrites: true);
        await repository.HoldsAsync(backup.Backup, volume.Bytes);
    }

    [Fact]
    public async Task ANameThatTwoVolumesHadMeansNeither()
    {
        using TestRepository repository = await TestRepository.MakeAsync();
        ChangingVolume ours = new ChangingVolume(Mebibyte).Write(0, 512, seed: 1);
        string backup = (await repository.RunAsync(ours)).Backup;
        await repository.RunAsync(new ChangingVolume(Mebibyte) { Id = 8, History = 2 });
        (await repository.AskAsync("restore", "db", repository.PathOf("out"))).Is(2, "2 volumes", backup);
        (await repository.AskAsync("verify", "db", "--restore")).Is(2, "2 volumes");
        (await repository.AskAsync("list")).Is(0, $"ID {8:x32} has 1 of the backups");
        await repository.HoldsAsync(backup, ours.Bytes);
    }

    [Fact]
    public async Task ARestoreIsSparseAndOverwritesOnlyWhenTold()
    {
        using TestRepository repository = await TestRepository.MakeAsync(format: 1);
        ChangingVolume volume = new ChangingVolume(16 * Mebibyte).Write(Mebibyte + 8192, 4096, seed: 1);
        RunReport backup = await repository.RunAsync(volume);
        string image = repository.PathOf("out");
        await File.WriteAllTextAsync(image, "precious");
        await File.WriteAllTextAsync($"{image}.partial-0123456789ab", "left by a killed restore");
        (await repository.AskAsync("restore", "db", image)).Is(6, "--overwrite");
        using (BlockImage.Open(image, readOnly: false, DirectMode.Off))
        {
            (await repository.AskAsync("restore", "db", image, "--overwrite")).Is(6);
        }

        string chunk = repository.ChunkOf(backup, 1);
        File.Move(chunk, $"{chunk}.away");
        (await repository.AskAsync("restore", "db", image, "--overwrite")).Is(7, "is missing");
        Assert.Equal("precious", await File.ReadAllTextAsync(image));
        Assert.Equal([image], Directory.GetFiles(repository.PathOf(""), "out*"));

        File.Move($"{chunk}.away", chunk);
        await repository.HoldsAsync("db", volume.Bytes);
        Assert.InRange(BlockImage.AllocatedBytesOf(image), 0, Mebibyte / 2);
    }

    [Theory]
    [InlineData(false, "flip")]
    [InlineData(false, "cut")]
    [InlineData(false, "swap")]
    [InlineData(false, "delete")]
    [InlineData(true, "flip")]
    [InlineData(true, "cut")]
    [InlineData(true, "swap")]
    public async Task DamageIsPinnedToItsBackups(bool isEncrypted, string harm)
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted, format: 1);
        ChangingVolume volume = new ChangingVolume(3 * Mebibyte).Write(0, 2 * Mebibyte, seed: 1);
        await repository.RunAsync(volume);
        RunReport second = await repository.RunAsync(volume.Write(Mebibyte, 512, seed: 2));
        await repository.RunAsync(volume.Write(2 * Mebibyte, 512, seed: 3));
        string chunk = repository.ChunkOf(second, 1);
        byte[] bytes = await File.ReadAllBytesAsync(harm == "swap" ? repository.ChunkOf(second, 0) : chunk);
        bytes[^9] ^= (byte)(harm == "flip" ? 1 : 0);
        File.Delete(chunk);
        if (harm != "delete")
        {
            await File.WriteAllBytesAsync(chunk, harm == "cut" ? bytes[..^100] : bytes);
        }

        foreach (Ending told in (Ending[])
        [
            (await repository.AskAsync("verify", ["--json", .. repository.Key])).Is(7, "2 of 3", "at 1 MiB"),
            (await repository.AskAsync("verify", "--json", "--quick")).Is(7),
            (await repository.AskAsync("list", "--json")).Is(0),
        ])
        {
            Assert.Equal([true, false, false], told.Json.GetProperty("backups").EnumerateArray()
                .Select(one => one.GetProperty("isWhole").GetBoolean()));
        }

        repository.IsOfOldRelease = false;
        await repository.HoldsAsync((await repository.RunAsync(volume)).Backup, volume.Bytes);
    }

    [Fact]
    public async Task ATrialRunsTheCheckOnTheImageAndLeavesNothing()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true, format: 1);
        ChangingVolume volume = new ChangingVolume(2 * Mebibyte).Write(0, 4096, seed: 1);
        RunReport backup = await repository.RunAsync(volume);
        using var programs = new TempDirectory();
        string check = programs.File("check"), expected = repository.PathOf("expected");
        _ = ShellScript.Write(check, $"echo $QUBLK_BACKUP\ncmp \"$1\" {expected} || exit 4");
        File.SetUnixFileMode(check, UnixFileMode.UserRead);
        string[] trial =
            ["--restore", "--check", check, "--scratch", repository.PathOf("scratch"), .. repository.Key];
        (await repository.AskAsync("verify", trial)).Is(2, "not an executable file");

        File.SetUnixFileMode(check, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        await File.WriteAllBytesAsync(expected, volume.Bytes);
        (await repository.AskAsync("verify", trial)).Is(0, "restored");
        await File.WriteAllTextAsync(expected, "other");
        (await repository.AskAsync("verify", trial)).Is(1, "exit code 4: ", backup.Backup, "differ");
        await File.WriteAllTextAsync(repository.ChunkOf(backup, 0), "rubbish");
        (await repository.AskAsync("verify", trial)).Is(7, "cannot be decrypted");
        Assert.Single(repository.Files("damaged"));
        Assert.Empty(Directory.GetFiles(repository.PathOf("scratch")));
    }

    [Fact]
    [Trait("Kind", "Integration")]
    public async Task TheSpareCopiesStandIn()
    {
        using TestRepository repository = await TestRepository.MakeAsync(isEncrypted: true);
        ChangingVolume volume = new ChangingVolume(Mebibyte).Write(0, 4096, seed: 1);
        await repository.RunAsync(volume);
        await File.WriteAllTextAsync($"{repository.Root}/config", "rubbish");
        File.Delete($"{repository.Root}/naming-key.age");
        (await repository.AskAsync("verify", repository.Key))
            .Is(0, "config is damaged", "naming-key.age is missing");
        (await repository.ScriptAsync("db", repository.PathOf("image"), repository.Key[1])).Is(0);
        File.Delete($"{repository.Root}/spare/config");
        (await repository.AskAsync("list")).Is(7, "no usable spare copy");
    }

    [Fact]
    public void FormatOneStaysAsItIs()
    {
        static byte[] Checked(string text) => Encoding.ASCII.GetBytes(
            $"{text}sha256 {Convert.ToHexStringLower(SHA256.HashData(Encoding.ASCII.GetBytes(text)))}\n");
        string name = new('a', 64);
        string text = "qublk-backup 1\nvolume db\ntaken 20260301T020000.250Z\nsnapshot s\n" +
            $"consistency frozen\nsize 2097664\nblock 512\nmark {new string('1', 80)}\n0 {name}\n2 {name}\n";
        byte[] file = Checked(text);
        Manifest manifest = Manifest.Parse(file);
        Assert.Equal(("db/20260301T020000.250Z", Mebibyte + 512), (manifest.Id, manifest.Layout.DataBytes));

        for (int at = 0; at < file.Length; at++)
        {
            Assert.Throws<DamageException>(() => Manifest.Parse(file.AsSpan(0, at)));
            Assert.Throws<DamageException>(
                () => Manifest.Parse([.. file[..at], (byte)(file[at] ^ 1), .. file[(at + 1)..]]));
        }

        Assert.All([("\n2 ", "\n3 "), ("\n2 ", "\n0 "), ("block 512", "block 4096"), ("mark 1", "mark ")],
            ((string Old, string New) edit) => Assert.Throws<DamageException>(
                () => Manifest.Parse(Checked(text.Replace(edit.Old, edit.New, StringComparison.Ordinal)))));
        Assert.Contains("knows only the formats 1 to 2", Assert.Throws<CommandException>(
            () => Manifest.Parse(Checked("qublk-backup 3\n"))).Message, StringComparison.Ordinal);
    }
}
