// How a node uses its memory and its processors.

extension Metric {
    package static let memoryPlannedBytes = Metric(
        "kv_memory_planned_bytes",
        .gauge,
        .bytes,
        help: "The memory that the node keeps to: memory.limit, or its default."
    )
    package static let tableIndexBytes = Metric(
        "kv_table_index_bytes",
        .gauge,
        .bytes,
        help: "Memory used by the indexes and filters of open tables."
    )
    package static let valueFiles = Metric("kv_value_files", .gauge, help: "Value files of all tablets.")
    package static let valueFileBytes = Metric(
        "kv_value_file_bytes",
        .gauge,
        .bytes,
        help: "Bytes of all value files. `kv_table_bytes` includes them."
    )
    package static let valueFileGarbageBytes = Metric(
        "kv_value_file_garbage_bytes",
        .gauge,
        .bytes,
        help: "Estimated bytes in value files that no table refers to."
    )
    package static let writeSlowdownSecondsTotal = Metric(
        "kv_write_slowdown_seconds_total",
        .counter,
        .seconds,
        labels: [.group],
        help: "Time that the leader paused its writes, so that compactions could catch up."
    )
    package static let tablesOpen = Metric("kv_tables_open", .gauge, help: "Tables that are open.")
    package static let tableOpensTotal = Metric(
        "kv_table_opens_total",
        .counter,
        help: "Times that a table was opened, which reads its index and filter."
    )
    package static let clientBufferBytes = Metric(
        "kv_client_buffer_bytes",
        .gauge,
        .bytes,
        help: "Memory used by unfinished requests and unread replies."
    )
    package static let memoryWaiters = Metric(
        "kv_memory_waiting_requests",
        .gauge,
        help: "Requests with large results that wait for memory, or for their client to read."
    )
    package static let loopBusySecondsTotal = Metric(
        "kv_loop_busy_seconds_total",
        .counter,
        .seconds,
        labels: [.loop],
        help: "Time that a loop worked for groups in parallel rounds; loop 0 is the home loop."
    )
    package static let loopJobsTotal = Metric(
        "kv_loop_jobs_total",
        .counter,
        labels: [.loop],
        help: "Entries and batches of reads that a loop handled in parallel rounds."
    )
    package static let longestTurnSeconds = Metric(
        "kv_longest_turn_seconds",
        .gauge,
        labels: [.reason],
        help: "Processor time of the home loop's longest turn in the last one to two minutes, by its main work."
    )
    package static let longTurnsTotal = Metric(
        "kv_long_turns_total",
        .counter,
        labels: [.reason],
        help: "Turns of the home loop that took over 50 ms of processor time, by their main work."
    )
    package static let groupLoop = Metric(
        "kv_group_loop",
        .gauge,
        labels: [.group],
        help: "The loop that works for a group."
    )
}
