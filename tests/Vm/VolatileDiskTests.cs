using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Vm;

/// <summary>The disks of machines whose power is cut lose what they should, and nothing else.</summary>
[Trait("Kind", "Long")]
public sealed class VolatileDiskTests : IDisposable
{
    private const int BlockBytes = 4096;

    private readonly string _image = Path.GetTempFileName();

    [Fact]
    public async Task ACutLosesWhatWasNotFlushed()
    {
        await using (FileStream image = File.OpenWrite(_image))
        {
            image.SetLength(64 << 20);
        }

        const string Write = "dd if=/usr/bin/env of=/dev/vda bs=4096 count=1 oflag=direct";
        using Process machine = HostProgram.Start(
            Path.Combine(Checkout.Root, "eng", "vm"), "--cpus", "1",
            "--disk", $"{_image},volatile", "--", "bash", "-c",
            $"{Write} seek=0 conv=fsync && {Write} seek=1 && echo written && sleep 1000");
        Task<string> errors = machine.StandardError.ReadToEndAsync();
        string? line = await machine.StandardOutput.ReadLineAsync();
        machine.Kill();
        await machine.WaitForExitAsync();
        Assert.True(line == "written", await errors);
        byte[] blocks = new byte[2 * BlockBytes];
        await using FileStream left = File.OpenRead(_image);
        await left.ReadExactlyAsync(blocks);
        Assert.True(blocks.AsSpan(0, BlockBytes).ContainsAnyExcept((byte)0), "what was flushed is lost");
        Assert.False(blocks.AsSpan(BlockBytes).ContainsAnyExcept((byte)0), "what was not flushed is there");
    }

    public void Dispose() => File.Delete(_image);
}
