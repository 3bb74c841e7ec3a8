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
