using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Monitoring.Metrics;

/// <summary>Turns what a node knows of itself into samples.</summary>
internal static class NodeSamples
{
    public static IEnumerable<Sample> OfRequests(VolumeCounters volume)
    {
        foreach (RequestCounters kind in volume.Requests)
        {
            string[] labels = [volume.Volume, kind.Kind];
            long count = kind.Latency.Count();
            yield return new(MetricCatalog.Requests, labels, count);
            yield return new(MetricCatalog.RequestFailures, labels, kind.Failed);
            yield return new(MetricCatalog.RequestBytes, labels, kind.Bytes);

            // A histogram is 23 series, and most volumes never see some kinds.
            if (count > 0)
            {
                yield return new(MetricCatalog.RequestDuration, labels, 0, kind.Latency);
            }
        }

        yield return new(MetricCatalog.ZeroCopyReads, [volume.Volume], volume.ZeroCopyReads ?? 0);
        yield return new(MetricCatalog.RelayedBytes, [volume.Volume], volume.RelayedBytes ?? 0);
        foreach (WaitingRequests waiting in volume.Waiting)
        {
            yield return new(MetricCatalog.RequestsWaiting, [volume.Volume, waiting.Reason], waiting.Count);
        }

        foreach (StreamDepartures left in volume.Departures ?? [])
        {
            yield return new(MetricCatalog.Departures, [volume.Volume, left.Reason], left.Count);
        }
    }

    /// <summary>The space of a node's disk.</summary>
    /// <param name="node">The labels.</param>
    /// <param name="report">The node's own report; null if its disk hangs.</param>
    public static IEnumerable<Sample> OfDisk(string[] node, NodeReport? report) => report is null ? [] :
    [
        new(MetricCatalog.DiskSize, node, report.TotalBytes),
        new(MetricCatalog.DiskFree, node, report.FreeBytes),
        new(MetricCatalog.DiskPromised, node, report.PromisedBytes ?? 0),
        .. (report.Disks ?? []).SelectMany(disk => (Sample[])
        [
            new(MetricCatalog.NodeDiskSize, [.. node, disk.Name], disk.TotalBytes),
            new(MetricCatalog.NodeDiskFree, [.. node, disk.Name], disk.FreeBytes),
            new(MetricCatalog.NodeDiskPromised, [.. node, disk.Name], disk.PromisedBytes),
            new(MetricCatalog.NodeDiskState, [.. node, disk.Name, ValueWords.Of(disk.State)], 1),
        ]),
    ];

    public static IEnumerable<Sample> OfImages(string node, NodeReport? report, ClusterState state) =>
        from replica in report?.Replicas ?? []
        let volume = state.VolumeWithId(replica.Name.Volume)
        where volume is not null && replica.Extents is not null
        select new Sample(
            MetricCatalog.ImageExtents, [volume.Name, $"{replica.Name.Replica}", node],
            replica.Extents!.Value);

    /// <summary>The drills, and the volumes whose scrub a node knows or of which it has a replica.</summary>
    public static IEnumerable<Sample> OfSuccesses(Successes known, ClusterState state, uint node)
    {
        foreach (VolumeRecord volume in state.Volumes.Where(one => one.Standing == VolumeStanding.Ready))
        {
            bool isKnown = known.Scrubs.TryGetValue(volume.Id, out DateTimeOffset at);
            if (isKnown || volume.Replicas.Any(replica => replica.Node == node))
            {
                yield return new(MetricCatalog.ScrubSuccess, [volume.Name], isKnown ? SecondsOf(at) : 0);
            }
        }

        foreach ((string scenario, DateTimeOffset at) in known.Drills)
        {
            yield return new(MetricCatalog.DrillSuccess, [scenario], SecondsOf(at));
        }
    }

    private static double SecondsOf(DateTimeOffset at) => at.ToUnixTimeMilliseconds() / 1000.0;
}
