import KVBase
import KVEnvironment
import KVObjectStore
import KVRequests
import KVService
import Logging

/// Ships the log in rounds.
///
/// A round stores one object from each source node, and then a mark that links to the previous round. Linked rounds
/// form a chain.
struct LogShipper {
    /// When the next round is due.
    enum Pace: Equatable {
        case immediately
        /// After this many milliseconds, or sooner if a replica or shard moves, or another activity waits for a round.
        case normally(UInt64)
        /// After this many milliseconds, whatever happens.
        case retry(UInt64)
    }

    /// The interval between rounds after a move, because the old replica and its log may soon be deleted.
    private static let hurriedMs: UInt64 = 500
    private static let hurryLastsMs: UInt64 = 5_000
    /// The interval between rounds under heavy writes, when the nodes keep only seconds of the log.
    private static let (heavyMs, heavyBytesMin): (UInt64, Int) = (1_000, 4 << 20)
    private static let (busyMs, idleMs): (UInt64, UInt64) = (5_000, 10_000)

    private let director: Director
    private var planner = LogPlanner()
    private var copies = CopyWatch()
    /// The round that the next one continues.
    private var previous: Stamp?
    /// The latest stamp, which is never used again even if its round was abandoned.
    private var latest: Stamp?
    /// The users and settings that were last stored in the chain; a new director stores them again.
    private var state: [UInt8]?
    private var picture = ClusterPicture()
    /// The last time at which the eviction rules were still those of the previous round.
    private var rulesSeenMs: UInt64?
    private var hurriesUntilMs: UInt64 = 0
    private var failureCount: UInt64 = 0
    private var host: ArchiveHost { director.host }

    init(_ director: Director) { self.director = director }

    mutating func shipRound() async -> Pace {
        do {
            let pace = try await attemptRound()
            failureCount = 0
            return pace
        } catch let gap as LogPlanner.Gap {
            host.log.warning("the saved log has a gap, so a new backup starts", metadata: ["reason": "\(gap.reason)"])
            director.ledger.withLock { $0.noteGap(gap.reason) }
            planner.restart()
            previous = nil
            return .immediately
        } catch {
            if let failure = error as? JobFailure { planner.noteFailure(of: failure.node) }
            failureCount += 1
            // Do not report a first failure unless the storage is at fault. Usually a node has stopped, and another
            // node takes over in the next round.
            if failureCount > 1 || (error as? JobFailure)?.cause.code == .conflict || error is ObjectStoreError {
                director.note(.log, error)
            }
            return .retry(min(125 << min(failureCount, 6), Self.busyMs))
        }
    }

    /// Waits until the next round is due.
    mutating func wait(after pace: Pace) async {
        switch pace {
        case .immediately: return
        case .retry(let milliseconds): _ = await host.pause(.milliseconds(milliseconds))
        case .normally(let milliseconds):
            let startMs = host.steadyMs
            while await host.pause(Director.tick), await !isWanted() {
                let nowMs = host.steadyMs
                if nowMs >= startMs + (nowMs < hurriesUntilMs ? Self.hurriedMs : milliseconds) { return }
            }
        }
    }

    private mutating func isWanted() async -> Bool {
        // If the node cannot answer, the next round fails with the reason.
        let nowMs = host.clock.wallMilliseconds
        if let current = try? await director.picture() {
            look(at: current)
            if current.rulesSinceMs == planner.position?.rulesSinceMs { rulesSeenMs = nowMs }
        }
        let current = try? await answer { host.backups.readClusterState(isStale: true, completion: $0) }
        return current != state || director.ledger.withLock { $0.wantsRound }
    }

    private mutating func look(at current: ClusterPicture) {
        if current.isMoving || current.hasMoved(since: picture) { hurriesUntilMs = host.steadyMs + Self.hurryLastsMs }
        picture = current
    }

    private mutating func attemptRound() async throws -> Pace {
        let store = try await director.store()
        if let conflict = director.ledger.withLock({ $0.report.conflict }) {
            try await copies.record(in: store)
            throw JobFailure(node: await host.status().node, cause: ServiceError(.conflict, conflict))
        }
        if !director.ledger.withLock({ $0.hasResumed }) { try await resume(store) }
        if let finding = await copies.look(after: latest, in: store) {
            try await director.confirm()
            copies.accept(finding)
            return stop(because: Fork.alarm)
        }
        // Read the clock before confirming leadership and fetching the picture. Every write before the round's time is
        // then in a group that the picture lists.
        director.ledger.withLock { $0.beginRound() }
        let stamp = Stamp(term: director.term, nowMs: host.clock.wallMilliseconds, after: latest)
        latest = stamp
        let current = try await director.confirm()
        look(at: try await director.picture())
        let shipments = try await ship(try planner.plan(picture, nowMs: host.steadyMs), stamp)
        var answers: [UInt32: (node: String, progress: LogProgress)] = [:]
        for (node, shipment) in shipments {
            for (group, progress) in shipment.groups { answers[group] = (node, progress) }
        }
        if let conflict = planner.conflict(with: answers) { return stop(because: conflict) }
        let outcome = try planner.conclude(answers, picture, nowMs: host.steadyMs)
        if var position = outcome.position {
            position.earlierRulesUntilMs = position.rulesSinceMs == picture.rulesSinceMs ? nil : rulesSeenMs
            position.rulesSinceMs = picture.rulesSinceMs
            var link = ArchiveName.Link(previous: previous, isWhole: outcome.isWhole, objectCount: 0)
            link.objectCount = shipments.count { $0.shipment.bytes > 0 } + (current == state ? 0 : 1)
            if current != state { try await store.store(current, as: .state, stamp) }
            try await store.store(try position.encoded(), as: .mark(link), stamp)
            planner.advance(to: position)
            (previous, state, copies.hasStoredRound) = (stamp, current, true)
            director.ledger.withLock { [link, position] in $0.endRound(stamp, link, position, state: current) }
        }
        if outcome.hasBacklog { return .immediately }
        if let problem = outcome.problem { throw ServiceError(.unavailable, problem) }
        guard outcome.isWhole else { return .retry(Self.hurriedMs) }
        director.note(.log, nil)
        let bytes = shipments.map(\.shipment.bytes).reduce(0, +)
        return .normally(bytes >= Self.heavyBytesMin ? Self.heavyMs : bytes > 0 ? Self.busyMs : Self.idleMs)
    }

    private func stop(because conflict: String) -> Pace {
        director.ledger.withLock { $0.report.conflict = conflict }
        return .immediately
    }

    /// If a node's answer is missing, its object may or may not exist, so the whole round is abandoned.
    private func ship(
        _ orders: [String: [LogRead]],
        _ stamp: Stamp
    ) async throws -> [(node: String, shipment: Shipment)] {
        try await orders.ordered { $0.key < $1.key }.map(inParallel: .max) { [director] node, reads in
            (node, try await director.order(.ship(claim: director.claim, round: stamp, reads: reads), on: node))
        }
    }

    /// Finds the newest round at the destination, starting from the previous director's report or the newest backup.
    private mutating func resume(_ store: any ObjectStore) async throws {
        var timeline = director.ledger.withLock { $0.report.timeline }
        var start = timeline.head
        if start == nil {
            let names = try await store.listAll(prefix: ArchiveFormat.backupsPrefix).compactMap { ArchiveName($0.name) }
            if let name = names.last, let record: BackupRecord = try await store.document(name) { start = record.base }
        }
        var newest: ArchiveName?
        try await store.forEachRound(from: start) { round in
            guard let link = round.link else { return }
            if round.stamp != timeline.head { timeline.add(round.stamp, link) }
            newest = round.mark?.name
        }
        if let newest, let position: LogPosition = try await store.document(newest) {
            guard newest.stamp.term <= director.term else {
                throw ServiceError(
                    .unavailable,
                    "a later leader of group 0, or a copy of this cluster, has written to \(store.location);"
                        + " if this lasts, schedule another folder or prefix"
                )
            }
            (planner, previous, latest) = (LogPlanner(at: position), newest.stamp, newest.stamp)
        }
        director.ledger.withLock { [timeline] in ($0.report.timeline, $0.hasResumed) = (timeline, true) }
    }
}
