using System.Globalization;
using System.Text;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Monitoring.Metrics;
using Xunit;

namespace Ublk.Tests.Unit.Monitoring;

/// <summary>A scrape of the leader of 50 nodes, from the bytes of their reports to the text.</summary>
[Trait("Kind", "Exhaustive")]
public sealed class LargeScrapeTests(ITestOutputHelper output)
{
    // A busy host changes the time, but not the memory, which grows with the work that is done.
    [Theory]
    [InlineData(1000)]
    [InlineData(4000)]
    public async Task TheWorkForEachVolumeIsBounded(int volumes)
    {
        var cluster = new LargeCluster(volumes);
        byte[][] reports =
        [
            .. cluster.Answers.Reports.Values.Select(
                report => JsonSerializer.SerializeToUtf8Bytes(report, PeerJson.Default.NodeReport)),
        ];
        using var text = new MemoryStream();
        (long leastNs, long bytes) = (long.MaxValue, 0);
        for (int round = 0; round < 5; round++)
        {
            text.SetLength(0);
            (long allocated, long ns) = (GC.GetAllocatedBytesForCurrentThread(), ProcessorNs());
            Array.ForEach(reports, report => JsonSerializer.Deserialize(report, PeerJson.Default.NodeReport));
            Task written = PrometheusText.WriteAsync(
                ClusterSamples.Of(cluster.Snapshot()), text, CancellationToken.None);
            Assert.True(written.IsCompleted, "another thread does part of the work");
            leastNs = Math.Min(leastNs, ProcessorNs() - ns);
            bytes = GC.GetAllocatedBytesForCurrentThread() - allocated;
            await written;
        }

        string[] series =
            [.. Encoding.UTF8.GetString(text.ToArray()).Split('\n').Where(line => line.StartsWith('q'))];
        output.WriteLine($"{volumes} volumes: {series.Length} series, {text.Length >> 10} KiB, " +
            $"{leastNs / 1_000_000} ms of a processor, {bytes >> 20} MiB allocated");
        Assert.InRange(bytes / volumes, 1, 60_000);
        Assert.InRange(series.Length, 8 * volumes, 10 * volumes);
        string[] expected =
        [
            $"qublk_node_reachable{{node=\"{LargeCluster.DeadNode}\"}} 0",
            "qublk_volume_spare_replicas{volume=\"vol-0000\"} 1",
            "qublk_volume_spare_replicas{volume=\"vol-0016\"} 0",
        ];
        Assert.Empty(expected.Except(series, StringComparer.Ordinal));
    }

    // The first number is the time that this thread has run (the kernel's sched-stats.rst).
    private static long ProcessorNs() => long.Parse(
        File.ReadAllText("/proc/thread-self/schedstat").Split(' ')[0], CultureInfo.InvariantCulture);
}
