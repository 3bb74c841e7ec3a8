using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using static Ublk.Tests.Unit.Explain.FactsBuilder;

namespace Ublk.Tests.Unit.Explain;

/// <summary>Two replicas on alpha and beta, the witness gamma, and failures in each order.</summary>
internal static class WitnessScenarios
{
    /// <summary>All is well.</summary>
    public static FactsBuilder Pair { get; } =
        Of(2).Node("gamma", node => node with { IsWitness = true, Replicas = 0 }).Degrading();

    /// <summary>Beta has died, and alpha goes on alone.</summary>
    public static FactsBuilder Alone { get; } = Pair.Away("beta").Excluding(2);

    public static IReadOnlyList<VolumeScenario> All { get; } =
    [
        new("pair", "healthy", Pair),
        new("pair-witness-silent", "healthy", Pair.Away("gamma")),
        new("pair-never", "healthy", Never(Pair)),
        new("pair-never-waits", "suspended", Never(Pair).Away("beta")),
        new("pair-latched", "healthy", Latched(Pair)),
        new("pair-latched-waits", "suspended", Latched(Pair).Away("beta")),
        new("pair-exclusion-forgotten", "suspended",
            Latched(Pair).Beginning(PrimaryStage.Failed).Said(1, said => said with { Configuration = 4 })),
        new("pair-without-witness", "healthy", WithoutWitness(Pair)),
        new("pair-without-witness-never", "healthy", Never(WithoutWitness(Pair))),
        new("pair-without-witness-waits", "suspended", WithoutWitness(Pair).Away("beta").NoLeader()),
        new("pair-link-to-witness-broken", "healthy", Pair
            .Node("alpha", node => node with { Unreached = ["gamma"] })
            .Node("gamma", node => node with { Unreached = ["alpha"] })),
        new("pair-about-to-exclude", "suspended", Pair.Away("beta")),
        new("pair-excluding", "suspended", Pair.Away("beta").Beginning(PrimaryStage.Claiming)),
        new("pair-witness-then-replica", "suspended",
            Pair.Away("gamma").Away("beta").NoLeader().Beginning(PrimaryStage.Claiming)),
        new("pair-host-silent", "unknown", Pair.Silent()),
        new("pair-survivor-not-whole", "unknown", Pair.Lagging(2, 100).Silent()),
        new("pair-survivor-voided", "unknown", Pair.Silent().Said(2, said => said with { IsVoided = true })),
        new("pair-detached-one-away", "detached", Pair.Away("beta").Detached()),
        new("alone", "degraded", Alone),
        new("alone-durable", "degraded",
            Alone.Record(record => record with { Acknowledges = Acknowledgement.Durable })),
        new("alone-then-witness", "degraded", Alone.Away("gamma").NoLeader()),
        new("alone-disk-failed", "degraded", Pair.Closed(2, ReplicaFault.DiskFailed, "EIO").Excluding(2)),
        new("alone-resyncing", "degraded", Pair.Lagging(2, 400).Excluding(2)),
        new("alone-in-sync", "degraded", Pair.Excluding(2)),
        new("alone-returning", "degraded", Pair.Excluding(2).Joint(1, 2)),
        new("alone-maintained", "degraded", Pair.Excluding(2).Node("beta",
            node => node with { Standing = NodeStanding.Cordoned, MaintenanceSince = Now.AddHours(-1) })),
        new("alone-detached", "detached", Pair.Excluding(2).Detached()),
        new("only-the-excluded-one", "unknown", Pair.Excluding(2).Silent()),
        new("only-the-excluded-one-resyncing", "unknown", Pair.Lagging(2, 400).Excluding(2).Silent()),
        new("host-dies-while-joint", "unknown", Pair.Excluding(2).Joint(1, 2).Silent()),
        new("three-shrunk", "degraded", Healthy.Degrading().Away("gamma").Excluding(3)),
        new("three-shrunk-witness-votes", "degraded", Healthy.Degrading().Away("gamma").Excluding(3)
            .Node("gamma", node => node with { IsVoter = false })
            .Joined("delta", 4).Node("delta", node => node with { IsVoter = true, IsWitness = true })),
    ];

    private static FactsBuilder Never(FactsBuilder story) =>
        story.Record(record => record with { Degrade = DegradePolicy.Never });

    private static FactsBuilder Latched(FactsBuilder story) =>
        story.Record(record => record with { IsLatched = true });

    private static FactsBuilder WithoutWitness(FactsBuilder story) =>
        story.With(facts => facts with { Nodes = [.. facts.Nodes.Where(node => !node.IsWitness)] });
}
