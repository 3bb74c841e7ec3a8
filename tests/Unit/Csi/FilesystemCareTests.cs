using Ublk.ControlPlane.Contracts;
using Ublk.Csi;
using Ublk.Csi.Mounting;
using Xunit;

namespace Ublk.Tests.Unit.Csi;

/// <summary>When a filesystem is trimmed, and which of its failures count.</summary>
public sealed class FilesystemCareTests
{
    [Theory]
    [InlineData(null, 0)]
    [InlineData("nonsense", 0)]
    [InlineData("6400-6401-9999", 2)]
    [InlineData("10001-99999", 1)]
    public void OnlyTheFailuresOfAnHourCount(string? label, int count) =>
        Assert.Equal(count, FilesystemChecker.RecentFailures(label, nowSeconds: 10_000).Length);

    [Theory]
    [InlineData("healthy", "", true)]
    [InlineData("healthy", "900", true)]
    [InlineData("healthy", "901", false)]
    [InlineData("healthy", "5000", true)]
    [InlineData("degraded", "900", false)]
    public void AHealthyVolumeIsTrimmedOnceInAnInterval(string health, string last, bool isDue)
    {
        VolumeView volume = Admin.Samples.Volume() with
        {
            Health = health,
            Labels = new Dictionary<string, string>(StringComparer.Ordinal) { ["qublk.csi/trimmed"] = last },
        };
        Assert.Equal(isDue, FilesystemTrimmer.IsDue(volume, nowSeconds: 1000, intervalSeconds: 100));
    }

    // Four allocation groups, each with a small free extent and then a large one.
    [Theory]
    [InlineData(8, false)]
    [InlineData(256, false)]
    [InlineData(256, true)]
    public void ATrimReachesEveryFreeExtentAndRepeatsLittle(long groupGibibytes, bool isClipped)
    {
        (long size, long trimmed) = (groupGibibytes << 30, 0);
        (long From, long To)[] free =
        [
            .. from at in Enumerable.Range(0, 4)
               from extent in ((long From, long To)[])[(1 << 20, 2 << 20), (3 << 20, size)]
               select ((at * size) + extent.From, (at * size) + extent.To),
        ];
        HashSet<(long, long)> reached = [];
        (TrimPiece piece, bool isLast) = (TrimPiece.First, false);
        while (!isLast)
        {
            isLast = piece.IsLast(4 * size);
            (long start, long end) =
                (piece.OffsetBytes, isLast ? long.MaxValue : piece.OffsetBytes + piece.LengthBytes);
            (long From, long To)[] touched = Array.FindAll(free, one => one.To >= start && one.From < end);
            long bytes = touched.Sum(
                one => isClipped ? Math.Min(one.To, end) - Math.Max(one.From, start) : one.To - one.From);
            reached.UnionWith(touched);
            trimmed += bytes;
            piece = piece.Next(TrimPiece.TrimmedBytesIn($"/a (b): 1 GiB ({bytes} bytes) trimmed\n"));
            Assert.True(!isClipped || isLast || piece.LengthBytes == TrimPiece.First.LengthBytes);
        }

        Assert.Equal(free.Length, reached.Count);
        Assert.InRange(trimmed, free.Sum(one => one.To - one.From), 2 * 4 * size);
    }

    [Fact]
    public async Task ACallWaitsForOnePieceOfATrimAndKeepsTheNextOut()
    {
        var gate = new CallGate();
        TaskCompletionSource<bool> piece = new(), call = new();
        Task<bool> trimming = gate.RunIfIdleAsync("db", () => piece.Task);
        Task<bool> calling = gate.RunAsync("db", async () => piece.Task.IsCompleted && await call.Task);
        Assert.True(await gate.RunAsync("other", () => Task.FromResult(true)));
        piece.SetResult(true);
        Assert.True(await trimming);
        Assert.False(await gate.RunIfIdleAsync("db", () => piece.Task));
        call.SetResult(true);
        Assert.True(await calling);
    }
}
