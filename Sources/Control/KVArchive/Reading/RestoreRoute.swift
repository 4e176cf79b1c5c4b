import KVBackup
import KVObjectStore

/// The backup and the rounds that lead to one time.
struct RestoreRoute: Sendable {
    let backup: ArchiveName
    let record: BackupRecord
    /// From the round after the backup's base to the first whole round that reaches the time.
    let rounds: [StoredRound]
    let point: ArchivePoint

    /// Finds the route to a time, or to the latest time if that is nil.
    ///
    /// If possible, the route's log also covers `marginMs` before and after that time.
    /// - Throws: `BackupError` with the restorable spans if the time is not among them.
    init(to timeMs: UInt64?, marginMs: UInt64 = 0, _ survey: Survey, _ store: any ObjectStore) async throws {
        // After a fork, the operator must accept the loss of the later writes by naming a time.
        guard let untilMs = timeMs ?? (survey.fork == nil ? survey.timeline.spans.last?.upperBound : nil),
            let chosen = survey.timeline.backup(for: untilMs, marginMs: marginMs)
        else { throw Self.refusal(timeMs, survey, store.location) }
        let reachMs = min(chosen.untilMs, untilMs + marginMs)
        let changed = BackupError(.file, "a backup at \(store.location) was deleted just now; run the command again")
        guard let record: BackupRecord = try await store.document(chosen.name) else { throw changed }
        var (linked, last): ([Stamp: StoredRound], Stamp?) = ([:], nil)
        try await store.forEachRound(from: record.base, flaws: survey.flaws) { round in
            guard last == nil, let link = round.link, let previous = link.previous,
                previous == record.base || linked[previous] != nil
            else { return }
            linked[round.stamp] = round
            if link.isWhole, round.stamp.timeMs >= reachMs { last = round.stamp }
        }
        var rounds: [StoredRound] = []
        while let stamp = last, let round = linked.removeValue(forKey: stamp) {
            rounds.append(round)
            last = round.link?.previous
        }
        guard !rounds.isEmpty else { throw changed }
        (backup, self.record, self.rounds) = (chosen.name, record, rounds.reversed())
        point = ArchivePoint(
            manifest: try record.manifest(createdAtMs: chosen.stamp.timeMs),
            untilMs: untilMs,
            bytes: rounds.reduce(chosen.bytes) { $0 &+ $1.bytes }
        )
    }

    /// The object with the users and settings of a time; nil if they are still those of the backup.
    func state(at timeMs: UInt64) -> ArchiveName? {
        rounds.last { $0.stamp.timeMs <= timeMs && $0.objects.contains { $0.content == .state } }?
            .objects.first { $0.content == .state }
    }

    private static func refusal(_ timeMs: UInt64?, _ survey: Survey, _ location: String) -> BackupError {
        let spans = survey.timeline.reportedSpans.suffix(5).map { "\($0.from) to \($0.until)" }
        if let fork = survey.fork {
            let choice = spans.isEmpty ? "" : ": give --until a time from " + spans.joined(separator: ", or from ")
            return BackupError(.damage, "\(location): \(fork.problem)\(choice)")
        }
        var text =
            if let timeMs, !spans.isEmpty {
                "\(location) cannot restore \(backupTimeText(timeMs)): choose a time from "
                    + spans.joined(separator: ", or from ")
            } else {
                "\(location) has no complete backup: check the destination, and 'kvctl snapshot status'"
            }
        if let timeMs, let gap = survey.timeline.reportedGap(at: timeMs) {
            text += ". The log has a gap after \(gap.from): \(gap.reason)"
        }
        if let problem = survey.problems.first { text += ". Damage was found: \(problem)" }
        return BackupError(survey.problems.isEmpty ? .usage : .damage, text)
    }
}
