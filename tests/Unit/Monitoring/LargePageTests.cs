using System.Globalization;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Monitoring.Page;
using Ublk.Node.Operations;
using Xunit;

namespace Ublk.Tests.Unit.Monitoring;

/// <summary>The status page's data for 1,000 volumes on 50 nodes.</summary>
[Trait("Kind", "Exhaustive")]
public sealed class LargePageTests(ITestOutputHelper output)
{
    [Fact]
    public void UnhealthyVolumesComeFirstAndTheReplyStaysSmall()
    {
        ClusterPage page = LookAt(new LargeCluster()).Select("", 25);
        Assert.Equal((1000, 25), (page.Matching, page.Volumes.Count));
        Assert.Equal(1000, page.Health!.Values.Sum());
        Assert.All(page.Volumes.Take(3), row => Assert.Equal("critical", row.Findings[0].Severity));
        Assert.Contains(page.Volumes[3].Volume.Replicas, replica => replica.MissingRegions > 0);
        Assert.Equal("degraded", page.Volumes[^1].Volume.Health);
        int bytes = JsonSerializer.SerializeToUtf8Bytes(page, PageJson.Compact.ClusterPage).Length;
        output.WriteLine($"a reply has {bytes} bytes");
        Assert.InRange(bytes, 1, 100_000);
    }

    [Theory]
    [InlineData("VOL-012", 10)]
    [InlineData("node:node-05", 60)]
    [InlineData("node:node-0", 0)]
    [InlineData("detached", 25)]
    [InlineData(" detached  vol-00 ", 2)]
    [InlineData("node-disk-nearly-full", 60)]
    [InlineData("resyncing", 11)]
    public void TheFilterFindsVolumes(string filter, int expected) =>
        Assert.Equal(expected, LookAt(new LargeCluster()).Select(filter, 0).Matching);

    // A busy host changes the time, but not the memory, which grows with the work that is done.
    [Theory]
    [InlineData(1000, 50, true, false)]
    [InlineData(1000, 50, false, false)]
    [InlineData(1000, 50, false, true)]
    [InlineData(4000, 50, true, false)]
    public void TheWorkForEachVolumeIsBounded(int volumes, int nodes, bool hasTrouble, bool isManual)
    {
        var cluster = new LargeCluster(volumes, nodes, hasTrouble,
            (volume, _) => isManual ? volume with { Failover = FailoverPolicy.Manual } : volume);
        Assert.InRange(Measure("the look", () => LookAt(cluster)) / volumes, 1, 45_000);
        Assert.InRange(Measure("the answer", () => LossAnswer.Of(cluster.Plan())) / volumes, 1, 120_000);
    }

    private static StatusPageModel LookAt(LargeCluster cluster)
    {
        ObservedCluster snapshot = cluster.Snapshot();
        ClusterView view = LargeCluster.ViewOf(snapshot);
        return new StatusPageModel(snapshot, view);
    }

    // The first number is the time that this thread has run (the kernel's sched-stats.rst).
    private static long ProcessorNs() => long.Parse(
        File.ReadAllText("/proc/thread-self/schedstat").Split(' ')[0], CultureInfo.InvariantCulture);

    private long Measure(string what, Func<object> work)
    {
        _ = work();
        (long bytes, long ns) = (GC.GetAllocatedBytesForCurrentThread(), ProcessorNs());
        _ = work();
        (bytes, ns) = (GC.GetAllocatedBytesForCurrentThread() - bytes, ProcessorNs() - ns);
        output.WriteLine($"{what}: {ns / 1_000_000} ms of a processor, {bytes >> 20} MiB allocated");
        return bytes;
    }
}
