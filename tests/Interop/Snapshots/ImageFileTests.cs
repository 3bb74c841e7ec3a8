using System.Buffers.Binary;
using Ublk.Cli.Import;
using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.Replication.Snapshots;
using Xunit;

namespace Ublk.Tests.Interop.Snapshots;

/// <summary>Images that qemu-img has made, as 'volume create --from-image' reads them.</summary>
public sealed class ImageFileTests : IDisposable
{
    private const int Mebibyte = 1 << 20;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-images-");
    private readonly byte[] _disk = new MemoryImage(32 * Mebibyte)
        .With(512, 512).With(3 * Mebibyte, 2 * Mebibyte).With((32 * Mebibyte) - 512, 512).Bytes;

    public ImageFileTests() => File.WriteAllBytes(PathOf("disk.raw"), _disk);

    public void Dispose() => _directory.Delete(recursive: true);

    [Theory]
    [InlineData("raw")]
    [InlineData("qcow2")]
    [InlineData("qcow2 -c")]
    [InlineData("vmdk")]
    [InlineData("vmdk -o subformat=streamOptimized")]
    [InlineData("vdi")]
    [InlineData("vhdx")]
    [InlineData("vpc -o force_size=on")]
    [InlineData("vpc -o force_size=on,subformat=fixed")]
    [InlineData("qcow")]
    [InlineData("qed")]
    [InlineData("parallels")]
    public async Task EachFormatIsFoundAndRead(string format) =>
        await AssertReadsAsync(_disk, await ConvertAsync("a, b: \u00e9", format));

    [Theory]
    [InlineData("qcow2 -B disk.raw -F raw", "\"disk.raw\"")]
    [InlineData("qcow2 -o data_file=DIR/data", "/data\"")]
    [InlineData("vmdk -o subformat=monolithicFlat", "extents")]
    [InlineData("vmdk -o subformat=twoGbMaxExtentSparse", "extents")]
    public async Task OtherFilesAreReadOnlyIfThatIsAllowed(string format, string named)
    {
        string image = await ConvertAsync("image", format.Replace("DIR", _directory.FullName));
        await RefusedAsync(image, ExitCode.BadImage, named, "--follow-backing");
        await AssertReadsAsync(_disk, image, mayFollow: true);
    }

    [Fact]
    public async Task ARawImageMayLookLikeAnother()
    {
        string image = await ConvertAsync("image", "qcow2 -B disk.raw -F raw");
        byte[] bytes = await File.ReadAllBytesAsync(image);
        Array.Resize(ref bytes, (int)ImagePieces.RoundUp(bytes.Length, 512));
        await AssertReadsAsync(bytes, image, "raw");
    }

    [Fact]
    public async Task ZerosCompleteTheLastSectorAndHolesAreNotRead()
    {
        await using (FileStream file = File.Create(PathOf("odd")))
        {
            file.Position = 5 * Mebibyte;
            file.WriteByte(7);
        }

        byte[] expected = new byte[(5 * Mebibyte) + 512];
        expected[5 * Mebibyte] = 7;
        await using IFrozenImage image = await OpenAsync(PathOf("odd"));
        Assert.InRange((await image.DataAsync(default)).Sum(range => range.LengthBytes), 512, 2 * Mebibyte);

        // While it is open: several volumes may be made from one image at once.
        await AssertReadsAsync(expected, PathOf("odd"));
    }

    [Theory]
    [InlineData("qcow2")]
    [InlineData("qcow2 -c")]
    [InlineData("vmdk")]
    [InlineData("vmdk -o subformat=streamOptimized")]
    [InlineData("vdi")]
    [InlineData("vhdx")]
    [InlineData("vpc")]
    [InlineData("qcow")]
    [InlineData("qed")]
    [InlineData("parallels")]
    public async Task AnImageThatIsCutOffIsNotReadAsZeros(string format)
    {
        string image = await ConvertAsync("image", format);
        await using (FileStream file = File.OpenWrite(image))
        {
            file.SetLength(file.Length / 2);
        }

        Exception? refusal = await Record.ExceptionAsync(() => ReadAsync(image));
        Assert.True(refusal is CommandException { Code: ExitCode.BadImage } or IOException, $"{refusal}");
    }

    [Theory]
    [InlineData("qcow2", "base.qcow2")]
    [InlineData("vdi", "base.vdi")]
    [InlineData("qcow2 -o data_file=DIR/data", "data")]
    [InlineData("vmdk -o subformat=monolithicFlat", "base-flat.vmdk")]
    [InlineData("vmdk -o subformat=twoGbMaxExtentSparse", "base-s001.vmdk")]
    public async Task NoFileOfAChainMayBeCutOff(string format, string cut)
    {
        string bottom = await ConvertAsync("base", format.Replace("DIR", _directory.FullName));
        _ = await Tool.Run(
            "qemu-img", "create", "-f", "qcow2", "-b", bottom, "-F", format.Split(' ')[0],
            PathOf("top.qcow2"));
        await AssertReadsAsync(_disk, PathOf("top.qcow2"), mayFollow: true);
        await using (FileStream file = File.OpenWrite(PathOf(cut)))
        {
            file.SetLength(file.Length / 2);
        }

        Exception? refusal =
            await Record.ExceptionAsync(() => ReadAsync(PathOf("top.qcow2"), mayFollow: true));
        Assert.True(refusal is CommandException { Code: ExitCode.BadImage }, $"{refusal}");
    }

    [Fact]
    public async Task ADifferencingVhdIsRefused()
    {
        // Both footers get the next disk type; their checksums are complements.
        string image = await ConvertAsync("image", "vpc");
        byte[] bytes = await File.ReadAllBytesAsync(image);
        foreach (int footer in (int[])[0, bytes.Length - 512])
        {
            bytes[footer + 63]++;
            Span<byte> sum = bytes.AsSpan(footer + 64);
            BinaryPrimitives.WriteInt32BigEndian(sum, BinaryPrimitives.ReadInt32BigEndian(sum) - 1);
        }

        await File.WriteAllBytesAsync(image, bytes);
        await RefusedAsync(image, ExitCode.BadImage, "differencing VHD");
    }

    [Fact]
    public async Task MissingEmptyAndUnreadableImagesAreRefused()
    {
        await RefusedAsync(PathOf("none"), ExitCode.NotFound, "there is no image");
        await File.WriteAllBytesAsync(PathOf("empty"), []);
        await RefusedAsync(PathOf("empty"), ExitCode.BadImage, "is empty");
        await File.WriteAllBytesAsync(
            PathOf("like.qcow2"), [(byte)'Q', (byte)'F', (byte)'I', 0xFB, .. new byte[4092]]);
        await RefusedAsync(
            PathOf("like.qcow2"), ExitCode.BadImage, "cannot be read as qcow2", "--format raw");
        _ = await Tool.Run("gzip", "-1", PathOf("disk.raw"));
        await RefusedAsync(PathOf("disk.raw.gz"), ExitCode.BadImage, "gzip -dc");
    }

    private static Task<IFrozenImage> OpenAsync(string path, string? format = null, bool mayFollow = false) =>
        ImageFiles.OpenAsync(path, format, mayFollow, TimeProvider.System, CancellationToken.None);

    private static async Task<byte[]> ReadAsync(string path, string? format = null, bool mayFollow = false)
    {
        await using IFrozenImage image = await OpenAsync(path, format, mayFollow);
        byte[] all = new byte[image.SizeBytes];
        await foreach ((long offset, ReadOnlyMemory<byte> bytes) in ImagePieces.ReadAsync(
            image, ImagePieces.Of(await image.DataAsync(default), image.SizeBytes), default))
        {
            bytes.CopyTo(all.AsMemory((int)offset));
        }

        return all;
    }

    private static async Task AssertReadsAsync(
        byte[] expected, string path, string? format = null, bool mayFollow = false)
    {
        byte[] read = await ReadAsync(path, format, mayFollow);
        Assert.Equal(expected.Length, read.Length);
        Assert.Equal(expected.Length, read.AsSpan().CommonPrefixLength(expected));
    }

    private static async Task RefusedAsync(string path, ExitCode code, params string[] words)
    {
        CommandException refusal = await Assert.ThrowsAsync<CommandException>(() => OpenAsync(path));
        Assert.All(words, word => Assert.Contains(word, refusal.Message));
        Assert.Equal(code, refusal.Code);
    }

    private string PathOf(string name) => Path.Combine(_directory.FullName, name);

    private async Task<string> ConvertAsync(string name, string format)
    {
        name += format.Split(' ')[0] switch
        {
            "vpc" => ".vhd",
            "parallels" => ".hds",
            var driver => $".{driver}",
        };
        _ = await Tool.Run(
            "qemu-img",
            ["convert", "-f", "raw", "-O", .. format.Split(' '), PathOf("disk.raw"), PathOf(name)]);
        return PathOf(name);
    }
}
