import KVObjectStore

/// Slowly reads every object in turn, to find the flaws that no listing shows.
///
/// Without it, a damaged table would be shared by one backup after another.
struct Scrubber {
    /// About 11 GB a day, which bounds the cost of the traffic.
    private static let bytesPerSecond: UInt64 = 128 << 10
    /// Bounds the number of requests for small objects.
    private static let chargedBytesMin: UInt64 = 32 << 10
    private static let restSecondsMax: UInt64 = 3_600
    private static let retryDelay = Duration.seconds(30)
    /// Lists the objects of other programs at about one page in 15 seconds, whatever their size.
    private static let foreignDelay = Duration.milliseconds(15)

    private let director: Director
    private var page: (store: any ObjectStore, objects: ArraySlice<StoredObject>)?
    /// The round at which this pass stops reading the log.
    ///
    /// Without this limit, a log that grows faster than it is read would keep the scrubber from ever reaching the
    /// tables.
    private var lastRound: Stamp?

    init(_ director: Director) { self.director = director }

    /// Reads one object, and returns how long to wait before the next.
    mutating func step() async -> Duration {
        guard director.ledger.withLock({ !$0.report.timeline.backups.isEmpty }) else { return Self.retryDelay }
        do {
            let delay = try await readNext()
            director.note(.scrub, nil)
            return delay
        } catch {
            page = nil
            director.note(.scrub, error)
            return Self.retryDelay
        }
    }

    private mutating func readNext() async throws -> Duration {
        if page?.objects.isEmpty != false {
            let (store, last) = (try await director.store(), director.ledger.withLock { $0.report.scrubbed })
            page = (store, try await store.list(prefix: "", after: last, countMax: ObjectPage.countMax).objects[...])
        }
        guard let store = page?.store, let object = page?.objects.popFirst() else {
            lastRound = nil
            return director.ledger.withLock {
                $0.report.scrubbed = nil
                return .seconds(min($0.record.schedule.intervalSeconds, Self.restSecondsMax))
            }
        }
        if object.name.hasPrefix(ArchiveFormat.logPrefix), let stamp = ArchiveName(object.name)?.stamp {
            if lastRound == nil { lastRound = director.ledger.withLock { $0.report.timeline.head } }
            if stamp > lastRound ?? stamp {
                page = nil
                director.ledger.withLock { $0.report.scrubbed = ArchiveFormat.probesPrefix }
                return .zero
            }
        }
        // Move on even if the reading fails, so that one object cannot keep all later ones from being read.
        director.ledger.withLock { $0.report.scrubbed = object.name }
        guard let name = ArchiveName(object.name) else { return Self.foreignDelay }
        // A second reading rules out an error in transit.
        if try await store.flaw(of: name) != nil, let flaw = try await store.flaw(of: name) {
            try await report(flaw, of: name, isArchived: object.isArchived)
        }
        return .seconds(Double(max(object.size, Self.chargedBytesMin)) / Double(Self.bytesPerSecond))
    }

    private func report(_ flaw: Flaw, of name: ArchiveName, isArchived: Bool) async throws {
        switch flaw {
        case .damaged:
            try await director.store().put(ArchiveFormat.damagedPrefix + name.description, [])
            director.ledger.withLock { $0.wantsAudit = true }
        case .unreadable:
            // Audits find archived objects by themselves.
            guard !isArchived else { return }
            director.ledger.withLock { ledger in
                // Thousands of objects may be unreadable, so only the first causes an extra audit.
                if ledger.unreadable.isEmpty { ledger.wantsAudit = true }
                ledger.note(name, isReadable: false)
            }
        }
    }
}
