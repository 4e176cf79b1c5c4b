# Alert rules for kv. docs/operations/alarms.md has a section for each alert.
groups:
  - name: kv-availability
    rules:
      - alert: KVNodeDown
        expr: up{job="kv"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "A cluster of three keeps working with two nodes, but a second failure stops writes."
      # Uses the leader id that all replicas report, because Prometheus may be unable to reach the leader itself.
      - alert: KVNoLeader
        expr: max by (group) (raft_leader_id{job="kv"}) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "group {{ $labels.group }} has no leader"
          description: "This group serves only stale reads until it elects a leader."
      # A node may be healthy even if Prometheus cannot reach it, so count the best-connected node and its peers. The
      # last clause covers the case that no node answers.
      - alert: KVQuorumAtRisk
        expr: >-
          max(sum by (instance) (kv_peer_connected{job="kv"})) + 1
          <= floor((max(count by (instance) (kv_peer_connected{job="kv"})) + 1) / 2) + 1
          and max(sum by (instance) (kv_peer_connected{job="kv"})) < max(count by (instance) (kv_peer_connected{job="kv"}))
          or
          sum(up{job="kv"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "only {{ $value }} nodes are up: quorum is lost, or one more failure will lose it"
          description: "Bring a node back before you change anything else."
      # KVQuorumAtRisk counts nodes, but a group with three replicas is at risk even if most nodes are up. The delay
      # leaves time for placement.repair_after and for the repair itself.
      - alert: KVRepairOverdue
        expr: max(max_over_time(kv_placement_under_replicated_groups{job="kv"}[2m])) > 0
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} groups still lack a replica after an hour"
          description: "Another failure may stop these groups. kvctl placement status shows the repair, or why it waits."
      - alert: KVNothingWatched
        expr: absent(up{job="kv"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no kv targets"
          description: "All nodes are gone, or service discovery is misconfigured. No other kv alert can fire."
      - alert: KVNodeUnhealthy
        expr: raft_node_health{job="kv"} == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot serve requests"
          description: "The node knows no leader, or one of its groups has stopped. See GET /readyz."
      - alert: KVLeaderFlapping
        expr: max by (group) (increase(raft_leader_changes_total{job="kv"}[10m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} changed its leader {{ $value | humanize }} times in ten minutes"
          description: "The disk, network or CPU may be too slow for raft.election_timeout."
      - alert: KVPeerDisconnected
        expr: kv_peer_connected{job="kv"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to node {{ $labels.peer }}"
          description: "If that node is up, check the network, the certificates and the logs of both nodes."
      - alert: KVReplicaBehind
        expr: max by (group, peer) (raft_replication_lag{job="kv"}) > 100000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.peer }} lacks {{ $value | humanize }} entries of group {{ $labels.group }}"
          description: "The node is slow or was offline. If it lags by more than log.retain.bytes, it gets a snapshot."
      - alert: KVNodeRestarted
        expr: changes(process_start_time_seconds{job="kv"}[10m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} restarted {{ $value }} times in ten minutes"
          description: "Check the node's log to see why it exited."

  - name: kv-alarms
    rules:
      - alert: KVAlarm
        expr: kv_alarm{job="kv", alarm!~"backup_behind|standby_behind|standby_inconsistent|group_stopped|disk_failing|tablet_failing|log_disk_full|commit_stalled|superseded|founded_again|cluster_diverged|no_majority|slots_locked"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} raised {{ $labels.alarm }}"
          description: "See kvctl status or GET /readyz for details."
      - alert: KVAlarmCritical
        expr: kv_alarm{job="kv", alarm=~"group_stopped|disk_failing|tablet_failing|log_disk_full|commit_stalled|superseded|founded_again|cluster_diverged|no_majority|slots_locked"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} raised {{ $labels.alarm }}"
          description: "See kvctl status or GET /readyz for details."
      # Every node judges the backups, and one that is cut off from the others knows too little.
      - alert: KVBackupBehind
        expr: avg(kv_alarm{job="kv", alarm="backup_behind"}) >= 0.5
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the scheduled backups have fallen behind"
          description: "Recent writes may not be restorable. kvctl snapshot status gives the cause."
      # Every node judges the standby too.
      - alert: KVStandbyAtRisk
        expr: avg by (alarm) (kv_alarm{job="kv", alarm=~"standby_behind|standby_inconsistent"}) >= 0.5
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the nodes raised {{ $labels.alarm }}"
          description: "Losing the main site now would lose many writes, or parts of transactions. kvctl status gives the cause."
      - alert: KVDiskFillsUp
        expr: >-
          predict_linear(kv_disk_free_bytes{job="kv"}[1h], 6 * 3600) < 0
          and kv_disk_free_bytes{job="kv"} < 0.3 * kv_disk_size_bytes{job="kv"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} ({{ $labels.place }}) will be full within six hours"
          description: "Add space. A node with a full disk accepts no writes until space is freed."

  - name: kv-requests
    rules:
      - alert: KVLatencyHigh
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (rate(kv_operations_latency_seconds_bucket{job="kv"}[5m]))) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "p99 latency at {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "The Raft dashboard shows which stage of a write is slow."
      - alert: KVErrors
        expr: >-
          sum by (instance) (rate(kv_operations_total{job="kv", outcome=~"failed|unknown"}[5m]))
          / sum by (instance) (rate(kv_operations_total{job="kv"}[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the operations at {{ $labels.instance }} fail"
          description: "kv_rejected_total counts the failures by reason."
      - alert: KVOverloaded
        expr: sum by (instance) (rate(kv_rejected_total{job="kv", reason="overloaded"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects {{ $value | humanize }} requests per second because of overload"
          description: "The load exceeds the cluster's capacity. Rejected requests are safe to retry."
      - alert: KVSlowSync
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(kv_log_sync_seconds_bucket{job="kv"}[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "syncs of the log at {{ $labels.instance }} take {{ $value | humanizeDuration }} (p99)"
          description: "The disk is slow or shared; every write waits for it."

  - name: kv-storage
    rules:
      - alert: KVWritesStalled
        expr: sum by (instance) (rate(kv_write_stall_seconds_total{job="kv"}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "writes at {{ $labels.instance }} wait for storage {{ $value | humanizePercentage }} of the time"
          description: "Flushes or compactions cannot keep up with the write load."
      - alert: KVCompactionBehind
        expr: kv_compaction_backlog_bytes{job="kv"} > 8 * 1024 * 1024 * 1024
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize1024 }}B of compaction backlog at {{ $labels.instance }}"
          description: "Reads slow down and disk usage grows. Use a faster disk or raise storage.threads.background."
      - alert: KVStorageFailures
        expr: increase(kv_storage_failures_total{job="kv"}[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "flushes or compactions fail at {{ $labels.instance }}"
          description: "The node keeps retrying. Its log names the file and the error."
      - alert: KVSnapshotsFail
        expr: increase(kv_snapshots_failed_total{job="kv"}[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "snapshots from {{ $labels.instance }} keep failing"
          description: "The follower cannot catch up until a snapshot arrives. Check its disk and the network."
      - alert: KVDamagedMessages
        expr: sum by (instance) (increase(raft_messages_refused_total{job="kv", reason="damaged"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} received entries that fail their checksum"
          description: "Check the memory and network hardware. The damaged entries were not stored."
      - alert: KVMetricsDropped
        expr: kv_metrics_dropped_total{job="kv"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} exceeded its limit on metric series"
          description: "Some series are not exported. This is a bug; please report it."
