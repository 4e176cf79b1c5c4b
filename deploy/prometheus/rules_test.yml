# Checks that each alert fires when it should, and that a healthy cluster raises none:
#   promtool test rules deploy/prometheus/rules_test.yml
rule_files: [rules.yml]
evaluation_interval: 15s

tests:
  - name: all is well
    interval: 15s
    input_series:
      - {series: 'up{job="kv", instance="a"}', values: "1x80"}
      - {series: 'up{job="kv", instance="b"}', values: "1x80"}
      - {series: 'up{job="kv", instance="c"}', values: "1x80"}
      - {series: 'raft_leader_id{job="kv", instance="a", group="1"}', values: "1x80"}
      - {series: 'raft_leader_id{job="kv", instance="b", group="1"}', values: "1x80"}
      - {series: 'raft_node_health{job="kv", instance="a"}', values: "1x80"}
      - {series: 'kv_alarm{job="kv", instance="a", alarm="disk_low"}', values: "0x80"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="2"}', values: "1x80"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="3"}', values: "1x80"}
      - {series: 'kv_rejected_total{job="kv", instance="a", reason="overloaded"}', values: "0x80"}
      - {series: 'process_start_time_seconds{job="kv", instance="a"}', values: "5x80"}
      - {series: 'raft_messages_refused_total{job="kv", instance="a", reason="damaged"}', values: "0x80"}
    alert_rule_test:
      - {eval_time: 15m, alertname: KVNodeDown}
      - {eval_time: 15m, alertname: KVNoLeader}
      - {eval_time: 15m, alertname: KVQuorumAtRisk}
      - {eval_time: 15m, alertname: KVNothingWatched}
      - {eval_time: 15m, alertname: KVNodeUnhealthy}
      - {eval_time: 15m, alertname: KVAlarm}
      - {eval_time: 15m, alertname: KVPeerDisconnected}
      - {eval_time: 15m, alertname: KVOverloaded}
      - {eval_time: 15m, alertname: KVNodeRestarted}
      - {eval_time: 15m, alertname: KVDamagedMessages}

  - name: Prometheus cannot reach two healthy nodes, including the leader
    interval: 15s
    input_series:
      - {series: 'up{job="kv", instance="a"}', values: "1x4 0x36"}
      - {series: 'up{job="kv", instance="b"}', values: "1x40"}
      - {series: 'up{job="kv", instance="c"}', values: "1x4 0x36"}
      - {series: 'raft_is_leader{job="kv", instance="a", group="1"}', values: "1x4 stale"}
      - {series: 'raft_is_leader{job="kv", instance="b", group="1"}', values: "0x40"}
      - {series: 'raft_leader_id{job="kv", instance="a", group="1"}', values: "1x4 stale"}
      - {series: 'raft_leader_id{job="kv", instance="b", group="1"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="b", peer="1"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="b", peer="3"}', values: "1x40"}
    alert_rule_test:
      - {eval_time: 5m, alertname: KVNoLeader}
      - {eval_time: 5m, alertname: KVQuorumAtRisk}
      - eval_time: 5m
        alertname: KVNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a}
            exp_annotations:
              summary: "a does not answer"
              description: "A cluster of three keeps working with two nodes, but a second failure stops writes."
          - exp_labels: {severity: warning, job: kv, instance: c}
            exp_annotations:
              summary: "c does not answer"
              description: "A cluster of three keeps working with two nodes, but a second failure stops writes."

  - name: a node is lost
    interval: 15s
    input_series:
      - {series: 'up{job="kv", instance="a"}', values: "1x40"}
      - {series: 'up{job="kv", instance="b"}', values: "1x40"}
      - {series: 'up{job="kv", instance="c"}', values: "1x4 0x36"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="2"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="3"}', values: "1x4 0x36"}
      - {series: 'raft_node_health{job="kv", instance="a"}', values: "0x40"}
      - {series: 'raft_leader_id{job="kv", instance="a", group="1"}', values: "0x40"}
    alert_rule_test:
      - eval_time: 5m
        alertname: KVNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: c}
            exp_annotations:
              summary: "c does not answer"
              description: "A cluster of three keeps working with two nodes, but a second failure stops writes."
      - eval_time: 5m
        alertname: KVQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "only 2 nodes are up: quorum is lost, or one more failure will lose it"
              description: "Bring a node back before you change anything else."
      - eval_time: 5m
        alertname: KVPeerDisconnected
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a, peer: "3"}
            exp_annotations:
              summary: "a has no connection to node 3"
              description: "If that node is up, check the network, the certificates and the logs of both nodes."
      - eval_time: 5m
        alertname: KVNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, group: "1"}
            exp_annotations:
              summary: "group 1 has no leader"
              description: "This group serves only stale reads until it elects a leader."
      - eval_time: 5m
        alertname: KVNodeUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a}
            exp_annotations:
              summary: "a cannot serve requests"
              description: "The node knows no leader, or one of its groups has stopped. See GET /readyz."

  - name: alarms
    interval: 15s
    input_series:
      - {series: 'kv_alarm{job="kv", instance="a", alarm="disk_low"}', values: "1x20"}
      - {series: 'kv_alarm{job="kv", instance="a", alarm="log_disk_full"}', values: "1x20"}
      - {series: 'kv_alarm{job="kv", instance="b", alarm="disk_low"}', values: "1 1 0x18"}
    alert_rule_test:
      - eval_time: 3m
        alertname: KVAlarm
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a, alarm: disk_low}
            exp_annotations:
              summary: "a raised disk_low"
              description: "See kvctl status or GET /readyz for details."
      - eval_time: 3m
        alertname: KVAlarmCritical
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, instance: a, alarm: log_disk_full}
            exp_annotations:
              summary: "a raised log_disk_full"
              description: "See kvctl status or GET /readyz for details."

  - name: all nodes are down
    interval: 15s
    input_series:
      - {series: 'up{job="kv", instance="a"}', values: "0x40"}
      - {series: 'up{job="kv", instance="b"}', values: "0x40"}
      - {series: 'up{job="kv", instance="c"}', values: "0x40"}
    alert_rule_test:
      - eval_time: 5m
        alertname: KVQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "only 0 nodes are up: quorum is lost, or one more failure will lose it"
              description: "Bring a node back before you change anything else."

  - name: a pod is gone and Prometheus no longer scrapes it
    interval: 15s
    input_series:
      - {series: 'up{job="kv", instance="a"}', values: "1x40"}
      - {series: 'up{job="kv", instance="b"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="2"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="3"}', values: "0x40"}
    alert_rule_test:
      - eval_time: 5m
        alertname: KVQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "only 2 nodes are up: quorum is lost, or one more failure will lose it"
              description: "Bring a node back before you change anything else."

  - name: there are no targets
    interval: 15s
    input_series:
      - {series: 'up{job="other", instance="a"}', values: "1x40"}
    alert_rule_test:
      - eval_time: 6m
        alertname: KVNothingWatched
        exp_alerts:
          - exp_labels: {severity: critical, job: kv}
            exp_annotations:
              summary: "Prometheus has no kv targets"
              description: "All nodes are gone, or service discovery is misconfigured. No other kv alert can fire."

  - name: one of four is down, which leaves just a majority
    interval: 15s
    input_series:
      - {series: 'up{job="kv", instance="a"}', values: "1x40"}
      - {series: 'up{job="kv", instance="b"}', values: "1x40"}
      - {series: 'up{job="kv", instance="c"}', values: "1x40"}
      - {series: 'up{job="kv", instance="d"}', values: "0x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="2"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="3"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="4"}', values: "0x40"}
    alert_rule_test:
      - eval_time: 5m
        alertname: KVQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "only 3 nodes are up: quorum is lost, or one more failure will lose it"
              description: "Bring a node back before you change anything else."

  - name: one of five is down, so one more may fail
    interval: 15s
    input_series:
      - {series: 'up{job="kv", instance="a"}', values: "1x40"}
      - {series: 'up{job="kv", instance="b"}', values: "1x40"}
      - {series: 'up{job="kv", instance="c"}', values: "1x40"}
      - {series: 'up{job="kv", instance="d"}', values: "1x40"}
      - {series: 'up{job="kv", instance="e"}', values: "0x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="2"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="3"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="4"}', values: "1x40"}
      - {series: 'kv_peer_connected{job="kv", instance="a", peer="5"}', values: "0x40"}
    alert_rule_test:
      - {eval_time: 5m, alertname: KVQuorumAtRisk}

  - name: leaders change, nodes restart, replicas lag
    interval: 1m
    input_series:
      - {series: 'raft_leader_changes_total{job="kv", instance="a", group="1"}', values: "0+2x30"}
      - {series: 'process_start_time_seconds{job="kv", instance="a"}', values: "0+60x30"}
      - {series: 'raft_replication_lag{job="kv", instance="a", group="1", peer="2"}', values: "200000x30"}
      - {series: 'raft_messages_refused_total{job="kv", instance="a", group="1", reason="damaged"}', values: "0 1x29"}
      - {series: 'kv_snapshots_failed_total{job="kv", instance="a"}', values: "0+1x30"}
      - {series: 'kv_storage_failures_total{job="kv", instance="a"}', values: "0+1x30"}
      - {series: 'kv_metrics_dropped_total{job="kv", instance="a"}', values: "3x30"}
    alert_rule_test:
      - eval_time: 20m
        alertname: KVLeaderFlapping
        exp_alerts:
          - exp_labels: {severity: warning, group: "1"}
            exp_annotations:
              summary: "group 1 changed its leader 20 times in ten minutes"
              description: "The disk, network or CPU may be too slow for raft.election_timeout."
      - eval_time: 20m
        alertname: KVNodeRestarted
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a}
            exp_annotations:
              summary: "a restarted 10 times in ten minutes"
              description: "Check the node's log to see why it exited."
      - eval_time: 20m
        alertname: KVReplicaBehind
        exp_alerts:
          - exp_labels: {severity: warning, group: "1", peer: "2"}
            exp_annotations:
              summary: "node 2 lacks 200k entries of group 1"
              description: "The node is slow or was offline. If it lags by more than log.retain.bytes, it gets a snapshot."
      - eval_time: 20m
        alertname: KVDamagedMessages
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a received entries that fail their checksum"
              description: "Check the memory and network hardware. The damaged entries were not stored."
      - eval_time: 25m
        alertname: KVSnapshotsFail
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a}
            exp_annotations:
              summary: "snapshots from a keep failing"
              description: "The follower cannot catch up until a snapshot arrives. Check its disk and the network."
      - eval_time: 20m
        alertname: KVStorageFailures
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a}
            exp_annotations:
              summary: "flushes or compactions fail at a"
              description: "The node keeps retrying. Its log names the file and the error."
      - eval_time: 20m
        alertname: KVMetricsDropped
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a}
            exp_annotations:
              summary: "a exceeded its limit on metric series"
              description: "Some series are not exported. This is a bug; please report it."

  - name: slow and overloaded
    interval: 15s
    input_series:
      - {series: 'kv_operations_latency_seconds_bucket{job="kv", instance="a", le="0.25"}', values: "0x80"}
      - {series: 'kv_operations_latency_seconds_bucket{job="kv", instance="a", le="0.5"}', values: "0+100x80"}
      - {series: 'kv_operations_latency_seconds_bucket{job="kv", instance="a", le="+Inf"}', values: "0+100x80"}
      - {series: 'kv_log_sync_seconds_bucket{job="kv", instance="a", le="0.1"}', values: "0x80"}
      - {series: 'kv_log_sync_seconds_bucket{job="kv", instance="a", le="0.25"}', values: "0+10x80"}
      - {series: 'kv_log_sync_seconds_bucket{job="kv", instance="a", le="+Inf"}', values: "0+10x80"}
      - {series: 'kv_operations_total{job="kv", instance="a", outcome="ok"}', values: "0+90x80"}
      - {series: 'kv_operations_total{job="kv", instance="a", outcome="failed"}', values: "0+10x80"}
      - {series: 'kv_rejected_total{job="kv", instance="a", reason="overloaded"}', values: "0+60x80"}
      - {series: 'kv_write_stall_seconds_total{job="kv", instance="a", group="1"}', values: "0+7.5x80"}
      - {series: 'kv_compaction_backlog_bytes{job="kv", instance="a"}', values: "10737418240x80"}
    alert_rule_test:
      - eval_time: 15m
        alertname: KVLatencyHigh
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "p99 latency at a is 497.5ms"
              description: "The Raft dashboard shows which stage of a write is slow."
      - eval_time: 15m
        alertname: KVSlowSync
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "syncs of the log at a take 248.5ms (p99)"
              description: "The disk is slow or shared; every write waits for it."
      - eval_time: 15m
        alertname: KVErrors
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "10% of the operations at a fail"
              description: "kv_rejected_total counts the failures by reason."
      - eval_time: 15m
        alertname: KVOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a rejects 4 requests per second because of overload"
              description: "The load exceeds the cluster's capacity. Rejected requests are safe to retry."
      - eval_time: 15m
        alertname: KVWritesStalled
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "writes at a wait for storage 50% of the time"
              description: "Flushes or compactions cannot keep up with the write load."
      - eval_time: 18m
        alertname: KVCompactionBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a}
            exp_annotations:
              summary: "10GiB of compaction backlog at a"
              description: "Reads slow down and disk usage grows. Use a faster disk or raise storage.threads.background."

  - name: a disk that fills up
    interval: 1m
    input_series:
      - {series: 'kv_disk_free_bytes{job="kv", instance="a", place="data"}', values: "20000000000-50000000x120"}
      - {series: 'kv_disk_size_bytes{job="kv", instance="a", place="data"}', values: "100000000000x120"}
    alert_rule_test:
      - eval_time: 90m
        alertname: KVDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a, place: data}
            exp_annotations:
              summary: "the disk of a (data) will be full within six hours"
              description: "Add space. A node with a full disk accepts no writes until space is freed."

  - name: a repair is overdue, although the driver changed its node meanwhile
    interval: 1m
    input_series:
      - {series: 'kv_placement_under_replicated_groups{job="kv", instance="a"}', values: "2x30 0x40"}
      - {series: 'kv_placement_under_replicated_groups{job="kv", instance="b"}', values: "0x31 2x39"}
    alert_rule_test:
      - {eval_time: 50m, alertname: KVRepairOverdue}
      - eval_time: 65m
        alertname: KVRepairOverdue
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "2 groups still lack a replica after an hour"
              description: "Another failure may stop these groups. kvctl placement status shows the repair, or why it waits."

  - name: all nodes of one group are down, so that no replica reports the missing leader
    interval: 15s
    input_series:
      - {series: 'kv_alarm{job="kv", instance="a", alarm="no_majority"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 3m, alertname: KVAlarm}
      - eval_time: 15s
        alertname: KVAlarmCritical
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, instance: a, alarm: no_majority}
            exp_annotations:
              summary: "a raised no_majority"
              description: "See kvctl status or GET /readyz for details."

  - name: slots stay locked, so requests fail in a healthy group
    interval: 15s
    input_series:
      - {series: 'kv_alarm{job="kv", instance="a", alarm="slots_locked"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 3m, alertname: KVAlarm}
      - eval_time: 15s
        alertname: KVAlarmCritical
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, instance: a, alarm: slots_locked}
            exp_annotations:
              summary: "a raised slots_locked"
              description: "See kvctl status or GET /readyz for details."

  - name: the standby falls behind, which one node alone does not prove
    interval: 1m
    input_series:
      - {series: 'kv_alarm{job="kv", instance="a", alarm="standby_behind"}', values: "1x20"}
      - {series: 'kv_alarm{job="kv", instance="b", alarm="standby_behind"}', values: "0x9 1x10"}
      - {series: 'kv_alarm{job="kv", instance="c", alarm="standby_behind"}', values: "0x9 1x10"}
    alert_rule_test:
      - {eval_time: 9m, alertname: KVStandbyAtRisk}
      - {eval_time: 13m, alertname: KVAlarm}
      - eval_time: 13m
        alertname: KVStandbyAtRisk
        exp_alerts:
          - exp_labels: {severity: critical, alarm: standby_behind}
            exp_annotations:
              summary: "the nodes raised standby_behind"
              description: "Losing the main site now would lose many writes, or parts of transactions. kvctl status gives the cause."

  - name: the backups fall behind, which one node alone does not prove
    interval: 1m
    input_series:
      - {series: 'kv_alarm{job="kv", instance="a", alarm="backup_behind"}', values: "1x20"}
      - {series: 'kv_alarm{job="kv", instance="b", alarm="backup_behind"}', values: "0x9 1x10"}
      - {series: 'kv_alarm{job="kv", instance="c", alarm="backup_behind"}', values: "0x9 1x10"}
    alert_rule_test:
      - {eval_time: 9m, alertname: KVBackupBehind}
      - {eval_time: 16m, alertname: KVAlarm}
      - eval_time: 16m
        alertname: KVBackupBehind
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "the scheduled backups have fallen behind"
              description: "Recent writes may not be restorable. kvctl snapshot status gives the cause."
