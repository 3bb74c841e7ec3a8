using static Ublk.Node.Monitoring.Metrics.MetricKind;

namespace Ublk.Node.Monitoring.Metrics;

/// <summary>All metrics. Alerts and dashboards name them, so a name never changes its meaning.</summary>
internal static class MetricCatalog
{
    public static Metric Requests { get; } = new(
        "qublk_requests_total", Counter, "Requests that were answered, failed ones included.",
        "volume", "kind");

    public static Metric RequestFailures { get; } = new(
        "qublk_request_failures_total", Counter, "Requests that were answered with an error.",
        "volume", "kind");

    public static Metric RequestBytes { get; } = new(
        "qublk_request_bytes_total", Counter, "Bytes of the requests that succeeded.", "volume", "kind");

    public static Metric RequestDuration { get; } = new(
        "qublk_request_duration_seconds", Histogram, "Time from a request's arrival to its answer.",
        "volume", "kind");

    public static Metric RequestsWaiting { get; } = new(
        "qublk_requests_waiting", Gauge, "Requests that are not answered yet.", "volume", "reason");

    public static Metric ZeroCopyReads { get; } = new(
        "qublk_zero_copy_reads_total", Counter, "Reads that needed no copy; all others were verified.",
        "volume");

    public static Metric RelayedBytes { get; } = new(
        "qublk_relayed_bytes_total", Counter,
        "Written bytes that one peer has passed on to another, because the host's link was full.", "volume");

    public static Metric Departures { get; } = new(
        "qublk_stream_departures_total", Counter,
        "Times that a replica was no longer sent the volume's writes.", "volume", "reason");

    public static Metric DiskSyncDuration { get; } = new(
        "qublk_disk_sync_duration_seconds", Histogram, "Time that a replica took to sync its image.", "node");

    public static Metric DiskSize { get; } = new(
        "qublk_disk_size_bytes", Gauge, "Size of the filesystems that hold the replicas.", "node");

    public static Metric DiskFree { get; } = new(
        "qublk_disk_free_bytes", Gauge, "Free space of the filesystems that hold the replicas.", "node");

    public static Metric DiskPromised { get; } = new(
        "qublk_disk_promised_bytes", Gauge, "Bytes by which the node's replicas may still grow.", "node");

    public static Metric NodeDiskSize { get; } =
        new("qublk_node_disk_size_bytes", Gauge, "Size of one disk of the node.", "node", "disk");

    public static Metric NodeDiskFree { get; } =
        new("qublk_node_disk_free_bytes", Gauge, "Free space of one disk of the node.", "node", "disk");

    public static Metric NodeDiskPromised { get; } = new(
        "qublk_node_disk_promised_bytes", Gauge, "Bytes by which the replicas on one disk may still grow.",
        "node", "disk");

    public static Metric NodeDiskState { get; } =
        new("qublk_node_disk_state", Gauge, "1 for the state that the disk is in.", "node", "disk", "state");

    public static Metric ImageExtents { get; } = new(
        "qublk_replica_image_extents", Gauge,
        "Extents of a replica's image on XFS. Scattered writes under snapshots add to them.",
        "volume", "replica", "node");

    public static Metric LoopBusy { get; } = new(
        "qublk_loop_busy_seconds_total", Counter,
        "Processor time that an I/O thread has used, without idle polling.", "node", "loop");

    public static Metric GcPauses { get; } = new(
        "qublk_gc_pause_seconds_total", Counter,
        "Time for which the garbage collector has paused the daemon.", "node");

    public static Metric GcCollections { get; } = new(
        "qublk_gc_collections_total", Counter, "Garbage collections in the daemon.", "node");

    public static Metric CertificateExpiry { get; } = new(
        "qublk_certificate_expiry_timestamp_seconds", Gauge, "When the node's certificate expires.", "node");

    public static Metric AccessExpiry { get; } = new(
        "qublk_expiring_access_timestamp_seconds", Gauge, "When an access that expires soon does so.",
        "access");

    public static Metric HasLeader { get; } = new(
        "qublk_metadata_has_leader", Gauge, "1 if the node knows a metadata leader, else 0.", "node");

    public static Metric IsLeader { get; } = new(
        "qublk_metadata_is_leader", Gauge, "1 if the node is the metadata leader, else 0.", "node");

    public static Metric FailoverDuration { get; } = new(
        "qublk_failover_duration_seconds", Histogram,
        "Time from a lost host's last heartbeat until a volume was served again, for failovers that this " +
        "node ordered.");

    public static Metric ScrubSuccess { get; } = new(
        "qublk_scrub_last_success_timestamp_seconds", Gauge,
        "When the last clean scrub ended; 0 if the node knows of none.", "volume");

    public static Metric DrillSuccess { get; } = new(
        "qublk_drill_last_success_timestamp_seconds", Gauge, "When a drill last passed.", "scenario");

    public static Metric Build { get; } = new(
        "qublk_build_info", Gauge, "Always 1; the label gives the daemon's version.", "version");

    public static Metric Finding { get; } = new(
        "qublk_volume_finding", Gauge, "1 for each current finding of 'volume explain'.",
        "volume", "code", "severity");

    public static Metric NvmePath { get; } = new(
        "qublk_nvme_path", Gauge, "1 for the state of the path from a volume's NVMe host to a node.",
        "volume", "node", "state");

    public static Metric SpareReplicas { get; } = new(
        "qublk_volume_spare_replicas", Gauge,
        "How many more replicas may be lost; negative if too many are.", "volume");

    public static Metric Stage { get; } = new(
        "qublk_replica_stage", Gauge, "1 for the stage that a replica is in.",
        "volume", "replica", "node", "stage");

    public static Metric MissingBytes { get; } = new(
        "qublk_replica_missing_bytes", Gauge, "Bytes that a resync has yet to copy to a replica.",
        "volume", "replica", "node");

    public static Metric NodeReachable { get; } = new(
        "qublk_node_reachable", Gauge, "1 if a node answered in time, else 0.", "node");

    public static Metric ExcludedReplicas { get; } = new(
        "qublk_volume_excluded_replicas", Gauge,
        "Replicas that a volume goes on without, and expects back.", "volume");

    public static Metric Witness { get; } = new(
        "qublk_node_witness", Gauge, "1 for each node that is a witness.", "node");

    public static Metric BackupSuccess { get; } = new(
        "qublk_backup_last_success_timestamp_seconds", Gauge,
        "The point in time of the last good backup; 0 if a schedule has made none.", "volume");

    public static Metric ScheduledBackupTime { get; } = new(
        "qublk_scheduled_backup_timestamp_seconds", Gauge,
        "The point in time of the last good backup in a schedule's repository; 0 if there is none.", "volume",
        "schedule");

    public static Metric ServiceState { get; } = new(
        "qublk_service_state", Gauge, "1 for the state that a service is in, and for its host.",
        "service", "node", "state");

    public static Metric StandbyAge { get; } = new(
        "qublk_standby_age_seconds", Gauge,
        "The age of a standby's newest recovery point; absent while it has none.", "volume");

    public static Metric Snapshots { get; } = new(
        "qublk_volume_snapshots", Gauge, "The number of a volume's snapshots; absent if it has none.",
        "volume");

    public static Metric SnapshotBytes { get; } = new(
        "qublk_volume_snapshot_bytes", Gauge,
        "The space that the copies of a volume's snapshots take on the nodes that answer.",
        "volume");

    public static Metric SnapshotTime { get; } = new(
        "qublk_volume_newest_snapshot_timestamp_seconds", Gauge, "When a volume's newest snapshot was taken.",
        "volume");

    public static Metric ScheduledSnapshotTime { get; } = new(
        "qublk_scheduled_snapshot_timestamp_seconds", Gauge,
        "When the newest scheduled snapshot was taken; 0 if a schedule has none.", "volume");

    public static Metric VolumeInfo { get; } = new(
        "qublk_volume_info", Gauge, "Always 1; gives the ID, which stays when a volume is renamed.", "volume",
        "id");

    public static Metric VolumeLabel { get; } = new(
        "qublk_volume_label", Gauge, "1 for each label of a volume.", "volume", "key", "value");

    public static Metric WantedReplicas { get; } = new(
        "qublk_volume_wanted_replicas", Gauge,
        "The number of replicas that the cluster keeps, if one was set.", "volume");

    public static Metric Limit { get; } = new(
        "qublk_volume_limit", Gauge, "The requests or bytes that a volume may use in a second.", "volume",
        "unit");

    /// <summary>What each node exports of itself.</summary>
    public static IReadOnlyList<Metric> OfNode { get; } =
    [
        Requests, RequestFailures, RequestBytes, RequestDuration, RequestsWaiting, Departures,
        ZeroCopyReads, RelayedBytes, DiskSyncDuration, DiskSize,
        DiskFree, DiskPromised, NodeDiskSize, NodeDiskFree, NodeDiskPromised, NodeDiskState, ImageExtents,
        LoopBusy, GcPauses, GcCollections, CertificateExpiry,
        HasLeader, IsLeader, FailoverDuration, ScrubSuccess, DrillSuccess, Build,
    ];

    /// <summary>What the metadata leader exports, and every node that knows no leader.</summary>
    public static IReadOnlyList<Metric> OfCluster { get; } =
    [
        Finding, SpareReplicas, Stage, MissingBytes, NodeReachable, BackupSuccess, ExcludedReplicas, Witness,
        NvmePath, AccessExpiry,
        VolumeInfo, VolumeLabel, WantedReplicas, Limit, Snapshots, SnapshotBytes, SnapshotTime, StandbyAge,
        ScheduledSnapshotTime, ScheduledBackupTime, ServiceState,
    ];

    public static IReadOnlyList<Metric> All { get; } = [.. OfNode, .. OfCluster];
}
