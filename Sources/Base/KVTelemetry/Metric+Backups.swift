// The metrics of scheduled backups. Every node reports the gauges for the whole cluster.

extension Metric {
    package static let backupScheduled = Metric(
        "kv_backup_scheduled",
        .gauge,
        help: "1 if the cluster backs itself up."
    )
    package static let backupLagSeconds = Metric(
        "kv_backup_lag_seconds",
        .gauge,
        .seconds,
        help: "Age of the latest restorable time, or of the schedule if that is younger; 0 without a schedule."
    )
    package static let backupLastTime = Metric(
        "kv_backup_last_timestamp_seconds",
        .gauge,
        .seconds,
        help: "Start of the newest intact scheduled backup, in seconds since 1970; 0 if there is none."
    )
    package static let backupGaps = Metric(
        "kv_backup_gaps",
        .gauge,
        help: "Periods since the oldest scheduled backup that cannot be restored."
    )
    package static let backupStoredBytes = Metric(
        "kv_backup_stored_bytes",
        .gauge,
        help: "Bytes at the destination of scheduled backups."
    )
    package static let backupUploadedBytesTotal = Metric(
        "kv_backup_uploaded_bytes_total",
        .counter,
        help: "Bytes of tables and log that this node wrote to the destination of scheduled backups."
    )
}
