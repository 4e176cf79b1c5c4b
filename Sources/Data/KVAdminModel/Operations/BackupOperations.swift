/// The operations on snapshots and scheduled backups; see docs/operations/backup.md.
package struct BackupOperations: Sendable {
    /// Captures some groups or all shards, and lists the files.
    ///
    /// With `rounds`, `splits` and `etcd`, the caller says that it can save these features. The request is not
    /// forwarded, because the caller must download the snapshot from the node that took it.
    package let beginSnapshot = AdminOperation<Void, HeldSnapshot>(
        .post,
        "snapshots",
        query: ["fence", "stale", "groups", "rounds", "splits", "etcd", "strings"],
        right: .backup,
        isForwarded: false
    ) { _ in nil }
    /// Reads a piece of a snapshot's file.
    package let readSnapshot = AdminOperation<Void, ChecksummedBytes>(
        .get,
        "snapshots/{id}",
        query: ["path", "offset", "count"],
        right: .backup
    )
    package let endSnapshot = AdminOperation<Void, Bool>(
        .delete,
        "snapshots/{id}",
        right: .backup,
        wrappedIn: "ended"
    ) { _ in nil }
    /// Reads applied entries: u64 last · u64 applied · entries.
    package let readLog = AdminOperation<Void, ChecksummedBytes>(
        .get,
        "log",
        query: ["group", "from", "count", "splits"],
        right: .backup
    )
    /// Reads the users, the stored settings and the eviction rules.
    package let readState = AdminOperation<Void, ChecksummedBytes>(
        .get,
        "cluster-state",
        query: ["stale"],
        right: .backup
    )

    package let status = AdminOperation<Void, BackupScheduleStatus>(.get, "backups", right: .backup)
    /// Starts a backup ahead of the schedule.
    package let request = AdminOperation<Void, BackupScheduleStatus>(
        .post,
        "backups",
        query: ["full"],
        right: .backup,
        status: 202
    ) { _ in "asked for a backup" }
    package let schedule = AdminOperation<BackupSchedule, BackupScheduleStatus>(
        .put,
        "backups/schedule",
        query: ["unencrypted"]
    ) { _ in "set the backup schedule" }
    package let unschedule = AdminOperation<Void, BackupScheduleStatus>(.delete, "backups/schedule") { _ in
        "turned scheduled backups off"
    }
}
