using System.Text.Json;
using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Interop.Snapshots;

/// <summary>The export of a snapshot, as libnbd and QEMU see it.</summary>
public sealed class FrozenExportTests : IAsyncDisposable
{
    private const int Mebibyte = 1 << 20;
    private const int NotToBeHad = 3;

    private static readonly ChangeMark s_since = new(new(7), 1, 1, 0);
    private static readonly string s_bitmap = $"qemu:dirty-bitmap:{s_since}";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-frozen-");
    private readonly CancellationTokenSource _ended = new();
    private readonly MemoryImage _image =
        new MemoryImage(8 * Mebibyte).With(4096, 4096).With(2 * Mebibyte, 3 * Mebibyte);

    private Task _serving = Task.CompletedTask;

    private string Socket => Path.Combine(_directory.FullName, "s.nbd");

    public async ValueTask DisposeAsync()
    {
        await _ended.CancelAsync();
        await _serving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _ended.Dispose();
        _directory.Delete(recursive: true);
    }

    [Fact]
    public async Task NbdinfoShowsDataAndChanges()
    {
        string uri = await ServeAsync();
        JsonElement export = JsonElement.Parse(await Tool.Run("nbdinfo", "--json", "--no-content", uri))
            .GetProperty("exports")[0];
        Assert.True(export.GetProperty("is_read_only").GetBoolean());
        Assert.Equal(
            ["base:allocation", s_bitmap],
            export.GetProperty("contexts").EnumerateArray().Select(one => $"{one}"), StringComparer.Ordinal);
        Assert.Equal(
            "0 4096 3 hole,zero 4096 4096 0 data 8192 2088960 3 hole,zero 2097152 3145728 0 data " +
            "5242880 3145728 3 hole,zero", Words(await Tool.Run("nbdinfo", "--map", uri)));
        Assert.Equal(
            "0 1048576 0 clean 1048576 2097152 1 dirty 3145728 4194304 0 clean 7340032 1048576 1 dirty",
            Words(await Tool.Run("nbdinfo", $"--map={s_bitmap}", uri)));
        await _ended.CancelAsync();
        await _serving;
        Assert.False(File.Exists(Socket));
    }

    [Fact]
    public async Task ExtendedHeadersCarryTheChangesToo()
    {
        string uri = await ServeAsync();
        (int code, string map) = await Tool.Try(
            "env", Path.Combine(Checkout.Root, "eng", "libnbd"), "nbdinfo", $"--map={s_bitmap}", uri);
        Assert.SkipWhen(code == NotToBeHad, map);
        Assert.Contains(
            "1048576 2097152 1 dirty 3145728 4194304 0 clean 7340032 1048576 1 dirty", Words(map));
    }

    [Fact]
    public async Task OneRequestIsAnsweredInBothContexts()
    {
        const string Script = """
            import nbd, sys
            h = nbd.NBD()
            h.add_meta_context(sys.argv[2])
            h.add_meta_context("base:allocation")
            h.connect_uri(sys.argv[1])
            for flags in 0, nbd.CMD_FLAG_REQ_ONE:
                h.block_status(4 << 20, 2 << 20, lambda name, at, runs, _: print(name[:4], *runs), flags)
            """;
        Assert.Equal(
            "base 3145728 0 1048576 3 qemu 1048576 1 3145728 0 base 3145728 0 qemu 1048576 1",
            Words(await Tool.Run("python3", "-c", Script, await ServeAsync(), s_bitmap)));
    }

    [Fact]
    public async Task QemuFindsTheChanges()
    {
        _ = await ServeAsync();
        string map = await Tool.Run("qemu-img", "map", "--output=json", "--image-opts",
            $"driver=nbd,server.type=unix,server.path={Socket},x-dirty-bitmap={s_bitmap}");

        // This option shows dirty ranges as those without data.
        Assert.Equal(
            [Mebibyte, 7 * Mebibyte],
            JsonElement.Parse(map).EnumerateArray()
                .Where(one => !one.GetProperty("data").GetBoolean())
                .Select(one => one.GetProperty("start").GetInt32()));
    }

    [Theory]
    [InlineData("nbdcopy")]
    [InlineData("qemu-img convert -f raw -O raw")]
    public async Task ACopyIsExactAndSkipsHoles(string command)
    {
        string copy = Path.Combine(_directory.FullName, "copy");
        string[] words = command.Split(' ');
        _ = await Tool.Run(words[0], [.. words[1..], await ServeAsync(), copy]);
        byte[] copied = await File.ReadAllBytesAsync(copy);
        Assert.True(copied.AsSpan().SequenceEqual(_image.Bytes));
        Assert.InRange(_image.ReadBytes, 3 * Mebibyte, 4 * Mebibyte);
    }

    [Fact]
    public async Task ALostImageFailsTheReadAndEndsTheConnection()
    {
        const string Script = """
            import nbd, sys
            h = nbd.NBD()
            h.set_strict_mode(0)
            h.connect_uri(sys.argv[1])
            for request in lambda: h.pwrite(bytes(512), 0), lambda: h.pread(512, 4 << 20):
                try:
                    request()
                except nbd.Error as error:
                    print(error.errno)
            try:
                while not (h.aio_is_closed() or h.aio_is_dead()):
                    h.poll(-1)
            except nbd.Error:
                pass
            print("ended")
            """;
        _image.LostFromBytes = 4 * Mebibyte;
        Assert.Equal("EPERM EIO ended", Words(await Tool.Run("python3", "-c", Script, await ServeAsync())));
        IOException lost = await Assert.ThrowsAsync<IOException>(() => _serving);
        Assert.Equal("the snapshot is lost; the export has ended", lost.Message);
    }

    private static string Words(string text) =>
        string.Join(' ', text.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries));

    private async Task<string> ServeAsync()
    {
        var uri = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
        _serving = FrozenExport.ServeAsync(
            _image, new Changes(s_since, [new(Mebibyte, 2 * Mebibyte), new(7 * Mebibyte, Mebibyte)]),
            new NbdOffer { Address = new NbdAddress(Socket, "", 0), Name = "db@one" }, uri.SetResult,
            TimeProvider.System, _ended.Token);
        await await Task.WhenAny(_serving, uri.Task);
        return await uri.Task;
    }
}
