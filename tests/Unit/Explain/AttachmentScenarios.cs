using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using static Ublk.Tests.Unit.Explain.FactsBuilder;

namespace Ublk.Tests.Unit.Explain;

/// <summary>Where the volume is attached, and the stage of its writer.</summary>
internal static class AttachmentScenarios
{
    public static IReadOnlyList<VolumeScenario> All { get; } =
    [
        new("healthy", "healthy", Healthy),
        new("detached", "detached", Healthy.Detached()),
        new("detached-one-node-away", "detached", Healthy.Away("gamma").Detached()),
        new("detached-two-nodes-away", "detached", Healthy.Away("beta").Away("gamma").Detached()),
        new("detached-file-missing", "detached",
            Healthy.Closed(2, ReplicaFault.FileMissing, "no such file").Detached()),
        new("detached-memory-lost", "detached", Healthy.Away("gamma").Detached()
            .Said(2, said => said with { IsVoided = true })),
        new("detached-memory-lost-one-away", "detached", Healthy.Away("gamma").Detached()
            .Said(1, said => said with { IsVoided = true }).Said(2, said => said with { IsVoided = true })),
        new("detached-all-memory-lost", "detached", Healthy.Detached()
            .Said(1, said => said with { IsVoided = true }).Said(2, said => said with { IsVoided = true })
            .Said(3, said => said with { IsVoided = true })),
        new("detached-no-leader", "unknown", Healthy.Detached().NoLeader()),
        new("creating", "creating", Healthy.Away("gamma").Detached()
            .Record(record => record with { Standing = VolumeStanding.Creating })),
        new("creating-no-leader", "creating", Healthy.Detached().NoLeader()
            .Record(record => record with { Standing = VolumeStanding.Creating })),
        new("deleting", "deleting", Healthy.Away("beta").Detached()
            .Record(record => record with { Standing = VolumeStanding.Deleting })),
        new("deleting-no-leader", "deleting", Healthy.Detached()
            .Record(record => record with { Standing = VolumeStanding.Deleting }).NoLeader()),
        new("silent-takeover-possible", "unknown", Healthy.Silent()),
        new("nbd-without-tls", "healthy", Healthy.Record(record => record with
        {
            Attachment = record.Attachment! with { Nbd = "[::]:10809" },
        }).View(view => view with { Attachment = view.Attachment! with { Nbd = "nbd://alpha:10809/db" } })),
        new("silent-failover-waits", "unknown", Healthy.Away("gamma").Silent()
            .Record(record => record with { Failover = FailoverPolicy.Auto }).With(facts => facts with
            {
                Control = "node alpha, which has volume db, is silent; 1 of its 3 replicas are reachable, " +
                    "and 2 are needed; unreachable: node alpha, node gamma",
            })),
        new("failed-over", "healthy", Healthy.Record(record => record with
        {
            Failover = FailoverPolicy.Auto,
            Attachment = record.Attachment! with { Reason = "node beta was silent" },
        })),
        new("silent-too-few", "unknown", Healthy.Away("gamma").Silent()),
        new("silent-no-leader", "unknown", Healthy.Silent().NoLeader()),
        new("silent-two-replicas", "unknown", Of(2).Silent()),
        new("silent-memory-lost", "unknown", Healthy.Silent()
            .Said(2, said => said with { IsVoided = true })),
        new("silent-all-memory-lost", "unknown", Healthy.Silent()
            .Said(2, said => said with { IsVoided = true }).Said(3, said => said with { IsVoided = true })),
        new("silent-no-active-node", "unknown", Healthy.Silent()
            .Node("beta", node => node with { Standing = NodeStanding.Cordoned })
            .Node("gamma", node => node with { Standing = NodeStanding.Draining })),
        new("not-running", "suspended", Healthy.Beginning(PrimaryStage.Claiming)
            .With(facts => facts with { Writer = null })),
        new("claiming", "suspended", Healthy.Beginning(PrimaryStage.Claiming)),
        new("claiming-after-restart", "suspended",
            Healthy.Beginning(PrimaryStage.Claiming, writer => writer with { HasRestarted = true })),
        new("claiming-too-few", "suspended",
            Healthy.Away("beta").Away("gamma").Beginning(PrimaryStage.Claiming)),
        new("claiming-memory-lost", "suspended", Healthy.Away("gamma").Beginning(PrimaryStage.Claiming)
            .Said(1, said => said with { IsVoided = true })),
        new("claiming-no-epoch", "suspended", Healthy.Beginning(
            PrimaryStage.Claiming, writer => writer with { Problem = "the metadata gave no epoch" })
            .NoLeader()),
        new("configuring", "suspended", Healthy.Beginning(PrimaryStage.Configuring)),
        new("comparing", "suspended", Healthy.Beginning(PrimaryStage.Comparing)),
        new("reconciling", "suspended", Healthy.Beginning(PrimaryStage.Reconciling)),
        new("starting", "suspended", Healthy.Beginning(PrimaryStage.Starting)),
        new("stage-of-newer-program", "suspended", Healthy.Beginning(null)),
        new("writer-failed", "suspended", Healthy.Beginning(
            PrimaryStage.Failed, writer => writer with { Problem = "region 7 could not be copied: Failed" })),
        new("writer-ended", "suspended", Healthy.Beginning(
            PrimaryStage.Ended, writer => writer with { Problem = "another writer was promised" })),
        new("lease-lost", "suspended", Healthy.Writer(writer => writer with { LacksLease = true })),
        new("no-frontend", "healthy", Healthy
            .Record(record => record with { Attachment = record.Attachment! with { IsDevice = false } })
            .View(view => view with { Attachment = view.Attachment! with { Device = null } })),
        new("frontend-missing", "degraded", Healthy.View(view => view with
        {
            Attachment = view.Attachment! with { Device = null, Problem = "no module\nublk_drv" },
        })),
        new("attached-elsewhere-now", "healthy", Healthy.With(facts => facts with
        {
            AskedNode = "gamma", HasLostIt = true,
        })),
        new("attached-on-draining-node", "healthy",
            Healthy.Node("alpha", node => node with { Standing = NodeStanding.Draining })),
        new("shared", "healthy", Shared(minutes: 2)),
        new("shared-for-long", "healthy", Shared(minutes: 61)),
        new("shared-with-absent-node", "healthy", Shared(minutes: 2, "connection refused")),
    ];

    private static FactsBuilder Shared(int minutes, string? problem = null) => Healthy.View(view => view with
    {
        Sharing = new(
            FactsBuilder.Now.AddMinutes(-minutes), new("alpha", IsWriter: true, "/dev/ublkb0"),
            new("beta", IsWriter: false, Problem: problem)),
    });
}
