import KVObjectStore

/// Deletes what no restore within the retention needs, according to a survey.
struct Retention {
    /// No upload takes this long, so its writer is gone.
    private static let abandonedAge = Duration.seconds(86_400)

    private let director: Director
    private let survey: Survey
    /// The base of a backup that has no record yet.
    private let protected: Stamp?

    init(_ director: Director, _ survey: Survey, protecting protected: Stamp?) {
        (self.director, self.survey, self.protected) = (director, survey, protected)
    }

    /// Returns whether anything was deleted.
    ///
    /// Records go first, so an interruption leaves unused objects rather than a backup that lacks some.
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
        // A lost or damaged record may need any file that is not newer, and the log from an unknown round.
        let unreadable = kept.filter { $0.base == nil }.map(\.stamp) + lost
        let tables = survey.tables.unused(keeping: oldestKept).filter { table in
            unreadable.allSatisfy { table.stamp > $0 }
        }
        try await delete(tables)
        let oldestBase = (kept.compactMap(\.base) + [protected ?? head]).min() ?? head
        let isBaseKnown = unreadable.allSatisfy { $0 > oldestKept }
        let hasCutLog = try await deleteRounds { isBaseKnown && $0 < oldestBase }
        guard hasCutLog || !expired.isEmpty || !tables.isEmpty else { return false }
        try await director.store().removeAbandonedUploads(olderThan: Self.abandonedAge)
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

    /// Leadership is confirmed after the listing, so no later director had written anything that the listing shows.
    private func delete(_ names: [ArchiveName]) async throws {
        for start in stride(from: 0, to: names.count, by: ObjectPage.countMax) {
            let batch = names[start...].prefix(ObjectPage.countMax).map(\.description)
            let store = try await director.store()
            try await director.confirm()
            try await store.delete(batch)
            let notes = batch.filter(survey.damaged.contains).map { ArchiveFormat.damagedPrefix + $0 }
            if !notes.isEmpty { try await store.delete(notes) }
        }
    }
}
