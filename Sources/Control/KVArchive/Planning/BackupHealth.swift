package import KVAdminModel
import KVBackup

/// One node's assessment of the scheduled backups.
///
/// It uses only the node's own clock and the last report that the node received, so the alarm works without a director.
package struct BackupHealth: Sendable {
    private static let backupsShown = 20

    package private(set) var status = BackupScheduleStatus()
    /// When the newest intact backup began, in milliseconds since 1970; 0 if none is known.
    package private(set) var lastBackupMs: UInt64 = 0

    /// The health without a schedule.
    init() {}

    /// `startMs` is when this process started.
    init(_ record: ScheduleRecord, _ report: DirectorReport?, director: String?, nowMs: UInt64, startMs: UInt64) {
        let report = report ?? DirectorReport(owner: record.claim.owner)
        let timeline = report.timeline
        let (span, newest) = (timeline.spans.last, timeline.backups.last { $0.span != nil })
        lastBackupMs = newest?.stamp.timeMs ?? 0
        (status.schedule, status.director) = (record.schedule, director)
        (status.spans, status.gaps) = (timeline.reportedSpans, timeline.reportedGaps)
        (status.restorableFrom, status.restorableUntil) = (status.spans.last?.from, status.spans.last?.until)
        status.backups = timeline.reportedBackups.suffix(Self.backupsShown)
        status.backupRequested = record.request != nil && record.request != newest?.cause.request
        (status.running, status.lastError) = (report.running, report.lastError)
        (status.storedBytes, status.problems) = (report.storedBytes, report.problems)

        func age(_ timeMs: UInt64) -> UInt64 { (nowMs - min(nowMs, max(timeMs, record.sinceMs))) / 1_000 }
        // After a restart of all nodes, the restorable span is unknown until an audit has listed the destination. Until
        // then, count the lag from this process's start.
        status.lagSeconds = age(span?.upperBound ?? (report.isAudited ? 0 : startMs))
        let limit = record.schedule.alarmAfterSeconds
        if let conflict = report.conflict {
            status.alarm = conflict
        } else if status.lagSeconds > limit {
            let fact =
                status.restorableUntil.map { "nothing after \($0) can be restored" } ?? "no complete backup is known"
            status.alarm = "\(fact): \(Self.cause(report, hasDirector: director != nil))"
        } else if let endMs = span?.upperBound, endMs > nowMs &+ limit &* 1_000 {
            // The backups are dated in the future. No scheduled backup starts until then, and a restore to the present
            // time would end too early.
            status.alarm =
                "the backups carry times up to \(backupTimeText(endMs)), which is ahead of this node's clock: correct"
                + " the clock. If the backups' times are wrong, schedule another folder or prefix"
        } else if let failure = report.failure(of: .audit) ?? report.failure(of: .backup), newest != nil,
            age(lastBackupMs) > record.schedule.intervalSeconds &+ limit
        {
            status.alarm = "the log is saved, but no backup since \(backupTimeText(lastBackupMs)): \(failure)"
        }
        status.state = status.alarm != nil ? "behind" : span == nil ? "starting" : "ok"
    }

    private static func cause(_ report: DirectorReport, hasDirector: Bool) -> String {
        guard hasDirector else {
            return "the leader of group 0 directs the backups, and this node cannot reach it; see 'kvctl status'"
        }
        if let failure = report.lastError, !failure.resolved { return failure.message }
        // A running backup explains the lag only if the log does not continue an earlier, restorable backup.
        if let running = report.running, !report.timeline.backups.contains(where: { $0.isOpen && $0.span != nil }) {
            return "a backup is being written (\(running.doneBytes >> 20) of \(running.totalBytes >> 20) MiB):"
                + " wait, or raise --rate in 'kvctl snapshot schedule'"
        }
        return "the destination is too slow, or does not answer; see 'kvctl snapshot status'"
    }
}
