# Alerts for Ublk; see docs/operate/alerts.md. Each cluster is one job, whose name begins with "qublk".
# One group, so that the alerts read what was recorded in the same round.
groups:
  - name: qublk
    rules:
      # The one node whose view of the cluster counts: the leader; without any, the node that reaches most.
      # A node that is cut off also reports, and would call every volume lost.
      - record: instance:qublk_view:top
        expr: |
          topk by (job) (1,
            sum by (job, instance) (qublk_node_reachable)
            and on (job, instance) (
              qublk_metadata_is_leader == 1
              or (qublk_metadata_has_leader == 0 unless on (job) qublk_metadata_has_leader == 1)))

      # That view without its instance. Until a new leader is scraped, the last minute stands in for it, so
      # a change of leader neither ends an alert nor delays one. Drills harm their own volume on purpose.
      - record: job:qublk_volume_finding:seen
        expr: |
          max by (job, volume, code, severity) (
            qublk_volume_finding{volume!="qublk-drill"} and on (job, instance) instance:qublk_view:top
            or last_over_time(qublk_volume_finding{volume!="qublk-drill"}[1m])
              unless on (job) instance:qublk_view:top)

      # A volume's claim in Kubernetes. topk leaves one while the claim changes, as two would break a join.
      - record: job:qublk_volume_claim:info
        expr: |
          topk by (job, volume) (1, max by (job, volume, namespace) (label_replace(
            last_over_time(qublk_volume_label{key="qublk.csi/namespace"}[2m]),
            "namespace", "$1", "value", "(.+)")))
          * on (job, volume) group_left (persistentvolumeclaim)
          topk by (job, volume) (1, label_replace(
            last_over_time(qublk_volume_label{key="qublk.csi/claim"}[2m]),
            "persistentvolumeclaim", "$1", "value", "(.+)"))

      - record: job:qublk_volume_finding:max
        expr: |
          job:qublk_volume_finding:seen
            * on (job, volume) group_left (namespace, persistentvolumeclaim) job:qublk_volume_claim:info
          or on (job, volume) job:qublk_volume_finding:seen

      - record: job:qublk_volume_spare_replicas:min
        expr: |
          min by (job, volume) (
            qublk_volume_spare_replicas{volume!="qublk-drill"} and on (job, instance) instance:qublk_view:top
            or last_over_time(qublk_volume_spare_replicas{volume!="qublk-drill"}[1m])
              unless on (job) instance:qublk_view:top)

      - record: job:qublk_node_reachable:min
        expr: |
          min by (job, node) (
            qublk_node_reachable and on (job, instance) instance:qublk_view:top
            or last_over_time(qublk_node_reachable[1m]) unless on (job) instance:qublk_view:top)

      - alert: QublkQuorumLost
        expr: |
          job:qublk_volume_finding:max{code=~"quorum-lost-.*|claiming-without-quorum|claiming-memory-lost"}
          or job:qublk_volume_finding:max{code=~"takeover-impossible|detached-too-few-replicas"}
        for: 1m
        annotations:
          summary: Volume {{ $labels.volume }} has too few replicas to be written ({{ $labels.code }}).
          description: Start the nodes that 'qublk volume explain {{ $labels.volume }}' lists as unreachable.
          command: systemctl start qublk

      - alert: QublkHostLost
        expr: job:qublk_volume_finding:max{code="takeover-possible"}
        for: 1m
        annotations:
          summary: The host of volume {{ $labels.volume }} does not answer ({{ $labels.code }}).
          description: >-
            Start its daemon, or run the command on the node that is to have the volume. The replicas that answer
            have every acknowledged write.
          command: qublk volume attach {{ $labels.volume }} --takeover

      # Longer than the cluster needs to try a failed service on another node.
      - alert: QublkServiceDown
        expr: |
          job:qublk_volume_finding:max{code=~"service-failed|service-not-running|hook-failed",
            severity!="note"}
        for: 2m
        annotations:
          summary: The service or hook of volume {{ $labels.volume }} does not run ({{ $labels.code }}).
          description: The command names the unit or the hook, and the node with its journal.
          command: qublk volume explain {{ $labels.volume }}

      # Every critical finding that has no alert of its own.
      - alert: QublkVolumeStopped
        expr: |
          job:qublk_volume_finding:max{severity="critical",
            code!~"quorum-lost-.*|claiming-without-quorum|claiming-memory-lost",
            code!~"takeover-.*|detached-too-few-replicas|scrub-not-repaired|service-failed|hook-failed"}
        for: 1m
        annotations:
          summary: I/O of volume {{ $labels.volume }} waits or fails ({{ $labels.code }}).
          description: The remedy depends on the other replicas. The command prints it.
          command: qublk volume explain {{ $labels.volume }}

      - alert: QublkDataDamaged
        expr: |
          job:qublk_volume_finding:max{code=~"scrub-not-repaired|replica-damaged|snapshots-damaged",
            severity!="note"}
        for: 1m
        annotations:
          summary: A disk has corrupted data of volume {{ $labels.volume }} ({{ $labels.code }}).
          description: >-
            A scrub repairs what most replicas agree on. Without a majority, first restore the missing
            replicas, or write the data again.
          command: qublk volume scrub {{ $labels.volume }}

      - alert: QublkReplicaBroken
        expr: |
          job:qublk_volume_finding:max{severity="warning",
            code=~"replica-(file-missing|disk-failed|store-damaged|wrong)"}
        for: 5m
        annotations:
          summary: A replica of volume {{ $labels.volume }} cannot be used ({{ $labels.code }}).
          description: >-
            Check that its disk is mounted and works. 'qublk volume explain {{ $labels.volume }}' names the
            replica; replace it only if that says it can be replaced.
          command: qublk volume replace-replica {{ $labels.volume }} REPLICA

      - alert: QublkNoSpareReplica
        expr: |
          job:qublk_volume_finding:max{
            code=~"quorum-just-met|one-complete-replica|served-while-copying|cannot-degrade"}
        for: 10m
        annotations:
          summary: Volume {{ $labels.volume }} cannot spare another replica ({{ $labels.code }}).
          description: Stop no node now. The command prints the remedy for each replica or voter that is away.
          command: qublk volume explain {{ $labels.volume }}

      - alert: QublkStandbyBehind
        expr: job:qublk_volume_finding:max{code="standby-behind"}
        for: 5m
        annotations:
          summary: Standby {{ $labels.volume }} has older data than its interval allows, or none.
          description: The command prints the age, and why the last round has failed.
          command: qublk volume explain {{ $labels.volume }}

      # Longer than the first snapshot of a new schedule usually takes.
      - alert: QublkSnapshotsMissing
        expr: job:qublk_volume_finding:max{code=~"snapshot-overdue|snapshots-too-few"}
        for: 1h
        annotations:
          summary: Volume {{ $labels.volume }} lacks scheduled snapshots ({{ $labels.code }}).
          description: The command says whether they fail, or do not fit.
          command: qublk volume explain {{ $labels.volume }}

      - alert: QublkBackupOverdue
        expr: job:qublk_volume_finding:max{code="backup-overdue"}
        for: 10m
        annotations:
          summary: Volume {{ $labels.volume }} has had no good backup for longer than its schedule allows.
          description: The command says whether its backups fail, or the node that makes them is away.
          command: qublk volume explain {{ $labels.volume }}

      # Longer than the first retries of a backup take.
      - alert: QublkBackupFailed
        expr: job:qublk_volume_finding:max{code=~"backup-failed|trial-restore-failed"}
        for: 2h
        annotations:
          summary: A backup or trial restore of volume {{ $labels.volume }} has failed ({{ $labels.code }}).
          description: The command prints the cause, and the line that makes the schedule try again.
          command: qublk backup schedule show {{ $labels.volume }}

      # Every warning that has no alert of its own, and lasts longer than a resync usually does.
      - alert: QublkVolumeDegraded
        expr: |
          job:qublk_volume_finding:max{severity="warning",
            code!~"replica-(file-missing|disk-failed|store-damaged|wrong|damaged|node-silent)",
            code!~"quorum-just-met|one-complete-replica|served-while-copying|cannot-degrade",
            code!~"metadata-no-leader|node-disk-(nearly-full|unwritable)|node-certificate-expire[sd]",
            code!~"snapshot-overdue|snapshots-too-few|snapshots-damaged",
            code!~"backup-overdue|backup-failed|trial-restore-failed|standby-behind|service-not-running"}
        for: 1h
        annotations:
          summary: Volume {{ $labels.volume }} is less safe than it should be ({{ $labels.code }}).
          description: The command prints the remedy.
          command: qublk volume explain {{ $labels.volume }}

      - alert: QublkNodeUnreachable
        expr: job:qublk_node_reachable:min == 0
        for: 2m
        labels:
          severity: warning
          code: replica-node-silent
        annotations:
          summary: Node {{ $labels.node }} does not answer.
          description: Run the command on node {{ $labels.node }}. If its daemon runs, check the network.
          command: systemctl start qublk

      # The taints come from kube-state-metrics. A Node whose name begins with a digit is a member as n-NAME.
      - alert: QublkNodeBeingDeleted
        expr: |
          job:qublk_node_reachable:min and on (node) label_replace(
            kube_node_spec_taint{key=~"karpenter.sh/disrupted|ToBeDeletedByClusterAutoscaler"},
            "node", "n-$1", "node", "([0-9].*)")
        for: 2m
        labels:
          severity: critical
          code: node-being-deleted
        annotations:
          summary: An autoscaler is deleting storage node {{ $labels.node }}.
          description: Make sure that other nodes can take its replicas and its vote, or add a node now.
          command: qublk node show {{ $labels.node }}

      - alert: QublkNoMetadataLeader
        expr: max by (job) (qublk_metadata_has_leader) == 0
        for: 1m
        labels:
          severity: critical
          code: metadata-no-leader
        annotations:
          summary: The metadata has no leader. I/O continues, but no volume can fail over or be changed.
          description: Run the command on the voters that 'qublk node list' shows as unreachable.
          command: systemctl start qublk

      - alert: QublkDiskNearlyFull
        expr: >-
          min by (job, node) (
            qublk_disk_free_bytes / qublk_disk_size_bytes
            or qublk_node_disk_free_bytes / qublk_node_disk_size_bytes
          ) < 0.1
        for: 5m
        labels:
          severity: warning
          code: node-disk-nearly-full
        annotations:
          summary: The disk of node {{ $labels.node }} has {{ $value | humanizePercentage }} free.
          description: Free some space on that disk. The command shows its usage and any orphan files.
          command: qublk node show {{ $labels.node }}

      - alert: QublkDiskFailed
        expr: max by (job, node, disk) (qublk_node_disk_state{state=~"read-only|failing|missing"}) == 1
        for: 1m
        labels:
          severity: warning
          code: node-disk-unwritable
        annotations:
          summary: Disk {{ $labels.disk }} of node {{ $labels.node }} is read-only, failing or not mounted.
          description: Repair or replace it. The cluster rebuilds its replicas if other disks can take them.
          command: qublk disk list

      - alert: QublkCertificateExpires
        expr: min by (job, node) (qublk_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 1h
        labels:
          severity: warning
          code: node-certificate-expires
        annotations:
          summary: The certificate of node {{ $labels.node }} expires within 14 days, or has expired.
          description: Its automatic renewal has not happened. If it has expired, restart that node's daemon.
          command: qublk node rotate {{ $labels.node }}

      # No finding stands for the last four, so their codes are their own.
      - alert: QublkAccessExpires
        expr: min by (job, access) (qublk_expiring_access_timestamp_seconds)
        for: 5m
        labels:
          severity: warning
          code: access-expires
        annotations:
          summary: Access {{ $labels.access }} expires soon, or has expired.
          description: Give its client or standby a new access. The command says when, and how.
          command: qublk status

      # A first scrub that is late has the finding scheduled-scrub-overdue.
      - alert: QublkScrubOverdue
        expr: |
          time() - (
            max by (job, volume) (qublk_scrub_last_success_timestamp_seconds != 0)
              * on (job, volume) group_left (namespace, persistentvolumeclaim) job:qublk_volume_claim:info
            or on (job, volume)
              max by (job, volume) (qublk_scrub_last_success_timestamp_seconds{volume!="qublk-drill"} != 0)
          ) > 35 * 86400
        for: 1d
        labels:
          severity: warning
          code: scrub-overdue
        annotations:
          summary: Volume {{ $labels.volume }} has had no clean scrub for 35 days.
          description: Its scrubs are switched off, are less than monthly, or have failed.
          command: qublk volume scrub {{ $labels.volume }}

      - alert: QublkDrillOverdue
        expr: time() - max by (job) (qublk_drill_last_success_timestamp_seconds) > 35 * 86400
        for: 1h
        labels:
          severity: warning
          code: drill-overdue
        annotations:
          summary: No drill has passed for 35 days.
          description: See 'qublk drill status' for drills that failed, and check qublk-drill-volume.timer.
          command: qublk drill run fence

      - alert: QublkNotMonitored
        expr: count by (job) (up{job=~"qublk.*"}) unless on (job) instance:qublk_view:top
        for: 2m
        labels:
          severity: critical
          code: not-monitored
        annotations:
          summary: No node reports on the cluster, so the alerts on its volumes cannot fire.
          description: >-
            All nodes are down, or Prometheus does not scrape the metadata leader. The command names the
            leader; check its setting 'web', and Prometheus's targets and login.
          command: qublk status
