using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation;

/// <content>The world of a history with growth.</content>
internal sealed partial record SimulationOptions
{
    // The seed's other faults stay. Outages and leases are short, so that the volume is often served.
    private SimulationOptions ForGrowth()
    {
        var random = new SimulationRandom(Seed).Fork();
        long outage = random.Between(40, 160) * LatencyModel.Millisecond;
        int operations = random.Between(20, 50), depth = Math.Min(Workload.QueueDepth, random.Between(2, 12));
        int[] weights = [.. _weights[..(int)FaultKind.Rot], 0];
        weights[(int)FaultKind.Grow] = 64;
        weights[(int)FaultKind.KillProcess] += 8;
        weights[(int)FaultKind.LosePower] += 8;
        return this with
        {
            Kind = HistoryKind.Growth,
            Replicas = Math.Min(Replicas, 3),
            WriteQuorum = Math.Min(WriteQuorum, Replicas > 3 ? 2 : 3),
            Nodes = Math.Min(Nodes, 4),
            SlowReplica = SlowReplica % 3,
            VolumeBytes = 2 << 20,
            LeaseMs = random.Between(100, 300),
            OutageNs = outage,
            MaxFaultPauseNs = outage,
            Network = Network with
            {
                LatestNewsNs = Math.Min(Network.LatestNewsNs, outage), TimeoutNs = outage << random.Below(2),
            },
            Workload = Workload with
            {
                Operations = operations,
                QueueDepth = depth,
                MaxBytes = Math.Min(Workload.MaxBytes, 32 << 10),
                MaxPauseNs = random.Between(8, 24) * outage * depth / operations,
            },
            _weights = weights,
        };
    }
}
