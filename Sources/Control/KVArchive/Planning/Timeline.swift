import KVAdminModel
import KVBackup
import KVBase

/// The backups at a destination, and the times that each of them can restore.
///
/// Times are in milliseconds since 1970.
struct Timeline: Codable, Equatable, Sendable {
    struct Backup: Codable, Equatable, Sendable {
        let name: ArchiveName
        var cause = BackupRecord.Cause(reason: "unknown")
        /// Nil if the backup's record is damaged.
        var base: Stamp?
        var fromMs: UInt64 = 0
        /// The time of the latest whole round that continues the backup.
        var untilMs: UInt64 = 0
        /// Whether the newest round continues the backup.
        var isOpen = false
        /// True if the backup's log is intact up to the start of a new chain, and otherwise nil.
        var endsAtNewChain: Bool?
        var bytes: UInt64 = 0
        var uploadedBytes: UInt64 = 0
        /// The missing or damaged object that makes the backup useless.
        var problem: String?

        var stamp: Stamp { name.stamp }
        var span: ClosedRange<UInt64>? { problem == nil && fromMs <= untilMs ? fromMs...untilMs : nil }
    }

    static let scheduledReason = "scheduled"
    private static let lostLog = "a part of the log is missing or damaged at the destination"
    private static let newChain = "a group was recovered, or the nodes no longer had a part of the log"

    /// Oldest first.
    var backups: [Backup] = []
    /// The newest round.
    var head: Stamp?
    /// Why the director last started a new chain, until a backup continues that chain.
    var gap: String?

    /// Adds a round that was written after the others.
    mutating func add(_ stamp: Stamp, _ link: ArchiveName.Link) {
        for index in backups.indices where backups[index].isOpen && link.previous == nil {
            backups[index].endsAtNewChain = true
        }
        if link.previous == nil || link.previous != head { close() }
        for index in backups.indices where backups[index].isOpen && link.isWhole {
            backups[index].untilMs = max(backups[index].untilMs, stamp.timeMs)
        }
        head = stamp
    }

    /// Records that no later round continues any of the backups.
    mutating func close() { for index in backups.indices { backups[index].isOpen = false } }

    /// The restorable periods, oldest first, each with the backup that starts it.
    private var merged: [(span: ClosedRange<UInt64>, first: Backup)] {
        var merged: [(span: ClosedRange<UInt64>, first: Backup)] = []
        for backup in backups.ordered(by: { $0.fromMs < $1.fromMs }) {
            guard let span = backup.span else { continue }
            if let last = merged.last?.span, span.lowerBound <= last.upperBound {
                merged[merged.count - 1].span = last.lowerBound...max(last.upperBound, span.upperBound)
            } else {
                merged.append((span, backup))
            }
        }
        return merged
    }

    var spans: [ClosedRange<UInt64>] { merged.map(\.span) }

    /// The newest backup that can restore a time; one that can also restore `marginMs` earlier takes precedence.
    func backup(for timeMs: UInt64, marginMs: UInt64 = 0) -> Backup? {
        let able = backups.filter { $0.span?.contains(timeMs) == true }
        return able.last { timeMs - $0.fromMs >= marginMs } ?? able.last
    }

    /// Why a backup must start now, if one must.
    func cause(nowMs: UInt64, intervalMs: UInt64, request: BackupRequest?) -> BackupRecord.Cause? {
        var cause = BackupRecord.Cause(reason: "the first backup", request: request)
        guard let newest = backups.last else { return cause }
        if newest.problem != nil {
            cause.reason = "the previous backup is damaged"
        } else if !newest.isOpen || newest.span == nil {
            (cause.reason, cause.gap) = ("the log has a gap", gap)
        } else if request != nil, request != newest.cause.request {
            cause.reason = "requested"
        } else if nowMs >= newest.stamp.timeMs &+ intervalMs {
            cause.reason = Self.scheduledReason
        } else {
            return nil
        }
        return cause
    }

    /// The oldest backup to keep, so that every time since `horizonMs` stays restorable; nil if none is restorable.
    ///
    /// At least `countMin` restorable backups are kept, so that a clock that jumps ahead does not expire them all.
    func oldestNeeded(since horizonMs: UInt64, countMin: Int) -> Stamp? {
        let usable = backups.filter { $0.span != nil }
        let recent = usable.filter { $0.fromMs > horizonMs }
        let anchor = usable.filter { $0.fromMs <= horizonMs }.max { ($0.untilMs, $0.stamp) < ($1.untilMs, $1.stamp) }
        let needed = anchor.flatMap { $0.untilMs >= horizonMs || recent.isEmpty ? $0 : nil }
        // A damaged backup is kept for its full time, because the damage may be a misreading, or be repaired.
        let damaged = zip(backups, backups.dropFirst()).first { $0.span == nil && $1.stamp.timeMs > horizonMs }?.0
        let counted = usable.suffix(countMin).first
        return usable.isEmpty ? nil : [needed, recent.first, damaged, counted].compactMap { $0?.stamp }.min()
    }

    // MARK: Reports

    var reportedSpans: [BackupScheduleStatus.Span] {
        spans.map { .init(from: backupTimeText($0.lowerBound), until: backupTimeText($0.upperBound)) }
    }

    var reportedGaps: [BackupScheduleStatus.Gap] {
        let merged = merged
        var gaps = zip(merged, merged.dropFirst()).map { before, after in
            BackupScheduleStatus.Gap(
                from: backupTimeText(before.span.upperBound),
                until: backupTimeText(after.span.lowerBound),
                reason: after.first.cause.gap ?? reason(forGapAfter: before.span)
            )
        }
        if let last = merged.last, !backups.contains(where: { $0.isOpen && $0.span != nil }) {
            let text = gap ?? reason(forGapAfter: last.span)
            gaps.append(.init(from: backupTimeText(last.span.upperBound), until: nil, reason: text))
        }
        return gaps
    }

    /// The gap that a time outside all spans lies in, if any.
    func reportedGap(at timeMs: UInt64) -> BackupScheduleStatus.Gap? {
        guard let before = spans.last(where: { $0.upperBound < timeMs }) else { return nil }
        return reportedGaps.first { $0.from == backupTimeText(before.upperBound) }
    }

    /// Explains a gap from the listing alone; the director's own reason is stored only with the next backup.
    private func reason(forGapAfter span: ClosedRange<UInt64>) -> String {
        backups.contains { $0.untilMs == span.upperBound && $0.endsAtNewChain == true } ? Self.newChain : Self.lostLog
    }

    var reportedBackups: [BackupScheduleStatus.Backup] {
        backups.map {
            .init(
                time: backupTimeText($0.stamp.timeMs),
                bytes: $0.bytes,
                uploadedBytes: $0.uploadedBytes,
                reason: $0.cause.reason,
                problem: $0.problem ?? ($0.span == nil ? Self.lostLog : nil)
            )
        }
    }
}
