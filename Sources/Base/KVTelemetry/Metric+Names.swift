// The basic metrics. docs/operations/monitoring.md lists their names in other systems.

extension Metric {
    // MARK: Protocol servers

    package static let operationsTotal = Metric(
        "kv_operations_total",
        .counter,
        labels: [.transport, .operation, .outcome],
        help: "Key-value operations that were answered."
    )
    package static let operationsLatency = Metric(
        "kv_operations_latency_seconds",
        .histogram(bounds: latencyBounds),
        .seconds,
        labels: [.transport, .operation],
        help: "Time from reading an operation to writing its reply."
    )
    package static let requestsTotal = Metric(
        "requests_total",
        .counter,
        labels: [.transport, .method, .endpoint, .code],
        help: "Requests that were answered."
    )
    package static let requestsSeconds = Metric(
        "requests_seconds",
        .histogram(bounds: latencyBounds),
        .seconds,
        labels: [.transport, .method, .endpoint, .code],
        help: "Time from receiving a request's headers to sending the response."
    )
    package static let httpRequestDuration = Metric(
        "http_request_duration_seconds",
        .histogram(bounds: latencyBounds),
        .seconds,
        labels: [.method, .endpoint, .code],
        help: "Time from receiving an HTTP request's headers to sending the response."
    )
    package static let connections = Metric(
        "kv_connections",
        .gauge,
        labels: [.transport],
        help: "Client connections that are open."
    )
    package static let connectionsTotal = Metric(
        "kv_connections_total",
        .counter,
        labels: [.transport],
        help: "Client connections that were accepted."
    )
    package static let rejectedTotal = Metric(
        "kv_rejected_total",
        .counter,
        labels: [.transport, .reason],
        help: "Rejected connections and requests."
    )
    package static let sequencesTotal = Metric(
        "kv_sequences_total",
        .counter,
        labels: [.transport, .outcome],
        help: "Sequences, which carry the waiting commands of a Redis pipeline as one request, by outcome: complete, "
            + "stopped or failed. The rest of a stopped sequence is sent again, so stopping is not an error."
    )
    package static let sequencedCommandsTotal = Metric(
        "kv_sequenced_commands_total",
        .counter,
        labels: [.transport],
        help: "Commands, scripts and transactions that ran in sequences."
    )
    package static let receivedBytesTotal = Metric(
        "kv_received_bytes_total",
        .counter,
        .bytes,
        labels: [.transport],
        help: "Bytes read from clients."
    )
    package static let sentBytesTotal = Metric(
        "kv_sent_bytes_total",
        .counter,
        .bytes,
        labels: [.transport],
        help: "Bytes written to clients."
    )

    // MARK: Consensus

    package static let raftState = Metric(
        "raft_state",
        .gauge,
        labels: [.group],
        help: "Role of this replica: 0 follower, 1 candidate, 2 leader."
    )
    package static let raftTerm = Metric("raft_term", .gauge, labels: [.group], help: "Term of this replica.")
    package static let raftIsLeader = Metric(
        "raft_is_leader",
        .gauge,
        labels: [.group],
        help: "Whether this replica leads its group."
    )
    package static let raftLeaderID = Metric(
        "raft_leader_id",
        .gauge,
        labels: [.group],
        help: "Id of the node that leads the group; 0 if unknown."
    )
    package static let raftCommittedIndex = Metric(
        "raft_committed_index",
        .gauge,
        labels: [.group],
        help: "Highest log index known to be committed."
    )
    package static let raftAppliedIndex = Metric(
        "raft_applied_index",
        .gauge,
        labels: [.group],
        help: "Highest log index applied."
    )
    package static let raftLogSize = Metric(
        "raft_log_size",
        .gauge,
        labels: [.group],
        help: "Entries in the group's log."
    )
    package static let raftLogBytes = Metric(
        "raft_log_bytes",
        .gauge,
        .bytes,
        labels: [.group],
        help: "Bytes of the group's log."
    )
    package static let raftReplicationLag = Metric(
        "raft_replication_lag",
        .gauge,
        labels: [.group, .peer],
        help: "Number of log entries by which the follower trails the leader."
    )
    package static let raftNodeHealth = Metric(
        "raft_node_health",
        .gauge,
        help: "1 if the node is serving and knows a leader for every group, otherwise 0."
    )
    package static let raftRequestLatency = Metric(
        "raft_request_latency_seconds",
        .histogram(bounds: latencyBounds),
        .seconds,
        labels: [.operation],
        help: "Time from a request's arrival at its group to its outcome."
    )
    package static let raftElectionsTotal = Metric(
        "raft_elections_total",
        .counter,
        labels: [.group],
        help: "Elections that this replica began."
    )
    package static let raftCommitStage = Metric(
        "raft_commit_stage_seconds",
        .histogram(bounds: latencyBounds),
        .seconds,
        labels: [.stage],
        help: "Time a batch spends in each stage: queue, propose, sync, replicate, apply."
    )
    package static let raftBatchEntries = Metric(
        "raft_batch_entries",
        .histogram(bounds: countBounds),
        help: "Entries per append to the log."
    )

    // MARK: Storage

    package static let levelFileCount = Metric(
        "kv_level_file_count",
        .gauge,
        labels: [.level],
        help: "Tables on a level, over all tablets of the node."
    )
    package static let levelSizeBytes = Metric(
        "kv_level_size_bytes",
        .gauge,
        .bytes,
        labels: [.level],
        help: "Bytes of a level's tables, over all tablets of the node."
    )
    package static let flushesTotal = Metric(
        "kv_flushes_total",
        .counter,
        help: "Memtables written to tables."
    )
    package static let compactionsTotal = Metric(
        "kv_compactions_total",
        .counter,
        help: "Compactions that finished."
    )
    package static let logCutsTotal = Metric("kv_log_cuts_total", .counter, help: "Log segments removed.")
    package static let tables = Metric("kv_tables", .gauge, help: "Tables of all tablets.")
    package static let tableBytes = Metric("kv_table_bytes", .gauge, .bytes, help: "Bytes of all tables.")
    package static let snapshotsInstalledTotal = Metric(
        "kv_snapshots_installed_total",
        .counter,
        help: "Snapshots installed from a peer."
    )

    // MARK: Process

    package static let processCPU = Metric(
        "process_cpu_seconds_total",
        .counter,
        .seconds,
        help: "Processor time used by the process."
    )
    package static let processResidentBytes = Metric(
        "process_resident_memory_bytes",
        .gauge,
        .bytes,
        help: "Resident memory of the process."
    )
    package static let processOpenDescriptors = Metric(
        "process_open_fds",
        .gauge,
        help: "Open file descriptors of the process."
    )
    package static let processStartTime = Metric(
        "process_start_time_seconds",
        .gauge,
        .seconds,
        help: "When the process started, in seconds since 1970."
    )
    package static let buildInfo = Metric(
        "kv_build_info",
        .gauge,
        labels: [.version],
        help: "The program's version as a label; always 1."
    )
    package static let ioUringLoops = Metric(
        "kv_io_uring_loops",
        .gauge,
        help: "Event loops that send and receive through io_uring. 0 if it is turned off, missing or forbidden."
    )
}
