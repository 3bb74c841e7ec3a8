namespace Ublk.ControlPlane.Metadata;

/// <summary>What a level has brought, for the upgrade plan.</summary>
/// <param name="Name">Its name for scripts; it never changes.</param>
/// <param name="Description">What an operator can do with it.</param>
internal sealed record Ability(int Level, string Name, string Description)
{
    /// <summary>All abilities, by level. Only those of this release can be unavailable.</summary>
    public static IReadOnlyList<Ability> All { get; } =
    [
        new(1, "authority", "automatic replacement of the certificate authority"),
        new(2, "overcommit", "cluster set --overcommit"),
        new(3, "nbd-tls", "volume attach --nbd with TLS"),
        new(4, "jobs", "jobs that survive a restart"),
        new(4, "recovery", "volume accept-loss, node join --replaces"),
        new(4, "addresses", "node set --address"),
        new(5, "logins", "login create"),
        new(6, "maintenance", "node maintain"),
        new(6, "access", "access create"),
        new(6, "sharing", "volume share"),
        new(7, "schedules", "snapshot schedule, backup schedule"),
        new(7, "filling", "volume create --from, --from-image, --from-backup"),
        new(8, "witness", "node join --witness"),
        new(8, "degrade", "volume create and set --degrade auto"),
        new(9, "policies", "volume set --replicas, --local, --scrub and the limits; labels and protection"),
        new(9, "disks", "disk add, drain and remove; volume create --class"),
        new(9, "rename", "volume rename"),
        new(9, "read-only", "volume attach --read-only, and --takeover with --holder"),
        new(10, "replicated-snapshots", "snapshots on all replicas, snapshot rollback, instant clones"),
        new(10, "named-schedules", "schedules with --name, --selector, --every, --monthly or --yearly"),
        new(11, "release", "volume create and set --failover release"),
        new(12, "vhost-user", "volume attach --vhost-user"),
        new(13, "standby", "standby create, access create --role standby"),
        new(14, "safeguards", "stored findings of damage, and rollback --full"),
        new(15, "bulk-failover", "failover of many volumes in one step"),
        new(16, "adoption", "disk add for a disk of a replaced node, or a moved one"),
        new(16, "serials", "distinct serial numbers for names that begin alike"),
        new(17, "nvme", "volume attach --nvme"),
        new(18, "pause", "paused standbys and restores after metadata recover"),
        new(18, "nvme-machine", "refusing a second machine with an NVMe host's NQN"),
        new(18, "old-age", "cluster rotate; removed nodes and deleted snapshots count for no limit"),
        new(18, "digit-names", "snapshots whose names begin with a digit"),
        new(18, "services", "service create"),
        new(19, "replica-numbers", "unused numbers for new replicas after metadata recover"),
        new(19, "checksums", "checksums and monthly scrubs for all volumes; volume set --checksums"),
    ];
}
