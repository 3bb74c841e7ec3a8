using Ublk.Uring;

namespace Ublk.Csi.Mounting;

/// <summary>The device that decrypts a volume.</summary>
internal sealed class LuksMapping(string volume, SystemPrograms programs)
{
    private const string KeyName = "passphrase";

    private readonly string _name = $"qublk-{volume}";

    public string Device => $"/dev/mapper/{_name}";

    /// <summary>Whether it exists, and lies on this device.</summary>
    public bool IsOver(string device) => PathStatus.BlockDeviceAt(Device) is { } number &&
        Path.Exists($"/sys/dev/block/{number}/slaves/{Path.GetFileName(device)}");

    // The passphrase is in a Secret, and a node may open many volumes at once: 1 GiB for each would not pay.
    public Task FormatAsync(string device, IReadOnlyDictionary<string, string> secrets) =>
        UseKeyAsync(secrets, "luksFormat", "--batch-mode", "--pbkdf-memory=32768", "--iter-time=200", device);

    // With its key outside of the kernel's keyring, it can grow without the passphrase.
    public async Task OpenAsync(string device, IReadOnlyDictionary<string, string> secrets)
    {
        if (!IsOver(device))
        {
            await CloseAsync();
            await UseKeyAsync(secrets, "open", "--allow-discards", "--disable-keyring", device, _name);
        }
    }

    public Task GrowAsync() => programs.RunAsync(["cryptsetup", "resize", _name]);

    public Task CloseAsync()
    {
        if (Path.Exists(Device))
        {
            return programs.RunAsync(["cryptsetup", "close", _name]);
        }

        return Task.CompletedTask;
    }

    public string KeyIn(IReadOnlyDictionary<string, string> secrets) =>
        secrets.GetValueOrDefault(KeyName) is { Length: > 0 } key ? key
            : throw CsiErrors.Invalid(
                $"volume {volume} is encrypted; its class must name a Secret with the key '{KeyName}'");

    private Task UseKeyAsync(IReadOnlyDictionary<string, string> secrets, params string[] arguments) =>
        programs.RunAsync(["cryptsetup", "--type=luks2", "--key-file=-", .. arguments], KeyIn(secrets));
}
