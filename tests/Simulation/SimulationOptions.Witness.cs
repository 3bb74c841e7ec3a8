using Ublk.Replication.Primary;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation;

/// <content>Worlds with a witness.</content>
internal sealed partial record SimulationOptions
{
    /// <summary>How long writers wait before they change the group.</summary>
    public DegradeTimes DegradeTimes { get; init; } = new();

    // The seed's disks, network and habits of the host, with little data and short times: one processor has
    // to run a million of these in an hour. Most have two replicas; some have three that die in turn.
    private SimulationOptions WithWitness()
    {
        var random = new SimulationRandom(Seed).Fork();
        int replicas = random.Chance(800) ? 2 : 3;
        long outage = random.Between(40, 120) * LatencyModel.Millisecond;
        int lease = (int)(random.Between(outage / 2, outage) / LatencyModel.Millisecond);
        int operations = random.Between(8, 24), depth = Math.Min(Workload.QueueDepth, random.Between(2, 8));
        LatencyModel Short(LatencyModel model) => model with
        {
            UsualNs = Math.Min(model.UsualNs, outage / 100), SlowestNs = Math.Min(model.SlowestNs, outage),
        };
        return this with
        {
            Kind = HistoryKind.Witness,
            Replicas = replicas,
            WriteQuorum = replicas == 3 && random.Chance(300) ? 3 : 2,
            Nodes = replicas + (random.Chance(100) ? 2 : 1),
            VolumeBytes = (long)random.Between(1, 2) << 20,
            LeaseMs = lease,
            OutageNs = outage,
            DegradeTimes = new DegradeTimes
            {
                SilenceNs = lease * LatencyModel.Millisecond * 3 / 4,
                ConnectNs = outage / 4,
                SteadyNs = random.Between(outage / 4, outage) + lease * LatencyModel.Millisecond,
                PatienceNs = 4 * outage,
            },
            CopyIntervalNs = outage >> random.Below(3),
            WindowOperations = Math.Min(WindowOperations, 32),
            Disk = Short(Disk),
            Sync = Short(Sync),
            Link = Short(Link) with { UsualNs = Math.Min(Link.UsualNs, outage / 400) },
            Network = Network with
            {
                LatestNewsNs = Math.Min(Network.LatestNewsNs, outage), TimeoutNs = outage << random.Below(2),
            },
            Workload = Workload with
            {
                Operations = operations,
                QueueDepth = depth,
                MaxBytes = Math.Min(Workload.MaxBytes, 8 << 10),
                MaxPauseNs = random.Between(1, 6) * outage * depth / operations,
            },
            _weights = new int[s_kinds],
        };
    }
}
