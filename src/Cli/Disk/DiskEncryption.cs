using System.Security.Cryptography;
using System.Text;
using Ublk.Common;
using Ublk.Node.Disks;

namespace Ublk.Cli.Disk;

/// <summary>The LUKS2 layer of a disk, with its key and its line in crypttab.</summary>
/// <param name="line">Its line in crypttab; null if it has none yet.</param>
/// <param name="givenKey">The key file that the operator has named.</param>
internal sealed class DiskEncryption(string disk, string[]? line, string? givenKey, DiskPrograms programs)
{
    private const string KeyDirectory = "/etc/cryptsetup-keys.d";
    private const string Generator = "/lib/systemd/system-generators/systemd-cryptsetup-generator";
    private const int KeyDigits = 64;

    // The mappings of Kubernetes' volumes begin with "qublk-".
    private string Name => line?[0] ?? $"qublk_{disk}";

    /// <summary>The device with the plain text.</summary>
    public string Device => BootTable.MapperDirectory + Name;

    /// <summary>What systemd makes of its line in crypttab.</summary>
    public string Unit =>
        $"systemd-cryptsetup@{Name.Replace("-", @"\x2d", StringComparison.Ordinal)}.service";

    private string? KeyFile => givenKey ?? (line is null ? UsualKeyFile : BootTable.KeyFileIn(line));

    private string UsualKeyFile => $"{KeyDirectory}/{Name}.key";

    // Without a key file, cryptsetup tries the header's tokens, such as that of a TPM.
    private string[] KeyOptions => File.Exists(KeyFile) ? [$"--key-file={KeyFile}"] : [];

    /// <summary>Refuses a disk that could not be unlocked, now or at a boot.</summary>
    public void RequirePossible(bool isNew)
    {
        if (DiskSetup.HasSystemd && !File.Exists(Generator))
        {
            throw CommandException.Unchanged(
                "this host cannot unlock a disk at its boot", "install the package systemd-cryptsetup");
        }

        if (line is null &&
            (BootTable.Crypttab.LineOf(0, Name) is not null || (isNew && Path.Exists(Device))))
        {
            throw CommandException.Unchanged(
                $"{Device} exists, or has a line in {BootTable.Crypttab.FilePath}", "choose another --name");
        }

        bool isNeeded = isNew ? KeyFile != UsualKeyFile : line is null || !Path.Exists(Device);
        if (isNeeded && KeyFile is { } key && new FileInfo(key) is not { Exists: true, Length: > 0 })
        {
            throw new CommandException(ExitCode.NotFound,
                $"nothing was changed: the key file {key} is missing or empty",
                "put the disk's key there, or name its file with --key-file");
        }
    }

    /// <summary>Refuses to put a new key in clear on the drive that it is to protect.</summary>
    /// <param name="path">The disk's device or file.</param>
    public void RequireKeyApart(string path)
    {
        if (givenKey is null && !EncryptedDevice.Holds(MountInfo.NearestTo(KeyDirectory)) &&
            BlockDevices.DrivesOf(path)
                .Intersect(BlockDevices.DrivesOf(KeyDirectory), StringComparer.Ordinal).Any())
        {
            throw CommandException.Unchanged(
                $"the key would lie in {KeyDirectory} on the same drive as {path}, and protect nothing",
                "name a key on another drive with --key-file. If you will move the key into a TPM, or " +
                $"accept this, add --key-file {UsualKeyFile}");
        }
    }

    /// <summary>Writes the header, with a new key unless the key file exists.</summary>
    public async Task FormatAsync(string path, Output output)
    {
        _ = await programs.RunAsync("cryptsetup", "--version");
        BootTable.Crypttab.RequireWritable();
        string[] derivation = [];
        if (!File.Exists(KeyFile))
        {
            _ = Directory.CreateDirectory(KeyDirectory);
            string key = RandomNumberGenerator.GetHexString(KeyDigits);
            DurableFile.Replace(KeyFile!, Encoding.ASCII.GetBytes(key), UnixFileMode.UserRead);

            // Nobody can guess this key, so a slow derivation would only cost each boot time and memory.
            derivation = ["--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000"];
        }

        // With larger sectors, volumes of 512-byte blocks would have no direct I/O.
        _ = await programs.RunAsync("cryptsetup",
        [
            "luksFormat", "--batch-mode", "--type=luks2", "--sector-size=512",
            $"--label={DiskSignature.UnfinishedLabel}", .. derivation, .. KeyOptions, path,
        ]);
        output.Remark($"qublk: keep a copy of the key {KeyFile} away from this host; without the key, " +
            $"nobody can read disk {disk}");
    }

    /// <summary>The command that locks it again.</summary>
    public string[] CloseCommand => ["cryptsetup", "close", Name];

    /// <summary>Unlocks it; false if it was unlocked already.</summary>
    /// <param name="raw">The device with the header.</param>
    public async Task<bool> OpenAsync(string raw)
    {
        if (DiskDevice.At(Device) is not { } open)
        {
            _ = await programs.RunAsync("cryptsetup", ["open", .. KeyOptions, raw, Name]);
            return true;
        }

        if (!DiskDevice.At(raw)!.IsHeldBy(open))
        {
            throw CommandException.Unchanged(
                $"{Device} belongs to another device", $"see which: cryptsetup status {Name}");
        }

        return false;
    }

    /// <summary>Makes the filesystem under an unfinished header, unless somebody has made one.</summary>
    /// <param name="isNew">Whether this command has written the header, so that the rest is noise.</param>
    public async Task FinishAsync(string raw, bool isNew)
    {
        DiskSignature[] found = isNew ? [] : await programs.SignaturesOfAsync(Device);
        if (found is not ([] or [{ IsOwn: true }]))
        {
            throw CommandException.Unchanged(
                $"{Device} has a signature that 'disk add' has not made: {found[0].Type}",
                "to use its data, unlock and mount it yourself, and add its directory");
        }

        if (found is [] || DiskDevice.At(Device)!.HasUnfinishedXfs())
        {
            await programs.MakeXfsAsync(Device, ["-f", .. DiskSetup.LayeredXfs]);
        }

        _ = await programs.RunAsync("cryptsetup", "config", $"--label={DiskSignature.OwnLabel}", raw);
    }

    /// <summary>Has it unlocked at each boot.</summary>
    public void UnlockAtBoot(DiskSignature header)
    {
        // Without "headless", a missing key would keep the daemon waiting for a passphrase.
        if (line is null)
        {
            BootTable.Crypttab.Append($"{Name} UUID={header.Uuid} {KeyFile} luks,nofail,headless=true");
        }
    }

    public Task GrowAsync() => programs.RunAsync("cryptsetup", ["resize", .. KeyOptions, Name]);
}
