using System.Diagnostics;
using System.Security.Cryptography;
using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Vm;

/// <summary>
/// A machine whose disk is a raw image that 'qublk local export' serves to its QEMU on the host, and goes on
/// serving after it was killed, and stopped, under load.
/// </summary>
[Trait("Kind", "Long")]
public sealed class NbdDiskTests : IDisposable
{
    private const long ImageBytes = 256 << 20;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-nbd-disk-");
    private Process? _export;

    private string Image => PathOf("disk.img");

    [Theory]
    [InlineData(512)]
    [InlineData(4096)]
    public async Task AGuestHasItsFilesystemOnAnExport(int blockBytes)
    {
        await using (FileStream image = File.Create(Image))
        {
            image.SetLength(ImageBytes);
        }

        await ServeAsync(blockBytes);
        var output = new List<string>();
        using Process machine = HostProgram.Start(
            Path.Combine(Checkout.Root, "eng", "vm"), "--strict-log",
            "--disk", $"nbd+unix:///?socket={PathOf("nbd")},file.reconnect-delay=60",
            "--writable", _directory.FullName, "--",
            Path.Combine(Checkout.Root, "tests", "Vm", "nbd-disk.sh"), _directory.FullName);
        Task<string> errors = machine.StandardError.ReadToEndAsync();
        while (await machine.StandardOutput.ReadLineAsync() is { } line)
        {
            output.Add(line);
            if (line.Split("goes on: before ") is [_, string signal])
            {
                Assert.Equal(signal == "INT", await EndAsync($"-{signal}") == 0);
                await ServeAsync(blockBytes);
                await File.WriteAllTextAsync(PathOf(signal), "");
            }
        }

        await machine.WaitForExitAsync();
        string all = string.Join('\n', output) + await errors;
        Assert.True(machine.ExitCode == 0, $"the machine ended with {machine.ExitCode}:\n{all}");
        Assert.Equal(0, await EndAsync("-INT"));
        await using FileStream result = File.OpenRead(Image);
        byte[] sum = await SHA256.HashDataAsync(result);
        Assert.Contains($"sha256 {Convert.ToHexStringLower(sum)}  -", output, StringComparer.Ordinal);
    }

    public void Dispose()
    {
        _export?.Kill();
        _export?.Dispose();
        _directory.Delete(recursive: true);
    }

    private async Task ServeAsync(int blockBytes)
    {
        // The test runner may ignore SIGINT, and children inherit that.
        _export = HostProgram.Start("env", "--default-signal=INT",
            Path.Combine(Checkout.Root, "artifacts", "qublk", "qublk"), "local", "export", Image,
            "--nbd", PathOf("nbd"), "--block-size", $"{blockBytes}", "--direct", "off", "--json");
        string json = "";
        while (!json.EndsWith(']'))
        {
            string? line = await _export.StandardOutput.ReadLineAsync();
            string problem = line is null ? await _export.StandardError.ReadToEndAsync() : "";
            Assert.True(line is not null, $"qublk does not serve: {problem}");
            json += line;
        }

        JsonElement disk = JsonElement.Parse(json)[0];
        Assert.Equal(ImageBytes, disk.GetProperty("sizeBytes").GetInt64());
    }

    private async Task<int> EndAsync(string signal)
    {
        using Process export = _export!;
        _export = null;
        using Process kill = HostProgram.Start("kill", signal, $"{export.Id}");
        await kill.WaitForExitAsync();
        await export.WaitForExitAsync();
        return export.ExitCode;
    }

    private string PathOf(string name) => Path.Combine(_directory.FullName, name);
}
