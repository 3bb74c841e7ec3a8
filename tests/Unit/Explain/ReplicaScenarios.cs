using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using static Ublk.Tests.Unit.Explain.FactsBuilder;

namespace Ublk.Tests.Unit.Explain;

/// <summary>What is wrong with replicas, and whether enough are left.</summary>
internal static class ReplicaScenarios
{
    public static IReadOnlyList<VolumeScenario> All { get; } =
    [
        new("degraded-node-away", "degraded", Healthy.Away("beta")),
        new("degraded-node-away-of-five", "degraded", Of(5).Away("beta")),
        new("file-missing", "degraded", Healthy.Closed(2, ReplicaFault.FileMissing, "no such file")),
        new("file-missing-spare-node", "degraded",
            Healthy.Joined("delta", 4).Closed(2, ReplicaFault.FileMissing, "no such file")),
        new("file-missing-one-more-away", "suspended",
            Healthy.Away("gamma").Closed(2, ReplicaFault.FileMissing, "no such file")),
        new("file-missing-one-resyncing", "suspended",
            Healthy.Closed(2, ReplicaFault.FileMissing, "no such file").Replica(3, Resyncing(131))),
        new("file-missing-one-damaged", "degraded", Healthy
            .Closed(2, ReplicaFault.FileMissing, "no such file")
            .Replica(3, replica => replica with { Damage = "the 4 KiB at 8192 are not what was written" })),
        new("disk-failed", "degraded", Healthy.Closed(3, ReplicaFault.DiskFailed, "I/O error")),
        new("disk-failed-no-leader", "degraded", Healthy.Closed(3, ReplicaFault.DiskFailed, "I/O error")
            .NoLeader()),
        new("disk-failed-of-two", "suspended", Of(2).Closed(2, ReplicaFault.DiskFailed, "I/O error")),
        new("disk-failed-of-two-single-acknowledgement", "degraded",
            Of(2, writeQuorum: 1).Closed(2, ReplicaFault.DiskFailed, "I/O error")),
        new("disk-failed-of-one", "suspended", Of(1).Closed(1, ReplicaFault.DiskFailed, "I/O error")),
        new("no-space", "degraded", Healthy.Closed(2, ReplicaFault.NoSpace, "no space left on device")),
        new("store-damaged", "degraded", Healthy.Closed(2, ReplicaFault.StoreDamaged, "a hole in the ring")),
        new("store-damaged-image-known", "degraded", Healthy
            .Replica(2, replica => replica with
            {
                Stage = ReplicaStage.Closed, Problem = "a hole in the ring",
            })
            .Said(2, said => said with { Fault = ReplicaFault.StoreDamaged, Image = "/data/db 2.img" })),
        new("wrong-replica", "degraded", Healthy.Closed(2, ReplicaFault.WrongReplica, "it is replica 3")),
        new("closed-for-another-reason", "degraded",
            Healthy.Closed(2, ReplicaFault.None, "certificate refused")),
        new("stage-unknown", "degraded", Healthy.Replica(2, replica => replica with { Stage = null })),
        new("damaged", "degraded", Healthy.Replica(2, replica => replica with
        {
            Damage = "the 4 KiB at 8192 are not what was written; a scrub repairs them",
        })),
        new("damaged-without-checksums", "degraded", Healthy
            .Record(record => record with { WasCreatedWithChecksums = false })
            .Replica(2, replica => replica with { Damage = "3 blocks differed in the last scrub" })),
        new("stale-detached", "detached", Healthy.Detached()
            .Replica(3, replica => replica with { Stage = ReplicaStage.Behind, MissingRegions = null })),
        new("damaged-detached", "detached", Healthy.Detached()
            .Replica(2, replica => replica with { Damage = "the 4 KiB at 8192 are not what was written" })),
        new("scrub-not-repaired", "degraded", Healthy.Writer(writer => writer with
        {
            Scrub = new ScrubReport { RegionsCompared = 2048, BlocksNotRepaired = 2 },
        })),
        new("scrub-not-repaired-one-away", "degraded", Healthy.Away("gamma").Writer(writer => writer with
        {
            Scrub = new ScrubReport { RegionsCompared = 2048, BlocksNotRepaired = 1 },
        }).Record(record => record with { WasCreatedWithChecksums = false })),
        new("scrub-not-repaired-detached", "degraded", Healthy.Detached()
            .Record(record => record with { Damage = [new(null, "a scrub could not repair 4 KiB")] })),
        new("scrub-repaired", "healthy", Healthy.Writer(writer => writer with
        {
            Scrub = new ScrubReport { RegionsCompared = 2048, BlocksRepaired = 5 },
        })),
        new("scrub-incomplete", "healthy", Healthy.Writer(writer => writer with
        {
            Scrub = new ScrubReport { RegionsCompared = 2000, RegionsNotCompared = 48 },
        })),
        new("scrub-broken-off", "healthy", Healthy.Writer(writer => writer with
        {
            Scrub = new ScrubReport { RegionsCompared = 2000, IsBrokenOff = true },
        })),
        new("resyncing", "degraded", Healthy.Replica(2, Resyncing(131))),
        new("link-slow", "degraded", Healthy.Replica(2, Resyncing(131))
            .Said(2, said => said with { SlowLinkBytesPerSecond = 11 << 20 })),
        new("resyncing-of-five", "degraded", Of(5).Replica(2, Resyncing(131))),
        new("lagging", "degraded", Healthy.Lagging(2, 131)),
        new("lagging-one-lost", "degraded", Healthy.Lagging(2, 131).Away("gamma")),
        new("lagging-one-lost-error", "degraded", Healthy.Lagging(2, 131).Away("gamma")
            .Record(record => record with { OnQuorumLoss = QuorumLossPolicy.Error })),
        new("lagging-both", "degraded", Healthy.Lagging(2, 131).Lagging(3, 7)),
        new("lagging-one-disk-lost", "degraded", Healthy.Lagging(2, 131)
            .Closed(3, ReplicaFault.DiskFailed, "I/O error")),
        new("lagging-copy-stands-still", "degraded", Healthy.Lagging(2, 131, bytesPerSecond: 0)),
        new("behind", "degraded", Healthy.Replica(3, replica => replica with
        {
            Stage = ReplicaStage.Behind, MissingRegions = 40,
        })),
        new("quorum-lost-suspend", "suspended", Healthy.Away("beta").Away("gamma")),
        new("quorum-lost-error", "suspended", Healthy.Away("beta").Away("gamma")
            .Record(record => record with { OnQuorumLoss = QuorumLossPolicy.Error })),
        new("quorum-lost-by-resyncs", "suspended",
            Healthy.Replica(2, Resyncing(131)).Replica(3, Resyncing(7))),
        new("quorum-just-met-error", "degraded", Healthy.Away("gamma")
            .Record(record => record with { OnQuorumLoss = QuorumLossPolicy.Error })),
        new("tolerates-no-loss", "healthy", Of(3, writeQuorum: 3)),
        new("two-replicas", "healthy", Of(2)),
        new("two-replicas-no-other-node", "healthy",
            Of(2).Node("gamma", node => node with { IsReachable = false })),
        new("four-replicas-one-away", "degraded", Of(4).Away("delta")),
        new("single-acknowledgement", "healthy", Of(3, writeQuorum: 1)),
        new("single-acknowledgement-durable", "healthy", Of(3, writeQuorum: 1)
            .Record(record => record with { Acknowledges = Acknowledgement.Durable })),
        new("single-replica", "healthy", Of(1)),
        new("learner", "healthy", Healthy.Joined("delta", 4).Learner(4, "delta", 4, 1024)),
        new("learner-ready", "healthy", Healthy.Joined("delta", 4).Learner(4, "delta", 4, 0)),
        new("learner-away", "healthy",
            Healthy.Joined("delta", 4).Learner(4, "delta", 4, 1024).Away("delta")),
        new("learner-disk-failed", "healthy", Healthy.Joined("delta", 4).Learner(4, "delta", 4, 1024)
            .Closed(4, ReplicaFault.DiskFailed, "I/O error")),
        new("change-under-way", "healthy",
            Healthy.Joined("delta", 4).Learner(4, "delta", 4, 0).Joint(1, 2, 4)),
        new("change-under-way-one-away", "degraded",
            Healthy.Joined("delta", 4).Learner(4, "delta", 4, 0).Joint(1, 2, 4).Away("gamma")),
        new("change-stuck", "suspended", Healthy.Joined("delta", 4).Learner(4, "delta", 4, 0)
            .Joint(1, 2, 4).Away("beta").Away("delta")),
        new("change-detached", "detached", Healthy.Joined("delta", 4).Learner(4, "delta", 4, 0)
            .Joint(1, 2, 4).Away("beta").Away("delta").Detached()),
        new("size-change", "healthy", Healthy.Configuration(
            configuration => configuration with { Number = 4, SizeBytes = 3 * Gibibyte })),
        new("size-change-waits", "suspended", Healthy.Away("beta").Away("gamma").Configuration(
            configuration => configuration with { Number = 4, SizeBytes = 3 * Gibibyte })),
        new("configuration-pending", "detached", Healthy.Detached().Configuration(
            configuration => configuration with { Number = 4 })),
    ];

    private static Func<ReplicaView, ReplicaView> Resyncing(long left) =>
        replica => replica with { Stage = ReplicaStage.Resyncing, MissingRegions = left };
}
