package import KVAdminModel
import KVBase
import KVController
import KVEnvironment
import KVNodeCore
package import KVRequests
import KVService
import KVShard
import Synchronization

/// Runs scans for big keys: it asks replicas for one step after another, and adds up their answers.
///
/// A scan advances only while a client waits for it, so it stops within a second if the client goes away.
///
/// SENDABLE: touched on the home scheduler only.
package final class BigKeyFinder: @unchecked Sendable {
    package typealias Completion = @Sendable (Result<BigKeys, ServiceError>) -> Void

    /// SENDABLE: touched on the home scheduler only, except for constants and `tally`, which workers use.
    private final class Scan: @unchecked Sendable {
        let id: String
        let query: SpaceQuery
        let tally = Mutex(SpaceTally())
        var plan: ScanPlan
        var waiters: [Completion] = []
        var timer: (any ScheduledJob)?
        var askedAt: UInt64 = 0

        init(id: String, _ query: SpaceQuery, _ plan: ScanPlan) { (self.id, self.query, self.plan) = (id, query, plan) }
    }

    private static let turnNanoseconds: UInt64 = 1_000_000_000
    private static let keptNanoseconds: UInt64 = 60_000_000_000
    private static let scansMax = 4
    private static let waitersMax = 8
    private static let prefixesMax = 16_384

    private let core: NodeCore
    private let services: ClusterServices
    private var scans: [Scan] = []
    private var startedCount = 0

    init(_ core: NodeCore, _ services: ClusterServices) {
        self.core = core
        self.services = services
    }

    func start(_ query: SpaceQuery, completion: @escaping Completion) {
        assert(core.home.isCurrentOrIdle)
        // Make room by dropping a finished or abandoned scan. The client of a running scan asks again about once per
        // `turnNanoseconds`, so a scan without a request for three such periods counts as abandoned.
        let now = core.clock.monotonicNanoseconds
        if scans.count == Self.scansMax,
            let idle = scans.firstIndex(where: { $0.plan.isFinished || now - $0.askedAt > 3 * Self.turnNanoseconds })
        {
            scans.remove(at: idle)
        }
        guard scans.count < Self.scansMax else {
            let text = "node \(core.settings.node) is already running \(scans.count) scans; wait until one has ended"
            return completion(.failure(ServiceError(.overloaded, text)))
        }
        startedCount += 1
        let id = "\(core.settings.node)-\(core.clock.wallMilliseconds)-\(startedCount)"
        scans.append(Scan(id: id, query, ScanPlan(core.cluster.shardMap.ranges)))
        resume(id, completion: completion)
    }

    func resume(_ id: String, completion: @escaping Completion) {
        assert(core.home.isCurrentOrIdle)
        guard let scan = scans.first(where: { $0.id == id }) else { return completion(.failure(unknown(id))) }
        guard scan.waiters.count < Self.waitersMax else {
            return completion(.failure(ServiceError(.overloaded, "too many requests wait for this scan; try again")))
        }
        scan.askedAt = core.clock.monotonicNanoseconds
        scan.waiters.append(completion)
        if scan.timer == nil {
            scan.timer = core.home.schedule(afterNanoseconds: Self.turnNanoseconds) { [self] in endTurn(of: scan) }
        }
        advance(scan)
    }

    func forgetIdleScans(at now: UInt64) { scans.removeAll { now >= $0.askedAt + Self.keptNanoseconds } }

    private func unknown(_ id: String) -> ServiceError {
        if let node = UInt64(id.prefix { $0 != "-" }).map({ NodeID($0) }), node != core.settings.node,
            core.cluster.members[node] != nil
        {
            let text = "node \(node), which runs the scan, cannot be reached; start a new scan"
            return ServiceError(.notLeader, text, leader: node)
        }
        return ServiceError(.notFound, "the scan is unknown: it was left idle, or its node restarted; start a new scan")
    }

    private func advance(_ scan: Scan) {
        guard !scan.waiters.isEmpty else { return }
        var known: [GroupID: ScanPlan.Replicas] = [:]
        scan.plan.follow(core.cluster.shardMap.ranges)
        let ranges = scan.plan.ranges
        let steps = scan.plan.assign(at: core.clock.monotonicNanoseconds) { shard in
            let group = core.cluster.shardMap.owner(of: shard).group
            let replicas =
                known[group]
                ?? .init(
                    nodes: core.controller.state.nodes(of: group).filter(core.cluster.mayDepend),
                    leader: core.leaders.leader(of: group)
                )
            known[group] = replicas
            return replicas
        }
        for step in steps {
            let question = SpaceStep(step.shard, scan.query, from: step.cursor).encoded
            services.call(UsageFormat.bigService, on: step.node, question) { [self] answer in
                core.environment.scanners.submit { [self] in take(answer, to: step, in: ranges, of: scan) }
            }
        }
        if scan.plan.isFinished { endTurn(of: scan) }
    }

    /// Adds a step's answer to its scan; call it on a worker.
    private func take(
        _ answer: Result<[UInt8], ServiceError>,
        to step: ScanPlan.Assignment,
        in ranges: ShardRanges,
        of scan: Scan
    ) {
        let piece = Result {
            let piece = try SpacePiece(decoding: answer.get())
            guard ranges.matches(piece.slots, of: step.shard) else {
                throw ServiceError(.moving, "the shard is being split; try again")
            }
            return piece
        }
        if case .success(let piece) = piece {
            scan.tally.withLock { $0.add(piece.tally, keysMax: scan.query.topCount, prefixesMax: Self.prefixesMax) }
        }
        core.home.execute { [self, next = piece.map(\.next)] in
            switch next {
            case .success(let next): scan.plan.stepped(step.shard, to: next)
            case .failure(let error):
                let reason = (error as? ServiceError)?.message ?? "its answer cannot be decoded: \(error)"
                scan.plan.failed(step, because: reason)
            }
            advance(scan)
        }
    }

    private func endTurn(of scan: Scan) {
        scan.timer.take()?.cancel()
        core.environment.scanners.submit { [plan = scan.plan, waiters = exchange(&scan.waiters, with: [])] in
            let report = BigKeys(scan.id, scan.tally.withLock { $0 }, plan, count: scan.query.topCount)
            for waiter in waiters { waiter(.success(report)) }
        }
    }
}

extension BigKeys {
    fileprivate init(_ id: String, _ tally: SpaceTally, _ plan: ScanPlan, count: Int) {
        self.init(scan: id)
        (isFinished, shardCount, finishedShards) = (plan.isFinished, plan.shardCount, plan.finishedCount)
        (keyCount, bytes, prefixesAreLowerBounds) = (tally.total.keyCount, tally.total.bytes, tally.hasDroppedPrefixes)
        keys = tally.keys.map {
            Key(
                name: Array(Database.name(of: $0.key)),
                database: Database(of: $0.key).number,
                type: $0.type.name,
                bytes: $0.bytes,
                elements: $0.type == .string ? nil : $0.elements,
                length: $0.type == .string && $0.elements > 0 ? $0.elements : nil
            )
        }
        prefixes = tally.orderedPrefixes.prefix(count).map { prefix, size in
            let (name, database) = (Array(Database.name(of: prefix)), Database(of: prefix).number)
            return Prefix(name: name, database: database, keyCount: size.keyCount, bytes: size.bytes)
        }
        missingShards = plan.missing.ordered { $0.key < $1.key }.map { MissingShard(shard: "\($0)", reason: $1) }
    }
}
