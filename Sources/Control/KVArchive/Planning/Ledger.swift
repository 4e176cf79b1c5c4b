import KVAdminModel
import KVBackup

/// The state that a director's activities share: shipping the log, writing backups, and auditing.
struct Ledger: Sendable {
    /// A round from which a backup can start.
    struct Base: Sendable {
        let stamp: Stamp
        let state: [UInt8]
    }

    /// The stage of the backup that is being written, as far as the log is concerned.
    enum Draft: Equatable, Sendable {
        case capturing
        /// The snapshots exist, and need a whole round that is numbered above `afterRound`.
        case captured(afterRound: Int)
        /// The backup is complete once a whole round has reached `fromMs`.
        case sealed(first: LogMark, fromMs: UInt64)
        /// The chain broke, so the backup must start again.
        case broken
    }

    private static let unhurriedSecondsMax: UInt64 = 3_600
    private static let unhurriedBytesPerSecondMin: UInt64 = 1 << 20
    private static let unreadableMax = 100

    var record: ScheduleRecord
    var report: DirectorReport
    /// Whether the director has looked for the end of the log at the destination.
    var hasResumed = false
    /// Whether an activity waits for the next round.
    var wantsRound = false
    var wantsAudit = true
    /// The latest objects that could not be read, although the listing shows nothing wrong with them.
    ///
    /// An operator can make them readable again, so they are not marked at the destination, and each audit tries them.
    private(set) var unreadable: [ArchiveName] = []
    /// This director's latest round; nil before the first, and after a gap.
    private(set) var base: Base?
    private(set) var draft: Draft?
    /// The time of this director's latest whole round.
    private(set) var reachedMs: UInt64 = 0
    private var roundsBegun = 0
    private var isChainLost = false
    /// The rounds since the running audit began.
    private var unaudited: [(Stamp, ArchiveName.Link)]?

    init(_ record: ScheduleRecord, term: UInt64, inheriting earlier: DirectorReport?) {
        self.record = record
        report = earlier ?? DirectorReport(owner: record.claim.owner)
        (report.term, report.running) = (term, nil)
    }

    // MARK: The log

    mutating func beginRound() { (roundsBegun, wantsRound) = (roundsBegun + 1, false) }

    /// Records that the mark of the round that began last is stored.
    mutating func endRound(_ stamp: Stamp, _ link: ArchiveName.Link, _ position: LogPosition, state: [UInt8]) {
        report.timeline.add(stamp, link)
        unaudited?.append((stamp, link))
        (base, isChainLost) = (Base(stamp: stamp, state: state), false)
        guard link.isWhole else { return }
        reachedMs = stamp.timeMs
        guard case .captured(let number) = draft, roundsBegun > number else { return }
        // The leaders' clocks may be ahead, and a restore cuts the log by their times.
        draft = .sealed(first: position.mark(at: stamp), fromMs: max(stamp.timeMs, position.entryTimeMs))
    }

    mutating func noteGap(_ reason: String) {
        (base, isChainLost, report.timeline.gap) = (nil, true, reason)
        report.timeline.close()
        if draft != nil { draft = .broken }
    }

    // MARK: Backups

    /// Returns the round from which the backup starts; nil if there is none yet.
    mutating func beginBackup(_ reason: String) -> Base? {
        guard let base else { return nil }
        (draft, report.running) = (.capturing, .init(reason: reason))
        return base
    }

    mutating func noteCapture(totalBytes: UInt64) {
        if draft == .capturing { draft = .captured(afterRound: roundsBegun) }
        report.running?.totalBytes = totalBytes
        wantsRound = true
    }

    mutating func endBackup() { (draft, report.running) = (nil, nil) }

    func cause(nowMs: UInt64) -> BackupRecord.Cause? {
        report.timeline.cause(nowMs: nowMs, intervalMs: record.intervalMs, request: record.request)
    }

    /// The bytes per second for a node that has `bytes` to upload in all; 0 is no limit.
    ///
    /// A routine backup is slowed down, because a burst would delay clients. It is not urgent: the log still continues
    /// the previous backup, and no operator is waiting.
    func uploadRate(forBytes bytes: UInt64) -> UInt64 {
        let limit = record.schedule.bytesPerSecond
        guard cause(nowMs: .max)?.reason == Timeline.scheduledReason else { return limit }
        let seconds = min(max(1, record.schedule.intervalSeconds / 8), Self.unhurriedSecondsMax)
        return min(max(bytes / seconds, Self.unhurriedBytesPerSecondMin), limit == 0 ? .max : limit)
    }

    // MARK: Audits

    mutating func note(_ name: ArchiveName, isReadable: Bool) {
        unreadable = Array((unreadable.filter { $0 != name } + (isReadable ? [] : [name])).suffix(Self.unreadableMax))
    }

    /// Returns the last round that the audit must look at.
    mutating func beginAudit() -> Stamp? {
        (unaudited, wantsAudit) = ([], false)
        return report.timeline.head
    }

    /// Replaces the timeline with what an audit has found; nil if it failed.
    mutating func endAudit(_ survey: Survey?, nowMs: UInt64) {
        defer { unaudited = nil }
        guard let survey else { return }
        var timeline = survey.timeline
        for (stamp, link) in unaudited ?? [] { timeline.add(stamp, link) }
        if isChainLost { timeline.close() }
        timeline.gap = timeline.backups.last?.isOpen == true ? nil : report.timeline.gap
        report.lostRecords = lostRecords(given: timeline.backups.map(\.name), since: record.horizonMs(at: nowMs))
        (report.timeline, report.isAudited, report.storedBytes) = (timeline, true, survey.storedBytes)
        report.problems = survey.problems + report.lostRecords.prefix(Survey.problemsMax).map { "\($0) is missing" }
    }

    /// The backup records that were known earlier, but are missing from `found`.
    ///
    /// A listing cannot show that a record was deleted. So a lost record is remembered until it would have expired,
    /// which is when the next backup is as old as `horizonMs`.
    private func lostRecords(given found: [ArchiveName], since horizonMs: UInt64) -> [ArchiveName] {
        let lost = (report.lostRecords + report.timeline.backups.map(\.name)).filter { !found.contains($0) }
        let anchor = (found + lost).map(\.stamp).filter { $0.timeMs <= horizonMs }.max()
        return lost.filter { $0.stamp >= anchor ?? $0.stamp }
    }

    // MARK: Failures

    /// Records an activity's outcome, and returns whether it differs from the one before.
    mutating func note(_ activity: DirectorReport.Activity, failure message: String?, nowMs: UInt64) -> Bool {
        let wasFailing = report.failure(of: activity) != nil
        if let message {
            report.failures[activity] = .init(time: backupTimeText(nowMs), message: message)
        } else {
            report.failures[activity]?.resolved = true
        }
        return wasFailing != (message != nil)
    }
}
