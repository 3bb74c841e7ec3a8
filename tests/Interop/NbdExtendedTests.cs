using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Interop;

/// <summary>
/// A libnbd that speaks extended headers; the host's own may be too old for them. eng/libnbd fetches it.
/// </summary>
public sealed class NbdExtendedTests
{
    private const long Mebibyte = 1 << 20;
    private const long Gibibyte = 1 << 30;
    private const int NotToBeHad = 3;

    private static readonly string s_libnbd = Path.Combine(Checkout.Root, "eng", "libnbd");

    // The first call may download libnbd, and mix messages about that into the output.
    private static readonly Task s_fetched = Tool.Try(s_libnbd, "nbdinfo", "--version");

    [Theory]
    [InlineData(512)]
    [InlineData(4096)]
    public async Task NbdinfoUsesExtendedHeaders(int blockBytes)
    {
        await using Export export = await Export.StartAsync(16 * Gibibyte, blockBytes);
        Assert.Contains("using extended packets", await Run("nbdinfo", export.Uri));
        string json = await Run("nbdinfo", "--json", export.Uri);
        Assert.True(JsonElement.Parse(json).GetProperty("extended").GetBoolean());
        string[] map = (await Run("nbdinfo", "--map", export.Uri)).Split((char[]?)null, Words);
        Assert.Equal(["0", $"{16 * Gibibyte}", "3", "hole,zero"], map);
        Assert.Equal(0, await export.StopAsync());
    }

    [Theory]
    [InlineData(512)]
    [InlineData(4096)]
    public async Task NbdcopyCopiesBothWays(int blockBytes)
    {
        await using Export export = await Export.StartAsync(64 * Mebibyte, blockBytes);
        string source = export.MakeSource(64 * Mebibyte), back = export.File("back.img");
        await Run("nbdcopy", "--connections=4", "--flush", source, export.Uri);
        await Tool.Run("cmp", source, export.Image);
        await Run("nbdcopy", "--connections=4", export.Uri, back);
        await Tool.Run("cmp", source, back);
        Assert.Equal(0, await export.StopAsync());
    }

    [Theory]
    [InlineData(512)]
    [InlineData(4096)]
    public async Task EveryCommandAndEveryErrorIsTheSame(int blockBytes)
    {
        await using Export export = await Export.StartAsync(64 * Mebibyte, blockBytes);
        string script = Path.Combine(AppContext.BaseDirectory, "commands.py");
        string output = await Run("python3", script, export.Uri, $"{blockBytes}", export.Image);
        Assert.EndsWith("all commands done", output.TrimEnd());
        Assert.Equal(0, await export.StopAsync());
    }

    [Fact]
    public async Task OneCommandReachesBeyond4GiB()
    {
        await using Export export = await Export.StartAsync(16 * Gibibyte, 4096);
        string script = Path.Combine(AppContext.BaseDirectory, "extended.py");
        string output = await Run("python3", script, export.Uri, export.Image);
        Assert.EndsWith("all commands done", output.TrimEnd());
        Assert.Equal(0, await export.StopAsync());
    }

    private const StringSplitOptions Words = StringSplitOptions.RemoveEmptyEntries;

    private static async Task<string> Run(string program, params string[] arguments)
    {
        await s_fetched;
        (int code, string output) = await Tool.Try(s_libnbd, [program, .. arguments]);
        Assert.SkipWhen(code == NotToBeHad, $"this libnbd cannot be had: {output}");
        Assert.True(code == 0, $"{program} {string.Join(' ', arguments)} ended with {code}:\n{output}");
        return output;
    }
}
