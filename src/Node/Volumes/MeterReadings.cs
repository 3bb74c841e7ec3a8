using Ublk.ControlPlane.Contracts;
using Ublk.Frontend.Targets;
using Ublk.Replication.Meters;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes;

/// <summary>Copies the meters of volumes and replicas. Any thread; waits for no loop.</summary>
internal static class MeterReadings
{
    public const string Read = "read", Write = "write";

    private static readonly (BlockOperation Operation, string Kind)[] s_kinds =
    [
        (BlockOperation.Read, Read), (BlockOperation.Write, Write), (BlockOperation.Flush, "flush"),
        (BlockOperation.Discard, "discard"), (BlockOperation.WriteZeroes, "write-zeroes"),
    ];

    public static VolumeCounters Of(string name, VolumeTarget volume, LimitedTarget? limiter = null)
    {
        WaitCounts waiting = volume.Waiting;
        WaitingRequests[] limited = limiter is { HasLimit: true } ? [new("limit", limiter.WaitingCount)] : [];
        return new VolumeCounters(
            name, [.. s_kinds.Select(one => Of(one.Kind, volume.Meter[one.Operation]))],
            [
                new("replicas", waiting.Replicas), new("pacing", waiting.Pacing),
                new("quorum", waiting.Quorum), new("recovery", waiting.Recovery),
                .. limited,
            ],
            [
                new("slow", volume.DeparturesFor(LeaveReason.TooSlow)),
                new("disconnected", volume.DeparturesFor(LeaveReason.Disconnected)),
                new("failed", volume.DeparturesFor(LeaveReason.Failed)),
            ],
            volume.Meter.ZeroCopyReads, volume.RelayedBytes);
    }

    public static ReplicaCounters Of(string volume, uint replica, DiskMeter meter) => new(
        volume, replica, meter.ReadBytes, meter.WrittenBytes, Latencies.Of(meter.Transfers),
        Latencies.Of(meter.Syncs));

    private static RequestCounters Of(string kind, RequestTally tally) =>
        new(kind, tally.Failed, tally.Bytes, Latencies.Of(tally.Latency));
}
