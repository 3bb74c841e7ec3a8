# promtool test rules qublk.rules.test.yml
rule_files:
  - qublk.rules.yml
evaluation_interval: 15s

tests:
  - name: a healthy cluster, a resync and a drill raise nothing
    interval: 1m
    input_series:
      - {series: 'up{job="qublk", instance="a"}', values: 1x90}
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="a", node="a"}', values: 1x90}
      - {series: 'qublk_metadata_has_leader{job="qublk", instance="a", node="a"}', values: 1x90}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="a"}', values: 1x90}
      - {series: 'qublk_disk_size_bytes{job="qublk", instance="a", node="a"}', values: 1000x90}
      - {series: 'qublk_disk_free_bytes{job="qublk", instance="a", node="a"}', values: 100x90}
      - series: 'qublk_certificate_expiry_timestamp_seconds{job="qublk", instance="a", node="a"}'
        values: 1296000x90
      - series: 'qublk_volume_finding{job="qublk", instance="a", volume="db", code="healthy", severity="ok"}'
        values: 1x90
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="web", code="replica-resyncing",
          severity="warning"}
        values: 1x50 stale
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="qublk-drill", code="quorum-lost-suspended",
          severity="critical"}
        values: 1x90
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[90m])', eval_time: 90m, exp_samples: []}

  - name: an alert outlasts a change of leader, and a time in which no node reports
    interval: 15s
    input_series:
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="a", node="a"}', values: 1x8 stale}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="a"}', values: 1x8 stale}
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="db", code="quorum-lost-suspended",
          severity="critical"}
        values: 1x8 stale
      - {series: 'qublk_metadata_has_leader{job="qublk", instance="b", node="b"}', values: 1x20}
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="b", node="b"}', values: 0x10 1x9}
      - {series: 'qublk_node_reachable{job="qublk", instance="b", node="b"}', values: _x11 1x9}
      - series: >-
          qublk_volume_finding{job="qublk", instance="b", volume="db", code="quorum-lost-suspended",
          severity="critical"}
        values: _x11 1x9
    promql_expr_test:
      - {expr: 'instance:qublk_view:top', eval_time: 2m30s, exp_samples: []}
      - expr: count_over_time(ALERTS{alertstate="firing"}[3m50s])
        eval_time: 5m
        exp_samples:
          - value: 16
            labels: >-
              {alertname="QublkQuorumLost", alertstate="firing", job="qublk", volume="db",
              code="quorum-lost-suspended", severity="critical"}
    alert_rule_test:
      - {alertname: QublkQuorumLost, eval_time: 45s, exp_alerts: []}
      - alertname: QublkQuorumLost
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: qublk, volume: db, code: quorum-lost-suspended, severity: critical}
            exp_annotations:
              summary: Volume db has too few replicas to be written (quorum-lost-suspended).
              description: Start the nodes that 'qublk volume explain db' lists as unreachable.
              command: systemctl start qublk

  - name: a node that is cut off is not believed
    interval: 1m
    input_series:
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="a", node="a"}', values: 1x5}
      - {series: 'qublk_metadata_has_leader{job="qublk", instance="a", node="a"}', values: 1x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="a"}', values: 1x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="c"}', values: 0x5}
      - {series: 'qublk_metadata_has_leader{job="qublk", instance="c", node="c"}', values: 0x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="c", node="a"}', values: 0x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="c", node="c"}', values: 1x5}
      - series: >-
          qublk_volume_finding{job="qublk", instance="c", volume="db", code="takeover-impossible",
          severity="critical"}
        values: 1x5
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS)
        eval_time: 5m
        exp_samples: [{labels: '{alertname="QublkNodeUnreachable", node="c"}', value: 1}]

  - name: without a leader, the node that reaches most is believed
    interval: 1m
    input_series:
      - {series: 'qublk_metadata_has_leader{job="qublk", instance="a", node="a"}', values: 0x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="a"}', values: 1x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="d"}', values: 0x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="e"}', values: 0x5}
      - {series: 'qublk_metadata_has_leader{job="qublk", instance="d", node="d"}', values: 0x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="d", node="a"}', values: 0x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="d", node="d"}', values: 1x5}
      - {series: 'qublk_node_reachable{job="qublk", instance="d", node="e"}', values: 1x5}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="QublkNoMetadataLeader"}', value: 1}
          - {labels: '{alertname="QublkNodeUnreachable", node="a"}', value: 1}

  - name: a cluster whose leader is not scraped is not monitored, whatever another cluster does
    interval: 1m
    input_series:
      - {series: 'up{job="qublk-east", instance="a"}', values: 1x5}
      - {series: 'qublk_metadata_is_leader{job="qublk-east", instance="a", node="a"}', values: 1x5}
      - {series: 'qublk_node_reachable{job="qublk-east", instance="a", node="a"}', values: 1x5}
      - {series: 'up{job="qublk-west", instance="b"}', values: 1x5}
      - {series: 'qublk_metadata_has_leader{job="qublk-west", instance="b", node="b"}', values: 1x5}
      - {series: 'up{job="other", instance="c"}', values: 0x5}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="QublkNotMonitored", job="qublk-west"}', value: 1}]

  - name: a disk below a tenth, and a certificate within 14 days
    interval: 1m
    input_series:
      - {series: 'qublk_disk_size_bytes{job="qublk", instance="a", node="a"}', values: 1000x70}
      - {series: 'qublk_disk_free_bytes{job="qublk", instance="a", node="a"}', values: 99x70}
      - series: 'qublk_certificate_expiry_timestamp_seconds{job="qublk", instance="a", node="a"}'
        values: 1209600x70
    alert_rule_test:
      - alertname: QublkDiskNearlyFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: qublk, node: a, code: node-disk-nearly-full, severity: warning}
            exp_annotations:
              summary: The disk of node a has 9.9% free.
              description: Free some space on that disk. The command shows its usage and any orphan files.
              command: qublk node show a
    promql_expr_test:
      - expr: count by (node) (ALERTS{alertname="QublkCertificateExpires", alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{node="a"}', value: 1}]

  # Time begins at 0 here, so 35 days ago is -3024000.
  - name: the latest scrub and drill of any node count, and a new volume needs no scrub yet
    interval: 4m
    input_series:
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="a", node="a"}', values: 1x20}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="a"}', values: 1x20}
      - series: 'qublk_scrub_last_success_timestamp_seconds{job="qublk", instance="a", volume="old"}'
        values: -3024001x20
      - series: 'qublk_scrub_last_success_timestamp_seconds{job="qublk", instance="a", volume="db"}'
        values: -3024001x20
      - series: 'qublk_scrub_last_success_timestamp_seconds{job="qublk", instance="b", volume="db"}'
        values: -2900000x20
      - series: 'qublk_scrub_last_success_timestamp_seconds{job="qublk", instance="a", volume="new"}'
        values: 0x20
      - series: 'qublk_drill_last_success_timestamp_seconds{job="qublk", instance="a", scenario="kill"}'
        values: -9000000x20
      - series: 'qublk_drill_last_success_timestamp_seconds{job="qublk", instance="b", scenario="fence"}'
        values: -3023500x20
    promql_expr_test:
      - {expr: 'ALERTS{alertname="QublkDrillOverdue"}', eval_time: 8m, exp_samples: []}
      - expr: count by (alertname, alertstate, volume) (ALERTS)
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="QublkDrillOverdue", alertstate="firing"}', value: 1}
          - {labels: '{alertname="QublkScrubOverdue", alertstate="pending", volume="old"}', value: 1}

  - name: an overdue backup has one alert, and a failure that a retry mends has none
    interval: 1m
    input_series:
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="a", node="a"}', values: 1x130}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="a"}', values: 1x130}
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="old", code="backup-overdue",
          severity="warning"}
        values: 1x130
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="db", code="backup-failed",
          severity="warning"}
        values: 1x66 stale
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="web", code="trial-restore-failed",
          severity="warning"}
        values: 1x130
    promql_expr_test:
      - expr: count by (alertname, volume) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{alertname="QublkBackupOverdue", volume="old"}', value: 1}]
      - expr: count by (alertname, volume) (ALERTS{alertstate="firing"})
        eval_time: 125m
        exp_samples:
          - {labels: '{alertname="QublkBackupOverdue", volume="old"}', value: 1}
          - {labels: '{alertname="QublkBackupFailed", volume="web"}', value: 1}

  - name: missing snapshots raise one alert, and the wait for the first one none
    interval: 1m
    input_series:
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="a", node="a"}', values: 1x70}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="a"}', values: 1x70}
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="db", code="snapshots-too-few",
          severity="warning"}
        values: 1x70
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="new", code="snapshot-overdue",
          severity="warning"}
        values: _x40 1x30
    promql_expr_test:
      - expr: count by (alertname, volume) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{alertname="QublkSnapshotsMissing", volume="db"}', value: 1}]

  - name: a standby that stays behind raises one alert, and a short delay none
    interval: 1m
    input_series:
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="a", node="a"}', values: 1x70}
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="db", code="standby-behind",
          severity="warning"}
        values: 1x70
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="web", code="standby-behind",
          severity="warning"}
        values: _x62 1x2 stale
    promql_expr_test:
      - expr: count by (alertname, volume) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{alertname="QublkStandbyBehind", volume="db"}', value: 1}]

  - name: a silent witness and a lone replica leave no spare, and a short exclusion raises nothing
    interval: 1m
    input_series:
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="a", node="a"}', values: 1x70}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="a"}', values: 1x70}
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="db", code="cannot-degrade",
          severity="warning"}
        values: 1x70
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="web", code="one-complete-replica",
          severity="warning"}
        values: 1x70
      - series: >-
          qublk_volume_finding{job="qublk", instance="a", volume="web", code="replica-excluded",
          severity="warning"}
        values: 1x70
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="QublkNoSpareReplica", code="cannot-degrade"}', value: 1}
          - {labels: '{alertname="QublkNoSpareReplica", code="one-complete-replica"}', value: 1}
          - {labels: '{alertname="QublkVolumeDegraded", code="replica-excluded"}', value: 1}

  - name: an alert names the claim of its volume, also after that has changed
    interval: 1m
    input_series:
      - series: >-
          qublk_volume_finding{job="qublk", namespace="qublk", volume="pvc-1", code="backup-overdue",
          severity="warning"}
        values: 1x9
      - series: >-
          qublk_volume_label{job="qublk", namespace="qublk", volume="pvc-1", key="qublk.csi/namespace",
          value="shop"}
        values: 1x9
      - series: 'qublk_volume_label{job="qublk", volume="pvc-1", key="qublk.csi/claim", value="old"}'
        values: 1x2 stale
      - series: 'qublk_volume_label{job="qublk", volume="pvc-1", key="qublk.csi/claim", value="db"}'
        values: _x3 1x6
    promql_expr_test:
      - expr: count by (alertname, namespace, persistentvolumeclaim) (ALERTS)
        eval_time: 8m
        exp_samples:
          - labels: '{alertname="QublkBackupOverdue", namespace="shop", persistentvolumeclaim="db"}'
            value: 1

  - name: only a storage node that an autoscaler has chosen raises an alert
    interval: 1m
    input_series:
      - {series: 'qublk_metadata_is_leader{job="qublk", instance="a", node="a"}', values: 1x9}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="a"}', values: 1x9}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="b"}', values: 1x9}
      - {series: 'qublk_node_reachable{job="qublk", instance="a", node="n-3rd"}', values: 1x9}
      - {series: 'kube_node_spec_taint{node="a", key="node.kubernetes.io/unschedulable"}', values: 1x9}
      - {series: 'kube_node_spec_taint{node="b", key="karpenter.sh/disrupted"}', values: 1x9}
      - {series: 'kube_node_spec_taint{node="3rd", key="ToBeDeletedByClusterAutoscaler"}', values: 1x9}
      - {series: 'kube_node_spec_taint{node="web", key="karpenter.sh/disrupted"}', values: 1x9}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="QublkNodeBeingDeleted", node="b"}', value: 1}
          - {labels: '{alertname="QublkNodeBeingDeleted", node="n-3rd"}', value: 1}
