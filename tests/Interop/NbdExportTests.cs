using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Interop;

/// <summary>One server can export several images, or a mirror.</summary>
public sealed class NbdExportTests
{
    private const int SizeBytes = 32 << 20;

    [Fact]
    public async Task SeveralImagesHaveANameEach()
    {
        await using Export export = Export.Prepare();
        string[] images = [Empty(export, "a.img"), Empty(export, "b.img")];
        IReadOnlyList<string> uris = await export.ServeAsync(
            [.. images, "--name", "one", "--name", "two", "--nbd", export.File("nbd")]);
        for (int i = 0; i < images.Length; i++)
        {
            string source = export.MakeSource(SizeBytes, seed: i + 1);
            await Tool.Run("nbdcopy", "--flush", source, uris[i]);
            await Tool.Run("cmp", source, images[i]);
        }

        string list = await Tool.Run("nbdinfo", "--list", uris[0]);
        Assert.Contains("export=\"one\"", list);
        Assert.Contains("export=\"two\"", list);

        // An empty name selects the first export; an unknown name is refused.
        await Tool.Run("nbdcopy", uris[0].Replace("/one?", "/?"), export.File("default.img"));
        await Tool.Run("cmp", images[0], export.File("default.img"));
        Assert.NotEqual(0, (await Tool.Try("nbdinfo", uris[0].Replace("/one?", "/three?"))).Code);
        Assert.Equal(0, await export.StopAsync());
    }

    [Fact]
    public async Task AMirrorGoesOnWithoutOneOfItsDisks()
    {
        await using Export export = Export.Prepare();
        string[] images = await FormatAsync(export);
        await WriteAsync(export, images, seed: 1);
        Assert.True(await IsSameAsync(images[0], images[1]));
        Assert.True(await IsSameAsync(images[0], images[2]));

        // One disk is absent and misses the writes.
        File.Move(images[2], export.File("away"));
        await WriteAsync(export, images, seed: 2);
        File.Move(export.File("away"), images[2]);
        Assert.True(await IsSameAsync(images[0], images[1]));
        Assert.False(await IsSameAsync(images[0], images[2]));
        await WriteAsync(export, images, seed: 3);
        await UntilSameAsync(export, images);
    }

    // Fast zeroing is refused if a replica might have to write the zeros.
    [Fact]
    public async Task AMirrorTellsItsHoles()
    {
        await using Export export = Export.Prepare();
        string[] images = await FormatAsync(export);
        string uri = (await export.ServeAsync([.. images, "--mirror", "--nbd", export.File("nbd")]))[0];
        _ = await Tool.Run(
            "qemu-io", "-f", "raw", "--discard", "unmap",
            "-c", "write 1M 2M", "-c", "write -z -u 1M 1M", "-c", "read -P 0 0 2M", uri);
        string[] extents = (await Tool.Run("nbdinfo", "--map", uri)).Trim().Split('\n');
        Assert.Equal(
            $"{2 << 20} {1 << 20} 0 data",
            string.Join(' ', extents.Single(extent => !extent.Contains("hole", StringComparison.Ordinal))
                .Split(' ', StringSplitOptions.RemoveEmptyEntries)));
        Assert.Equal(0, await export.StopAsync());
    }

    [Fact]
    public async Task AMirrorRefusesZerosThatMayBeSlow()
    {
        await using Export export = Export.Prepare();
        string[] images = await FormatAsync(export);
        string uri = (await export.ServeAsync([.. images, "--mirror", "--nbd", export.File("nbd")]))[0];
        string script = Path.Combine(AppContext.BaseDirectory, "fastzero.py");
        Assert.EndsWith("fast or refused", (await Tool.Run("python3", script, uri)).TrimEnd());
        Assert.Equal(0, await export.StopAsync());
    }

    [Theory]
    [InlineData("2 exports need as many names", "a", "b", "--nbd", "s")]
    [InlineData("two exports have the same name", "a", "b", "--nbd", "s", "--name", "x", "--name", "x")]
    [InlineData("require --mirror", "a", "--nbd", "s", "--quorum", "1")]
    [InlineData("a mirror needs 8M", "a", "--mirror", "--nbd", "s", "--memory", "4M")]
    [InlineData("not with a mirror", "a", "--mirror", "--nbd", "s", "--read-only")]
    [InlineData("named twice", "a", "a", "--mirror", "--nbd", "s")]
    [InlineData("1 to 7 replicas", "a", "b", "c", "d", "e", "f", "g", "h", "--mirror", "--nbd", "s")]
    [InlineData("--nbd", "a")]
    public async Task WrongUseIsRefused(string message, params string[] arguments)
    {
        (int code, string output) = await QublkAsync(["local", "export", .. arguments]);
        Assert.Equal(2, code);
        Assert.Contains(message, output);
    }

    private static async Task<string[]> FormatAsync(Export export)
    {
        string[] images = [.. Enumerable.Range(1, 3).Select(i => export.File($"{i}.img"))];
        for (int i = 0; i < images.Length; i++)
        {
            (int code, string output) = await QublkAsync(
                "replica", "format", images[i], "--size", $"{SizeBytes}", "--replica", $"{i + 1}",
                "--cluster", "00000000000000000000000000000001",
                "--volume", "0000000000000000000000000000000a");
            Assert.True(code == 0, output);
        }

        return images;
    }

    private static async Task WriteAsync(Export export, string[] images, int seed)
    {
        string uri = (await export.ServeAsync([.. images, "--mirror", "--nbd", export.File("nbd")]))[0];
        string source = export.MakeSource(SizeBytes, seed);
        await Tool.Run("nbdcopy", "--flush", "--connections=2", source, uri);
        await Tool.Run("nbdcopy", uri, export.File("back.img"));
        await Tool.Run("cmp", source, export.File("back.img"));
        Assert.Equal(0, await export.StopAsync());
    }

    // A replica that was away gets what it has missed while the volume is served.
    private static async Task UntilSameAsync(Export export, string[] images)
    {
        using var limit = new CancellationTokenSource(Wait.Limit);
        await export.ServeAsync([.. images, "--mirror", "--nbd", export.File("nbd")]);
        while (!await IsSameAsync(images[0], images[2]))
        {
            await Task.Delay(TimeSpan.FromMilliseconds(200), limit.Token);
        }

        Assert.Equal(0, await export.StopAsync());
    }

    // Use another program: the runtime would respect the server's locks.
    private static async Task<bool> IsSameAsync(string first, string second) =>
        (await Tool.Try("cmp", "--silent", first, second)).Code == 0;

    private static string Empty(Export export, string name)
    {
        using FileStream file = File.Create(export.File(name));
        file.SetLength(SizeBytes);
        return file.Name;
    }

    private static Task<(int Code, string Output)> QublkAsync(params string[] arguments) =>
        Tool.Try("env", ["dotnet", Tool.Qublk, .. arguments]);
}
