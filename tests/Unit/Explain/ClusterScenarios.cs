using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using static Ublk.Tests.Unit.Explain.FactsBuilder;

namespace Ublk.Tests.Unit.Explain;

/// <summary>What nodes and the cluster's metadata do to a volume.</summary>
internal static class ClusterScenarios
{
    public static IReadOnlyList<VolumeScenario> All { get; } =
    [
        new("no-leader", "healthy", Healthy.Node("beta", node => node with { IsReachable = false })
            .Node("gamma", node => node with { IsReachable = false, Problem = "no route" })
            .NoLeader()),
        new("no-leader-all-answer", "healthy", Healthy.NoLeader()),
        new("voter-failed", "healthy", Healthy.Node("gamma", node => node with
        {
            LogProblem = "/data/metadata/raft is missing. The metadata leader gives it a new log",
        })),
        new("node-lagging", "healthy", Healthy.Node("gamma", node => node with { IsLagging = true })),
        new("node-unseen-from-here", "healthy",
            Healthy.Node("gamma", node => node with { IsReachable = false, Problem = "no route" })),
        new("link-broken", "healthy", Healthy
            .Node("beta", node => node with { Unreached = ["gamma"] })
            .Node("gamma", node => node with { Unreached = ["beta"] })),
        new("link-broken-hides-a-replica", "detached", Healthy.Away("beta").Away("gamma").Detached()
            .Node("alpha", node => node with { Unreached = ["beta"] })
            .Node("beta", node => node with { Unreached = ["alpha"] })),
        new("node-duplicated", "healthy", Healthy.Node("alpha", node => node with
        {
            Duplicate = "two daemons had the identity of node alpha: one has stopped, and one goes on",
        })),
        new("disk-unwritable", "healthy",
            Healthy.Node("gamma", node => node with { DiskProblem = "/data: Read-only file system" })),
        new("disk-nearly-full", "healthy",
            Healthy.Node("gamma", node => node with { FreeBytes = 20 * Gibibyte })),
        new("disk-short", "healthy", Healthy
            .Node("gamma", node => node with { FreeBytes = Gibibyte, TotalBytes = 9 * Gibibyte })
            .Said(3, said => said with { AllocatedBytes = Gibibyte / 2 })),
        new("certificate-expires", "healthy",
            Healthy.Node("gamma", node => node with { CertificateExpiresAt = Now.AddDays(3) })),
        new("certificate-expired", "healthy",
            Healthy.Node("gamma", node => node with { CertificateExpiresAt = Now.AddHours(-5) })),
        new("certificate-not-renewed", "healthy", Healthy.Node("gamma", node => node with
        {
            CertificateExpiresAt = Now.AddDays(28), CertificateProblem = "node 10.0.0.1:7450 does not answer",
        })),
        new("versions-differ", "healthy", Healthy.Node("gamma", node => node with { Version = "0.2.0" })),
        new("orphans", "healthy",
            Healthy.Node("gamma", node => node with { Orphans = ["old-1.img", "old-2.img"] })),
        new("cordoned", "healthy",
            Healthy.Node("gamma", node => node with { Standing = NodeStanding.Cordoned })),
        new("maintained", "healthy", Maintained("alpha", hours: 23)),
        new("maintenance-forgotten", "degraded", Maintained("gamma", hours: 72).Away("gamma")),
        new("backup-current", "healthy", BackedUp(hours: 36)),
        new("backup-overdue", "healthy", BackedUp(hours: 37, failure: "the disk is full")),
        new("backup-node-silent", "degraded", BackedUp(hours: 80).Away("gamma")),
        new("backup-node-gone", "healthy", BackedUp(hours: 80, node: 9)),
        new("backup-node-away", "healthy", BackedUp(hours: 2, node: 9)),
        new("backup-damaged", "healthy", BackedUp(hours: 1).Record(record => record with
        {
            Backups = record.Backups!
                .After(BackupWork.Check, new(0, "/repo") { Id = "db/1", Problem = "rot" }, schedule: null)

                // This repository is not in use, so its damage neither shows nor hides the other.
                .After(BackupWork.Check, new(0, "/former") { Id = "db/0", Problem = "rot" }, schedule: null),
        })),
        new("trial-restore-failed", "healthy", BackedUp(hours: 2, trial: "fsck ended with exit code 4")),
        new("replicas-below-wanted", "degraded", Policies(new() { Goal = new(4, 3) })),
        new("replicas-below-wanted-spare", "degraded",
            Policies(new() { Goal = new(4, 3) }).Joined("delta", 4)),
        new("replicas-above-wanted", "healthy", Policies(new() { Goal = new(2, 2) })),
        new("backup-not-encrypted", "healthy", BackedUp(hours: 1).Record(record => record with
        {
            BackupSchedule = record.BackupSchedule! with { Repository = "s3://offsite" },
            Backups = new() { LastGood = record.Backups!.LastGood! with { Repository = "s3://offsite" } },
        })),
        new("wrong-class", "healthy", Policies(new() { Class = "nvme" })),
        new("scrub-overdue", "healthy",
            Policies(new() { Scrub = new(86_400, Now.AddDays(-5).ToUnixTimeMilliseconds(), null) })),
        new("limit-reached", "healthy", Policies(new() { Limits = new(500, 100 << 20, 0) })
            .Writer(writer => writer with { IsLimited = true })),
        new("setting-pending", "healthy", Healthy
            .Record(record => record with { Acknowledges = Acknowledgement.Durable })
            .View(view => view with
            {
                Acknowledges = Acknowledgement.Durable,
                Attachment = view.Attachment! with { Acknowledges = Acknowledgement.Applied },
            })),
        new("local-pending", "healthy", Policies(new() { Local = LocalPolicy.Follow }).Joined("delta", 4)
            .Record(record => record with { Attachment = record.Attachment! with { Node = 4 } })
            .View(view => view with { Attachment = view.Attachment! with { Node = "delta" } })),
        new("filling", "detached",
            Healthy.Detached().Record(record => record with { Filling = "/disk.img" })),
        new("restoring", "detached", Restoring(problem: null)),
        new("paused", "degraded", Restoring(problem: null).Record(record => record with { IsPaused = true })),
        new("restore-failed", "detached", Restoring("snapshot db@monday is damaged")),
        new("snapshots-few", "healthy",
            Healthy.View(view => view with { Snapshots = new(5, AtRisk: 2, Lost: 1, default, 0) })),
        new("snapshot-space-used-up", "healthy",
            Healthy.View(view => view with { Snapshots = new(1, AtRisk: 0, Lost: 0, default, Gibibyte) })
                .Said(2, replica => replica with { CrowdingSnapshotBytes = Gibibyte })),
        new("snapshots-damaged", "healthy", Healthy.View(
            view => view with { Snapshots = new(5, AtRisk: 1, Lost: 0, default, 0) { Damaged = 1 } })),
        new("schedule-overdue", "healthy",
            Scheduled(new(3, 24, IsOverdue: true) { NewestAt = DateTimeOffset.UnixEpoch })),
        new("schedule-without-space", "healthy",
            Scheduled(new(0, 24, IsOverdue: true) { Fit = new("beta", Gibibyte, Gibibyte / 2, 0) })),
        new("schedule-too-few", "healthy", Scheduled(new(3, 35, IsOverdue: false)
        {
            Fit = new("beta", Gibibyte, 3 * Gibibyte, 3), Shortfall = "fewer than half of the 35 fit",
        })),
        new("draining", "healthy",
            Healthy.Node("gamma", node => node with { Standing = NodeStanding.Draining })),
        new("one-domain", "healthy", Rack("beta").Joined("delta", 4)),
        new("one-domain-no-other", "healthy", Rack("beta")),
        new("one-domain-enough-left", "healthy", Of(5).Node("beta", Rack).Node("gamma", Rack)),
        new("one-domain-degraded", "degraded", Rack("beta").Joined("delta", 4).Away("alpha")
            .With(facts => facts with { AskedNode = "beta" })),
    ];

    private static FactsBuilder BackedUp(
        int hours, uint node = 3, string? failure = null, string? trial = null)
    {
        var good = new BackupResultRecord(Now.AddHours(-hours).ToUnixTimeMilliseconds(), "/repo");
        return Healthy.Record(record => record with
        {
            BackupSchedule = new()
            {
                Repository = "/repo", MinuteOfDay = 0, Node = node, SinceMs = 0, Trial = new(),
            },
            Backups = new()
            {
                LastGood = good, LastRun = good with { Problem = failure },
                LastTrial = good with { Problem = trial },
            },
        });
    }

    private static FactsBuilder Policies(VolumePolicies policies) =>
        Healthy.Record(record => record with { StoredPolicies = policies });

    private static FactsBuilder Maintained(string name, int hours) => Healthy.Node(name,
        node => node with { Standing = NodeStanding.Cordoned, MaintenanceSince = Now.AddHours(-hours) });

    private static FactsBuilder Rack(string other) => Healthy.Node("gamma", Rack).Node(other, Rack);

    private static NodeView Rack(NodeView node) =>
        node with { Domain = "rack-7" };

    private static FactsBuilder Scheduled(ScheduledSnapshotsView scheduled) =>
        Healthy.View(view => view with { ScheduledSnapshots = scheduled });

    private static FactsBuilder Restoring(string? problem) => Healthy.Detached().Record(record => record with
    {
        Restore = new("1", default, "db@monday") { Undo = "undo-20310203-040506", Problem = problem },
    });
}
