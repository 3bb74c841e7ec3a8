using System.Text;
using Ublk.Cli.Snapshot;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Interop.Snapshots;

/// <summary>Diff files, and the script that applies them.</summary>
public sealed class DiffTests : IDisposable
{
    private const int Mebibyte = 1 << 20;

    private static readonly string s_script = Path.Combine(Checkout.Root, "deploy", "backup", "apply-diff");

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-diff-");

    private string Raw => Path.Combine(_directory.FullName, "disk.raw");

    public void Dispose() => _directory.Delete(recursive: true);

    [Fact]
    public async Task TheRecordsAreThoseOfTheFormat()
    {
        var image = new MemoryImage(3 * Mebibyte, 2).With(0, 512).With(Mebibyte + 4096, 4096);
        ChangeMark since = image.Mark with { Sequence = 1 };
        byte[] diff = await File.ReadAllBytesAsync(
            await WriteAsync("diff", image, new Changes(since, [new(Mebibyte, Mebibyte)])));
        static byte[] Text(string text) => Encoding.ASCII.GetBytes(text);
        static byte[] Hex(string text) => Convert.FromHexString(text.Replace(" ", ""));
        Assert.Equal(
            [
                .. Text($"rbd diff v1\nfP\0\0\0{since}tP\0\0\0{image.Mark}"), .. Hex("73 0000300000000000"),
                .. Hex("7a 0000100000000000 0010000000000000"),
                .. Hex("77 0010100000000000 0010000000000000"), .. image.Bytes.AsSpan(Mebibyte + 4096, 4096),
                .. Hex("7a 0020100000000000 00e00f0000000000 65"),
            ],
            diff);
        Assert.Equal(4096, image.ReadBytes);
    }

    [Fact]
    public async Task TheBlocksBetweenChangedOnesAreLeftOut()
    {
        var image = new MemoryImage(Mebibyte, 2).With(0, Mebibyte);
        var changes = new Changes(image.Mark with { Sequence = 1 }, [new(4096, 4096), new(1 << 19, 8192)]);
        Assert.InRange(new FileInfo(await WriteAsync("diff", image, changes)).Length, 3 * 4096, 4 * 4096);
    }

    // Regions are rewritten, zeroed in place or discarded, and the image grows, to a size of odd sectors.
    [Fact]
    public async Task AChainOfDiffsGivesEachImage()
    {
        var random = new Random(5);
        var before = new MemoryImage(0, 0);
        for (ulong step = 1; step <= 8; step++)
        {
            var image = new MemoryImage(((5 + ((int)step / 2)) * Mebibyte) + 512, step);
            before.Bytes.CopyTo(image.Bytes, 0);
            List<ByteRange> changed = [];
            for (int at = 0; at < image.SizeBytes; at += Mebibyte)
            {
                Span<byte> region = image.Bytes.AsSpan(at, Math.Min(Mebibyte, image.Bytes.Length - at));
                if (random.Next(2) == 0)
                {
                    region.Clear();
                    int start = random.Next(region.Length);
                    random.NextBytes(
                        region.Slice(start, random.Next(2) * random.Next(region.Length - start)));
                    ByteRange.Append(changed, new ByteRange(at, region.Length));
                }

                if (region.ContainsAnyExcept((byte)0) || random.Next(3) == 0)
                {
                    ByteRange.Append(image.Data, new ByteRange(at, region.Length));
                }
            }

            string diff =
                await WriteAsync("diff", image, step == 1 ? null : new Changes(before.Mark, changed));
            _ = await Tool.Run("python3", s_script, diff, Raw);
            await AssertRawAsync(image);
            before = image;
        }
    }

    [Fact]
    public async Task ADiffThatIsCutOffOrOutOfOrderChangesNothing()
    {
        MemoryImage[] images =
            [.. Enumerable.Range(1, 3).Select(step => new MemoryImage(Mebibyte, (ulong)step).With(0, 8192))];
        string full = await WriteAsync("full", images[0], null);
        string second = await WriteAsync("2", images[1], new Changes(images[0].Mark, [new(0, Mebibyte)]));
        string third = await WriteAsync("3", images[2], new Changes(images[1].Mark, [new(0, Mebibyte)]));
        await RefusedAsync(second, "is missing or empty");
        _ = await Tool.Run("python3", s_script, full, Raw);
        await RefusedAsync(third, $"is at {images[0].Mark}");
        await RefusedAsync(Raw, "does not begin with");
        byte[] whole = await File.ReadAllBytesAsync(second);
        string cut = Path.Combine(_directory.FullName, "cut");
        foreach (int length in (int[])[12, 100, 4096, whole.Length - 1])
        {
            await File.WriteAllBytesAsync(cut, whole[..length]);
            await RefusedAsync(cut, "is cut off");
        }

        await File.WriteAllBytesAsync(cut, [.. whole, .. await File.ReadAllBytesAsync(third)]);
        await RefusedAsync(cut, "more than one diff");
        await AssertRawAsync(images[0]);
        _ = await Tool.Run("python3", s_script, second, Raw);
        _ = await Tool.Run("python3", s_script, second, Raw);
        await RefusedAsync(full, "is for a new file");
        await AssertRawAsync(images[1]);
    }

    [Fact]
    public async Task TheDiffOfALostImageCannotBeApplied()
    {
        var image = new MemoryImage(3 * Mebibyte) { LostFromBytes = 2 * Mebibyte }.With(0, 3 * Mebibyte);
        _ = await Assert.ThrowsAsync<IOException>(() => WriteAsync("diff", image, null));
        await RefusedAsync(Path.Combine(_directory.FullName, "diff"), "is cut off");
        Assert.False(File.Exists(Raw));
    }

    private async Task<string> WriteAsync(string name, MemoryImage image, Changes? changes)
    {
        string path = Path.Combine(_directory.FullName, name);
        await using FileStream file = File.Create(path);
        _ = await DiffFile.WriteAsync(image, changes, file, CancellationToken.None);
        return path;
    }

    private async Task AssertRawAsync(MemoryImage image)
    {
        byte[] raw = await File.ReadAllBytesAsync(Raw);
        Assert.True(raw.AsSpan().SequenceEqual(image.Bytes), $"not the image at {image.Mark.Sequence}");
    }

    private async Task RefusedAsync(string diff, string words)
    {
        (int code, string output) = await Tool.Try("python3", s_script, diff, Raw);
        Assert.Equal(1, code);
        Assert.Contains(words, output);
    }
}
