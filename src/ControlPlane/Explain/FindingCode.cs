namespace Ublk.ControlPlane.Explain;

/// <summary>
/// The codes of all findings. Scripts match them, so a code never changes its meaning.
/// docs/reference/findings.md is generated from each summary (the meaning) and remarks (the remedy).
/// </summary>
internal static partial class FindingCode
{
    // All is well.

    /// <summary>The volume is served and all of its replicas are in sync.</summary>
    /// <remarks>No action is needed.</remarks>
    public const string Healthy = "healthy";

    /// <summary>The volume is not attached. All replicas are reachable.</summary>
    /// <remarks>
    /// To use it, run <c>qublk volume attach VOLUME --node NODE --ublk</c>. On a host without ublk, use
    /// <c>--nbd</c> instead.
    /// </remarks>
    public const string Detached = "detached";

    // The volume as a whole, and where it is attached.

    /// <summary>The volume is being created and cannot be attached yet.</summary>
    /// <remarks>
    /// Wait. If creation was interrupted, run <c>qublk volume delete VOLUME</c> and create it again.
    /// </remarks>
    public const string Creating = "creating";

    /// <summary>The volume is being deleted, but some replica files still exist.</summary>
    /// <remarks>Start or remove the unreachable nodes, then run <c>qublk volume delete VOLUME</c>.</remarks>
    public const string Deleting = "deleting";

    /// <summary>The volume can be attached, but a replica is unavailable or had a power cut.</summary>
    /// <remarks>
    /// If the finding says that writes may be lost, restore any unavailable replicas before you attach.
    /// </remarks>
    public const string DetachedDegraded = "detached-degraded";

    /// <summary>Too few replicas are available to attach the volume.</summary>
    /// <remarks>Restore the listed replicas. On a stopped node, run <c>systemctl start qublk</c>.</remarks>
    public const string DetachedTooFew = "detached-too-few-replicas";

    /// <summary>The attached node is unreachable, and a takeover is unsafe or impossible now.</summary>
    /// <remarks>
    /// Run <c>systemctl start qublk</c> on that node. The finding says what prevents a takeover.
    /// </remarks>
    public const string AttachedSilent = "attached-node-silent";

    /// <summary>The attached node is unreachable. Reachable replicas have every acknowledged write.</summary>
    /// <remarks>
    /// Start its daemon, or run <c>qublk volume attach VOLUME --takeover</c> as the finding prints it.
    /// After a takeover, I/O on the old device fails.
    /// </remarks>
    public const string TakeoverPossible = "takeover-possible";

    /// <summary>
    /// The attached node is unreachable, and too few replicas are available for a takeover.
    /// </summary>
    /// <remarks>Restore the listed replicas. On a stopped node, run <c>systemctl start qublk</c>.</remarks>
    public const string TakeoverImpossible = "takeover-impossible";

    /// <summary>The attached node answers but has not started the volume. I/O waits.</summary>
    /// <remarks>If this lasts, read <c>journalctl -u qublk</c> on that node.</remarks>
    public const string NotRunning = "attached-not-running";

    /// <summary>The volume is served without a device or an NBD address, so no client can use it.</summary>
    /// <remarks>Run <c>qublk volume attach VOLUME --node NODE --ublk</c>.</remarks>
    public const string NoFrontend = "no-frontend";

    /// <summary>The volume is served, but its requested device or NBD address is not available.</summary>
    /// <remarks>Read <c>journalctl -u qublk</c> on the attached node.</remarks>
    public const string FrontendMissing = "frontend-missing";

    /// <summary>NBD is served over TCP without TLS, so anyone who can connect can use the volume.</summary>
    /// <remarks>Detach the volume, and attach it with a unix socket or with the TLS options.</remarks>
    public const string NbdWithoutTls = "nbd-without-tls";

    /// <summary>The queried node has lost the volume to another node. I/O on its old device fails.</summary>
    /// <remarks>Use the volume on the node that <c>qublk volume show VOLUME</c> names.</remarks>
    public const string Moved = "attached-elsewhere-now";

    /// <summary>The volume is attached to a node that is cordoned, draining or in maintenance.</summary>
    /// <remarks>Run <c>qublk volume move VOLUME NODE</c> with an active node.</remarks>
    public const string AttachedOnLeaving = "attached-on-leaving-node";

    /// <summary>
    /// Two nodes have the volume for a live migration. After an hour, this note becomes a warning.
    /// </summary>
    /// <remarks>Run <c>qublk volume unshare VOLUME NODE</c> for the node without the guest.</remarks>
    public const string Shared = "shared";

    /// <summary>One of the two nodes that share the volume does not answer, or does not serve it.</summary>
    /// <remarks>Start its daemon, or run <c>qublk volume unshare VOLUME NODE --force</c>.</remarks>
    public const string SharedWithAbsent = "shared-with-absent-node";

    // The writer.

    /// <summary>The writer is asking the replicas for a new epoch. I/O waits.</summary>
    /// <remarks>Wait. The previous writer's lease expires within 2 s.</remarks>
    public const string Claiming = "claiming";

    /// <summary>The writer cannot get an epoch from the cluster's metadata. I/O waits.</summary>
    /// <remarks>Check <c>qublk status</c> and start the unreachable voters.</remarks>
    public const string ClaimingNoEpoch = "claiming-without-epoch";

    /// <summary>The writer cannot start because too few replicas answer. I/O waits.</summary>
    /// <remarks>Restore the listed replicas. On a stopped node, run <c>systemctl start qublk</c>.</remarks>
    public const string ClaimingTooFew = "claiming-without-quorum";

    /// <summary>After a power cut, the reachable replicas may lack acknowledged writes. I/O waits.</summary>
    /// <remarks>Restore the missing replicas. On a stopped node, run <c>systemctl start qublk</c>.</remarks>
    public const string ClaimingMemoryLost = "claiming-memory-lost";

    /// <summary>The writer is making the replicas consistent, or starting its frontends. I/O waits.</summary>
    /// <remarks>Wait. <c>qublk volume show VOLUME</c> shows the stage.</remarks>
    public const string Reconciling = "reconciling";

    /// <summary>The writer failed to start and retries automatically. I/O waits.</summary>
    /// <remarks>Read <c>journalctl -u qublk</c> on the attached node.</remarks>
    public const string WriterFailed = "writer-failed";

    /// <summary>The writer has ended, but the metadata still lists the attachment. I/O fails.</summary>
    /// <remarks>Run <c>qublk volume detach VOLUME</c>, then attach the volume again.</remarks>
    public const string WriterEnded = "writer-ended";

    /// <summary>The writer has no lease: replicas answer too late, or a clock is wrong. Reads wait.</summary>
    /// <remarks>Check the load and the clocks of the nodes, and <c>journalctl -u qublk</c>.</remarks>
    public const string LeaseLost = "lease-lost";

    // What the cluster does automatically.

    /// <summary>The cluster is acting on the volume automatically, or reports why it cannot.</summary>
    /// <remarks>Fix any obstacle that the finding names. Watch <c>qublk volume show VOLUME</c>.</remarks>
    public const string ControlActs = "control-acts";

    /// <summary>The cluster has attached the volume to another node automatically.</summary>
    /// <remarks>Use the volume on the new node. The finding gives the reason for the failover.</remarks>
    public const string FailedOver = "failed-over";

    /// <summary>The attached node is unreachable, and failover is manual.</summary>
    /// <remarks>Follow the other findings, or run <c>qublk volume set VOLUME --failover auto</c>.</remarks>
    public const string FailoverManual = "failover-manual";

    // Replica counts and quorums.

    /// <summary>Too few replicas are in sync. Writes wait, and so do reads once the lease expires.</summary>
    /// <remarks>Restore the listed replicas. On a stopped node, run <c>systemctl start qublk</c>.</remarks>
    public const string QuorumLostSuspended = "quorum-lost-suspended";

    /// <summary>Too few replicas are in sync. Writes fail, as the quorum-loss policy requires.</summary>
    /// <remarks>Restore the listed replicas. On a stopped node, run <c>systemctl start qublk</c>.</remarks>
    public const string QuorumLostFailing = "quorum-lost-failing";

    /// <summary>The write quorum depends on a replica that is resyncing, so writes are slower.</summary>
    /// <remarks>Wait. <c>qublk volume show VOLUME</c> shows the progress.</remarks>
    public const string ServedWhileCopying = "served-while-copying";

    /// <summary>
    /// Only one replica is sure to have every acknowledged write, or the volume runs on one replica because
    /// the others are excluded.
    /// </summary>
    /// <remarks>Restore the others. Do not stop or change its node until another is back in sync.</remarks>
    public const string OneCompleteReplica = "one-complete-replica";

    /// <summary>Just enough replicas are in sync. Losing one more stops writes.</summary>
    /// <remarks>Follow the findings for the replicas that are not in sync.</remarks>
    public const string QuorumJustMet = "quorum-just-met";

    /// <summary>The witness or another voter is silent, so the loss of a replica stops writes.</summary>
    /// <remarks>Run <c>systemctl start qublk</c> on that node. Stop no other node until then.</remarks>
    public const string CannotDegrade = "cannot-degrade";

    /// <summary>Every write needs all replicas, so losing any replica stops writes.</summary>
    /// <remarks>
    /// With two replicas, run <c>qublk volume add-replica VOLUME</c>, or add a witness and run
    /// <c>qublk volume set VOLUME --degrade auto</c>. With more, set a majority with <c>--quorum COUNT</c>.
    /// </remarks>
    public const string ToleratesNoLoss = "tolerates-no-loss";

    /// <summary>The volume has one replica. If its disk fails, all data is lost.</summary>
    /// <remarks>Run <c>qublk volume add-replica VOLUME</c>. Add a node first if necessary.</remarks>
    public const string SingleReplica = "single-replica";

    /// <summary>
    /// The write quorum is 1: one disk failure can lose writes. Attaching needs all replicas.
    /// </summary>
    /// <remarks>If this is not intended, run <c>qublk volume set VOLUME --quorum COUNT</c>.</remarks>
    public const string SingleAcknowledgement = "single-acknowledgement";

    /// <summary>The write quorum is 1, so one power cut can lose acknowledged, unflushed writes.</summary>
    /// <remarks>Flush important writes, raise the write quorum, or use durable acknowledgements.</remarks>
    public const string SingleVolatile = "single-acknowledgement-volatile";

    // Changes under way.

    /// <summary>The membership is changing. Writes need a quorum of both the old and new groups.</summary>
    /// <remarks>Wait. The change advances only while the volume is served.</remarks>
    public const string ChangeUnderWay = "change-under-way";

    /// <summary>A membership change is stuck because too few replicas are in sync.</summary>
    /// <remarks>Restore the listed replicas. On a stopped node, run <c>systemctl start qublk</c>.</remarks>
    public const string ChangeStuck = "change-stuck";

    /// <summary>The volume is growing, and the new size is not in effect yet.</summary>
    /// <remarks>Wait. If the finding lists missing replicas, restore them.</remarks>
    public const string SizeChange = "size-change-under-way";

    /// <summary>A new configuration is recorded but not yet in force. It blocks other changes.</summary>
    /// <remarks>Wait. If the volume is detached, attach it.</remarks>
    public const string ConfigurationPending = "configuration-not-in-force";

    // One replica.

    /// <summary>A replica's node is unreachable.</summary>
    /// <remarks>
    /// Run <c>systemctl start qublk</c> on that node. If the node is permanently lost, run
    /// <c>qublk volume replace-replica VOLUME REPLICA</c>, but only if the finding suggests it. If the host
    /// has lost its disk, run <c>qublk node join - --address HOST --replaces NODE</c> on it.
    /// </remarks>
    public const string ReplicaNodeSilent = "replica-node-silent";

    /// <summary>
    /// A replica's file is missing: the disk is not mounted, or the file was deleted, replaced or emptied.
    /// </summary>
    /// <remarks>
    /// Mount the disk. If the file is lost, run <c>qublk volume replace-replica VOLUME REPLICA</c>, but only
    /// if the finding says that it can be replaced. If the disk has a new path, or its node was replaced,
    /// run <c>qublk disk add PATH</c>.
    /// </remarks>
    public const string ReplicaFileMissing = "replica-file-missing";

    /// <summary>A replica's disk returns I/O errors.</summary>
    /// <remarks>
    /// Check the disk. If it is faulty, run <c>qublk volume replace-replica VOLUME REPLICA</c>, but only if
    /// the finding says that it can be replaced. If no other node or disk can take the replica, first add a
    /// disk to its node.
    /// </remarks>
    public const string ReplicaDiskFailed = "replica-disk-failed";

    /// <summary>A replica's disk is full.</summary>
    /// <remarks>Free some space on that disk. The replica then recovers automatically.</remarks>
    public const string ReplicaNoSpace = "replica-no-space";

    /// <summary>A replica's own metadata is corrupt, so the replica is not used.</summary>
    /// <remarks>
    /// Inspect it on its node with <c>qublk replica check IMAGE</c>, then run
    /// <c>qublk volume replace-replica VOLUME REPLICA</c>, but only if the finding says that it can be
    /// replaced.
    /// </remarks>
    public const string ReplicaStoreDamaged = "replica-store-damaged";

    /// <summary>A replica's files belong to another replica, or were formatted again.</summary>
    /// <remarks>
    /// Check that the right disk is mounted. If it is, run
    /// <c>qublk volume replace-replica VOLUME REPLICA</c>, but only if the finding says that it can be
    /// replaced.
    /// </remarks>
    public const string ReplicaWrong = "replica-wrong";

    /// <summary>A replica is closed although its node answers. Opening it is retried periodically.</summary>
    /// <remarks>If this lasts, check <c>qublk node show NODE</c>.</remarks>
    public const string ReplicaClosed = "replica-closed";

    /// <summary>A replica's state is unknown although its node answers.</summary>
    /// <remarks>If this lasts, check <c>qublk node show NODE</c>.</remarks>
    public const string ReplicaUnknown = "replica-unknown";

    /// <summary>A replica is receiving the data that it missed.</summary>
    /// <remarks>Wait. <c>qublk volume show VOLUME</c> shows the progress.</remarks>
    public const string ReplicaResyncing = "replica-resyncing";

    /// <summary>The volume is detached, and a replica may lack writes that the others have.</summary>
    /// <remarks>Wait. The cluster resyncs it while enough replicas answer, and so does an attach.</remarks>
    public const string ReplicaStale = "replica-stale";

    /// <summary>A replica answers but receives no writes: it was too slow, or is about to resync.</summary>
    /// <remarks>If this lasts, check the speed of its disk and network.</remarks>
    public const string ReplicaBehind = "replica-behind";

    /// <summary>The link to a replica's node carries less than the host writes.</summary>
    /// <remarks>Make that link faster, move the replica to another node, or limit the volume.</remarks>
    public const string ReplicaLinkSlow = "replica-link-slow";

    /// <summary>A replica may have lost unflushed writes in a power cut or a disk failure.</summary>
    /// <remarks>No action is needed. It resyncs by itself, also in a detached volume.</remarks>
    public const string ReplicaMemoryLost = "replica-memory-lost";

    /// <summary>
    /// The volume goes on without a replica. That replica counts again when it has been in sync for 10 s.
    /// </summary>
    /// <remarks>Start its node, end its maintenance, or attach the volume, as the finding says.</remarks>
    public const string ReplicaExcluded = "replica-excluded";

    /// <summary>A new replica does not count toward the quorum yet.</summary>
    /// <remarks>Wait. <c>qublk volume show VOLUME</c> shows the progress.</remarks>
    public const string ReplicaLearning = "replica-learning";

    /// <summary>A replica's disk has corrupted data.</summary>
    /// <remarks>
    /// The cluster repairs it if another replica has the data. If corruption recurs, replace the disk.
    /// </remarks>
    public const string ReplicaDamaged = "replica-damaged";

    // What scrubs found.

    /// <summary>Replicas still differ after the last scrub. Reads may return wrong data.</summary>
    /// <remarks>
    /// Restore any unavailable replicas and run <c>qublk volume scrub VOLUME</c>. If all are in sync, write
    /// the correct data again through the volume, then scrub again.
    /// </remarks>
    public const string ScrubNoMajority = "scrub-not-repaired";

    /// <summary>The last scrub repaired corrupt blocks.</summary>
    /// <remarks>If it happens again, check the disks.</remarks>
    public const string ScrubRepaired = "scrub-repaired";

    /// <summary>The last scrub was interrupted or skipped some regions.</summary>
    /// <remarks>Run <c>qublk volume scrub VOLUME</c> when the replicas are in sync.</remarks>
    public const string ScrubIncomplete = "scrub-incomplete";

    /// <summary>Corruption was found on a volume that lacks checksums, as one of release 0.5 does.</summary>
    /// <remarks>Finish the upgrade, and mend what a scrub cannot repair.</remarks>
    public const string ChecksumsOff = "checksums-off";

    // Backups.

    /// <summary>The last good backup is older than its schedule allows: 36 hours for a daily one.</summary>
    /// <remarks>Start the node that runs the schedule, or set the schedule again on another node.</remarks>
    public const string BackupOverdue = "backup-overdue";

    /// <summary>The node that runs the backup schedule is silent, or was removed or replaced.</summary>
    /// <remarks>
    /// Start that node, or set the schedule again on another. If the node has left the cluster, or stays
    /// silent for the time of the setting <c>rebuild</c>, another node takes the schedule over, provided that
    /// it finds the last backup and the key files at the same paths.
    /// </remarks>
    public const string BackupNodeAway = "backup-node-away";

    /// <summary>The last scheduled backup failed, or could not delete the old ones.</summary>
    /// <remarks>Fix the cause that the finding names. <c>backup schedule run</c> retries at once.</remarks>
    public const string BackupFailed = "backup-failed";

    /// <summary>A stored backup cannot be restored whole. Newer ones may be good.</summary>
    /// <remarks><c>qublk backup verify REPO</c> shows which. It ends when they are mended or gone.</remarks>
    public const string BackupDamaged = "backup-damaged";

    /// <summary>The last trial restore failed. The backups may be useless.</summary>
    /// <remarks><c>qublk backup verify REPO</c> says which backups are intact.</remarks>
    public const string TrialRestoreFailed = "trial-restore-failed";

    /// <summary>Backups in S3, or those of a volume on encrypted disks, have no key.</summary>
    /// <remarks>Create another repository with <c>--key-file</c>, and back up to that.</remarks>
    public const string BackupNotEncrypted = "backup-not-encrypted";

    /// <summary>A new volume does not yet have all the data of its source, and cannot be used.</summary>
    /// <remarks>
    /// Wait. If the command that creates it was interrupted, repeat it or delete the volume.
    /// </remarks>
    public const string Filling = "filling";

    // Where replicas are.

    /// <summary>A replica is on a cordoned node. It stays in use.</summary>
    /// <remarks>No action is needed. <c>qublk node uncordon NODE</c> ends the cordon.</remarks>
    public const string NodeCordoned = "replica-node-cordoned";

    /// <summary>A replica is on a node in maintenance. It is not rebuilt while the node is away.</summary>
    /// <remarks>When the work is done, run <c>qublk node maintain NODE --end</c>.</remarks>
    public const string NodeMaintained = "replica-node-maintained";

    /// <summary>A replica's node has been in maintenance for more than a day.</summary>
    /// <remarks>If that was forgotten, run <c>qublk node maintain NODE --end</c>.</remarks>
    public const string MaintenanceForgotten = "maintenance-forgotten";

    /// <summary>A replica is on a draining node and will be moved.</summary>
    /// <remarks>Wait. If the drain was interrupted, run <c>qublk node drain NODE</c> again.</remarks>
    public const string NodeDraining = "replica-node-draining";

    /// <summary>Several replicas are in one failure domain and can fail together.</summary>
    /// <remarks>
    /// When all are in sync, move one to another domain with
    /// <c>qublk volume replace-replica VOLUME REPLICA --node NODE</c>.
    /// </remarks>
    public const string SharedDomain = "shared-failure-domain";

    // Nodes and the cluster.

    /// <summary>
    /// The metadata has no reachable leader. I/O continues, but volumes cannot be attached, moved or changed.
    /// </summary>
    /// <remarks>Run <c>systemctl start qublk</c> on stopped voters. Check <c>qublk status</c>.</remarks>
    public const string NoLeader = "metadata-no-leader";

    /// <summary>A voter's log is damaged, unwritable or behind. It serves I/O, but does not vote.</summary>
    /// <remarks><c>qublk node show NODE</c> gives the cause and the remedy. Keep the log's files.</remarks>
    public const string VoterFailed = "metadata-voter-failed";

    /// <summary>A running node misses changes of the metadata, so it gets no new work.</summary>
    /// <remarks>Check its link to the voters, and its load.</remarks>
    public const string NodeLagging = "node-lagging";

    /// <summary>Just enough metadata voters answer. Losing one more blocks all changes.</summary>
    /// <remarks>Start the unreachable voters. Check <c>qublk status</c>.</remarks>
    public const string LeaderAtRisk = "metadata-one-loss-from-stopping";
}
