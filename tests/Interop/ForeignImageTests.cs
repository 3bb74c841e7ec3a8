using Xunit;

namespace Ublk.Tests.Interop;

/// <summary>Files that are no raw images, made by the programs that people make them with.</summary>
public sealed class ForeignImageTests : IAsyncDisposable
{
    private const string Import = $"qublk replica format --import --replica 1 {Shell.Ids}";
    private const string WriteHeader = "qemu-img create -f qcow2 inner 1G; truncate -s %4K inner; " +
        "nbdcopy --flush inner";

    private readonly Export _export = Export.Prepare();

    public ValueTask DisposeAsync() => _export.DisposeAsync();

    [Theory]
    [InlineData("a qcow2 image", "qemu-img convert -O qcow2 raw x")]
    [InlineData("a qcow image", "qemu-img convert -O qcow raw x")]
    [InlineData("a qed image", "qemu-img convert -O qed raw x")]
    [InlineData("a vmdk image", "qemu-img convert -O vmdk -o subformat=streamOptimized raw x")]
    [InlineData("a vmdk image", "qemu-img convert -O vmdk -o subformat=monolithicFlat raw x")]
    [InlineData("a vdi image", "qemu-img convert -O vdi raw x")]
    [InlineData("a vhd image", "qemu-img convert -O vpc -o force_size=on raw x")]
    [InlineData("a vhd image", "qemu-img convert -O vpc -o force_size=on,subformat=fixed raw x")]
    [InlineData("a vhdx image", "qemu-img convert -O vhdx raw x")]
    [InlineData("a parallels image", "qemu-img convert -O parallels raw x")]
    [InlineData("compressed with gzip", "gzip <raw >x")]
    [InlineData("compressed with xz", "xz -0 <raw >x")]
    [InlineData("compressed with zstd", "zstd <raw >x")]
    [InlineData("compressed with zstd", "pzstd raw -o x")]
    [InlineData("compressed with bzip2", "bzip2 <raw >x")]
    [InlineData("compressed with lz4", "lz4 <raw >x")]
    [InlineData("a zip archive", "cp raw \"$out\"; zip -m x.zip \"$out\"; mv x.zip x")]
    [InlineData("a tar archive", "cp raw \"$out\"; tar --remove-files -cf x \"$out\"")]
    public async Task TheFormatIsNamedAndTheAdviceGivesTheDisk(string format, string make)
    {
        // The first name for the result is taken.
        const string Names = "in=\"Al's disk.img\" taken=\"Al's disk.raw\" out=\"Al's disk-2.raw\"";
        File.Move(_export.MakeSource(1 << 20), _export.File("raw"));
        await _export.RunAsync($"{Names}; {make}; cp x \"$in\"; touch \"$taken\"");
        string advice = await _export.AdviceAsync(
            $"{Names}; qublk local export \"$in\" --nbd ./nbd", $"is {format}, not a raw image");
        await _export.RunAsync($"{Names}; {advice}; cmp raw \"$out\"; cmp x \"$in\"; test ! -s \"$taken\"");
    }

    [Fact]
    public async Task AForeignImageIsImportedOnlyAsRawAndNotProbedAgain()
    {
        await _export.RunAsync("qemu-img create -f vdi disk.img 1G");
        await _export.AdviceAsync("qublk local export --mirror disk.img --nbd ./nbd", "a vdi image");
        await _export.AdviceAsync($"{Import} disk.img", "a vdi image");
        await _export.RunAsync($"{Import} disk.img --format raw; {Import} disk.img --overwrite");
        await _export.ServeAsync([_export.Image, "--mirror", "--nbd", _export.File("nbd")]);
    }

    [Fact]
    public async Task AClientDoesNotLockItselfOutButAnImageCopiedOverItsDiskIsRefused()
    {
        await _export.RunAsync("truncate -s 4M disk.img");
        await _export.ServeAsync();
        await _export.RunAsync($"{WriteHeader} '{_export.Uri}'; cmp -n 512 inner disk.img");
        await _export.KillAsync();
        await _export.ServeAsync();
        await _export.RunAsync($"truncate -s 8M disk.img; nbdinfo --size '{_export.Uri}'");
        await _export.StopAsync();
        await _export.ServeAsync();
        await _export.KillAsync();
        await _export.RunAsync("cat inner >disk.img");
        await _export.AdviceAsync("qublk local export disk.img --nbd ./nbd", "a qcow2 image");
        IReadOnlyList<string> uris = await _export.ServeAsync(
            [_export.Image, "--format", "raw", "--nbd", _export.File("nbd"), "--nbd-name", "named"]);
        Assert.Contains("/named?", uris[0], StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("qublk local export --nbd ./nbd --block-size 4096", (2L << 30) + 1, (2L << 30) + 4096)]
    [InlineData(Import, 1000, 1024)]
    public async Task AnOddSizeIsRoundedUp(string command, long size, long rounded)
    {
        await _export.RunAsync(await _export.AdviceAsync(
            $"truncate -s {size} 'a b'; {command} 'a b'", "not a whole number of blocks"));
        Assert.Equal(rounded, new FileInfo(_export.File("a b")).Length);
    }

    [Fact]
    public async Task TheAdviceCreatesAMissingImageButNotAReplicasLostOne()
    {
        const string Serve = "qublk local export 'a b' --nbd ./nbd";
        await _export.RunAsync(await _export.AdviceAsync(Serve, "does not exist", exitCode: 5));
        await _export.RunAsync($"{Import} 'a b'; rm 'a b'");
        Assert.DoesNotContain("truncate", await _export.AdviceAsync(Serve, "does not exist", exitCode: 5));
    }
}
