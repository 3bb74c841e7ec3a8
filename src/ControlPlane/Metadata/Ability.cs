namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Something that a cluster can do only when the programs of all its nodes know the metadata commands for it.
/// </summary>
/// <param name="Level">The command level that brings it.</param>
/// <param name="Name">Its name for scripts; it never changes.</param>
/// <param name="Description">What an operator can do with it.</param>
internal sealed record Ability(int Level, string Name, string Description)
{
    /// <summary>All abilities, by level. Level 0 is the first release.</summary>
    public static IReadOnlyList<Ability> All { get; } =
    [
        new(ClusterRules.AuthorityLevel, "authority", "automatic replacement of the certificate authority"),
        new(ClusterRules.SettingsLevel, "overcommit", "cluster set --overcommit"),
        new(ClusterRules.SecureNbdLevel, "nbd-tls", "volume attach --nbd with TLS"),
        new(ClusterRules.JobsLevel, "jobs", "jobs that survive a restart"),
        new(ClusterRules.JobsLevel, "recovery", "volume accept-loss, node join --replaces"),
        new(ClusterRules.JobsLevel, "addresses", "node set --address"),
        new(ClusterRules.LoginsLevel, "logins", "login create"),
        new(ClusterRules.SteeringLevel, "maintenance", "node maintain"),
        new(ClusterRules.SteeringLevel, "access", "access create"),
        new(ClusterRules.SteeringLevel, "sharing", "volume share"),
        new(ClusterRules.BackupsLevel, "schedules", "snapshot schedule, backup schedule"),
        new(ClusterRules.BackupsLevel, "filling", "volume create --from, --from-image, --from-backup"),
        new(ClusterRules.WitnessLevel, "witness", "node join --witness"),
        new(ClusterRules.WitnessLevel, "degrade", "volume create and set --degrade auto"),
        new(ClusterRules.PoliciesLevel, "policies",
            "volume set --replicas, --local, --scrub and the limits; labels, protection, --allow-degraded"),
        new(ClusterRules.PoliciesLevel, "disks", "disk add, drain and remove; volume create --class"),
        new(ClusterRules.PoliciesLevel, "rename", "volume rename"),
        new(ClusterRules.PoliciesLevel, "read-only",
            "volume attach --read-only, and --takeover with --holder"),
        new(ClusterRules.SnapshotsLevel, "replicated-snapshots",
            "snapshots on all replicas, snapshot rollback, instant clones"),
        new(ClusterRules.SnapshotsLevel, "named-schedules",
            "schedules with --name, --selector, --every, --monthly or --yearly"),
        new(ClusterRules.ReleaseLevel, "release", "volume create and set --failover release"),
        new(ClusterRules.VhostUserLevel, "vhost-user", "volume attach --vhost-user"),
        new(ClusterRules.StandbyLevel, "standby", "standby create, access create --role standby"),
        new(ClusterRules.SafeguardsLevel, "safeguards", "stored findings of damage, and rollback --full"),
        new(ClusterRules.ScaleLevel, "bulk-failover", "failover of many volumes in one step"),
        new(ClusterRules.AdoptionLevel, "adoption", "disk add for a disk of a replaced node, or a moved one"),
        new(ClusterRules.SerialsLevel, "serials", "distinct serial numbers for names that begin alike"),
        new(ClusterRules.NvmeLevel, "nvme", "volume attach --nvme"),
        new(ClusterRules.PauseLevel, "pause", "paused standbys and restores after metadata recover"),
        new(ClusterRules.PauseLevel, "nvme-machine", "refusing a second machine with an NVMe host's NQN"),
        new(ClusterRules.PauseLevel, "old-age",
            "cluster rotate; removed nodes and deleted snapshots count for no limit"),
        new(ClusterRules.PauseLevel, "digit-names", "snapshots whose names begin with a digit"),
        new(ClusterRules.PauseLevel, "services", "service create"),
    ];
}
