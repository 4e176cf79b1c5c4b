import KVBackup

/// Tells an operator how to undo a FLUSHALL or FLUSHDB.
package struct FlushAdvice {
    private let options: String

    /// Reads the fields of an audit line; nil unless the line is that of a flush.
    package init?(audited fields: [String: String]) {
        guard let timeMs = fields["flush_ms"].flatMap({ UInt64($0) }) else { return nil }
        // The subject of FLUSHDB is "database N".
        let database = fields["subject"]?.split(separator: " ").last.flatMap { Int($0) }
        options = "--before-flush \(backupTimeText(timeMs))" + (database.map { " --database \($0)" } ?? "")
    }

    package func text(hasSchedule: Bool) -> String {
        hasSchedule
            ? "To undo it, run 'kvctl undo \(options)'."
            : "No backups are scheduled. With a backup of your own, run 'kvctl snapshot log BACKUP', and then"
                + " 'kvctl undo BACKUP \(options)'."
    }
}
