import KVBase
import KVObjectStore

/// Deletes the objects that, according to a survey, no restore within the retention period needs.
struct Retention {
    /// An unfinished upload of this age is deleted, because no live writer takes this long.
    private static let abandonedAge = Duration.seconds(86_400)

    private let director: Director
    private let survey: Survey
    /// The base round of the backup in progress, which has no record yet; the log from this round on must be kept.
    private let protected: Stamp?

    init(_ director: Director, _ survey: Survey, protecting protected: Stamp?) {
        (self.director, self.survey, self.protected) = (director, survey, protected)
    }

    /// Deletes the expired objects, and returns whether there were any.
    ///
    /// Backup records are deleted first, so an interruption leaves unused objects rather than a backup with missing
    /// objects.
    func apply() async throws -> Bool {
        let (record, lost) = director.ledger.withLock { ($0.record, $0.report.lostRecords.map(\.stamp)) }
        let horizonMs = record.horizonMs(at: director.host.clock.wallMilliseconds)
        let backups = survey.timeline.backups
        guard let head = survey.timeline.head else { return false }
        let needed = survey.timeline.oldestNeeded(since: horizonMs, countMin: record.keptCountMin)
        // Without a restorable backup, all are kept: an operator may be able to repair one.
        guard let oldestKept = needed ?? backups.first?.stamp else {
            return try await deleteRounds { lost.isEmpty && $0 < protected ?? head && $0.timeMs < horizonMs }
        }
        let expired = backups.filter { $0.stamp < oldestKept }.map(\.name)
        director.ledger.withLock { $0.report.timeline.backups.removeAll { $0.stamp < oldestKept } }
        try await delete(expired)
        let kept = backups.filter { $0.stamp >= oldestKept }
        // If a backup's record is lost or damaged, its needs are unknown. It may use any file that is not newer than
        // the backup, and the log from any round on.
        let unreadable = kept.filter { $0.base == nil }.map(\.stamp) + lost
        let tables = survey.tables.unused(keeping: oldestKept).filter { table in
            unreadable.allSatisfy { table.stamp > $0 }
        }
        try await delete(tables)
        let oldestBase = (kept.compactMap(\.base) + [protected ?? head]).min() ?? head
        let isBaseKnown = unreadable.allSatisfy { $0 > oldestKept }
        let hasCutLog = try await deleteRounds { isBaseKnown && $0 < oldestBase }
        guard hasCutLog || !expired.isEmpty || !tables.isEmpty else { return false }
        try await director.store().removeAbandonedUploads(olderThan: Self.abandonedAge) { ArchiveName($0) != nil }
        return true
    }

    /// Deletes the oldest rounds, up to the first one that has not expired.
    private func deleteRounds(while hasExpired: (Stamp) -> Bool) async throws -> Bool {
        var hasDeleted = false
        try await director.store().forEachPage(prefix: ArchiveFormat.logPrefix) { objects in
            let names = objects.compactMap { ArchiveName($0.name) }
            let expired = names.prefix { hasExpired($0.stamp) }
            try await delete(Array(expired))
            hasDeleted = hasDeleted || !expired.isEmpty
            return expired.count == names.count
        }
        return hasDeleted
    }

    /// Deletes listed objects, after confirming that this node still leads.
    ///
    /// The confirmation follows the listing, so none of the listed objects can come from a later director.
    private func delete(_ names: [ArchiveName]) async throws {
        let names = names.map(\.description).ordered()
        for start in stride(from: 0, to: names.count, by: ObjectPage.countMax) {
            let batch = Array(names[start...].prefix(ObjectPage.countMax))
            let store = try await director.store()
            try await director.confirm()
            try await store.delete(batch)
            let notes = batch.filter { survey.flaws.known[$0] == .damaged }.map { ArchiveFormat.damagedPrefix + $0 }
            if !notes.isEmpty { try await store.delete(notes) }
        }
    }
}
