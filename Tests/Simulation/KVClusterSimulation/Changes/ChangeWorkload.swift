import KVAdminModel
import KVBase
import KVNode
import KVRequests
import KVSimulation

/// Runs the `changes` workload: writers, change stream consumers, and an operator who changes the retention.
// SENDABLE: the simulator runs in one thread.
final class ChangeWorkload: @unchecked Sendable {
    /// A database that no other workload uses, so this workload may flush it.
    private static let ownDatabase = Database.selectable[9]

    let caller: Caller
    private(set) var ledger: ChangeLedger
    private(set) var counts: [ChangeCount: Int] = [:]
    private var consumers: [ChangeConsumer] = []

    private var random: SeededRandomness { caller.random }
    private var world: SimulatedWorld { caller.cluster.world }

    init(_ cluster: SimulatedCluster, report: @escaping (String, String) -> Void) {
        caller = Caller(cluster, report: report)
        ledger = ChangeLedger(shardCount: cluster.settings[NodeID(1)]?.shardCount ?? 1)
        let filters = [
            ChangeFilter.all,
            ChangeFilter(prefixes: [Array("watched/1".utf8)], databases: .all),
            ChangeFilter(keys: [Array("watched/2".utf8), Array("watched/7".utf8)], databases: .all),
            ChangeFilter(databases: DatabaseSet(Self.ownDatabase)),
        ]
        consumers = filters.map { ChangeConsumer($0, in: self) }
        for consumer in consumers { consumer.list() }
        for _ in 0..<2 { write() }
        operate(turnsOff: false)
    }

    func count(_ event: ChangeCount) { counts[event, default: 0] += 1 }

    /// Wraps a completion, so that the ledger knows all shards of a position that the node returns.
    func learningRanges<Answer>(
        from node: Node,
        _ done: @escaping @Sendable (Answer) -> Void
    ) -> @Sendable (Answer) -> Void {
        { [weak self, weak node] answer in
            if let node { self?.ledger.learnRanges(from: node) }
            done(answer)
        }
    }

    /// Checks the results; call it when all other clients are stopped and the faults have ended.
    func audit(on hosts: @escaping () -> [SimulatedCluster.Host], wait: ApplicationWorkload.Wait) throws {
        caller.hosts = hosts
        try wait("the writers of watched keys end", 20) { caller.isIdle }
        var isOn = false
        keep(.standard) { isOn = true }
        try wait("the change stream is turned on", 40) { isOn }
        for consumer in consumers { consumer.isFinishing = true }
        var listed: [[UInt8]: ScanPage.Row]?
        // Try three times, because hash fields can expire between the last page and the listing. Retries cannot hide a
        // change that a consumer really missed.
        for attemptsLeft in (0..<3).reversed() {
            try wait("the consumers catch up", 90) { consumers.allSatisfy(\.isFinished) }
            listed = nil
            list { listed = $0 }
            try wait("all keys are listed", 40) { listed != nil }
            if attemptsLeft == 0 || consumers.allSatisfy({ (try? compare($0, with: listed ?? [:])) != nil }) { break }
            for consumer in consumers { consumer.finishAgain() }
        }
        for consumer in consumers {
            for stretch in consumer.stretches {
                counts[.checked, default: 0] += try ledger.check(stretch, consumer.filter)
            }
            try compare(consumer, with: listed ?? [:])
        }
    }

    /// Compares a consumer's copy of the data with the listed keys.
    ///
    /// Keys with an expiry are left out, because they can disappear at any moment.
    private func compare(_ consumer: ChangeConsumer, with listed: [[UInt8]: ScanPage.Row]) throws {
        let keys = Set(listed.keys.filter { consumer.filter.matches(stored: $0) }).union(consumer.copy.keys)
        for key in keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            let rows = [consumer.copy[key], listed[key]].map { $0?.expiresAt == 0 ? $0 : nil }
            guard rows[0] != rows[1] else { continue }
            throw SimulationViolation(
                "consumers end with the tablets' content",
                "of \(String(decoding: key, as: UTF8.self)), the copy and the tablet have \(rows)"
            )
        }
    }

    // MARK: Requests

    /// Lists all keys in small pages, each from a random node.
    func list(
        from start: [UInt8] = [],
        after rows: [[UInt8]: ScanPage.Row] = [:],
        then next: @escaping ([[UInt8]: ScanPage.Row]) -> Void
    ) {
        caller.ask { node, done in
            node.scan(ScanRequest(start: start, limit: 25), completion: done)
        } then: { [self] (result: Result<ScanPage, ServiceError>?) in
            guard let page = try? result?.get() else {
                world.after(50_000_000) { [self] in list(from: start, after: rows, then: next) }
                return
            }
            let rows = rows.merging(page.rows.map { ($0.key, $0) }) { $1 }
            guard page.hasMore else { return next(rows) }
            list(from: page.rows.last.map { $0.key + [0] } ?? start, after: rows, then: next)
        }
    }

    private func write() {
        caller.pause { [self] in
            if random.chance(0.01) { return caller.clear(Self.ownDatabase) { [self] _ in write() } }
            let database = random.chance(0.3) ? Self.ownDatabase : .first
            let (key, value) = (
                database.stored("watched/\(random.below(20))".utf8), Array("\(caller.newElement())".utf8)
            )
            var batch = RequestBatch()
            let isRemoval = random.chance(0.2)
            key.withUnsafeBytes { key in
                if isRemoval { batch.delete(key, tag: 0) } else { value.withUnsafeBytes { batch.put(key, $0, tag: 0) } }
            }
            caller.send(batch) { [self] outcome in
                if !isRemoval, let version = outcome.reply?.version {
                    ledger.writes.append(.init(key: key, version: version, value: value))
                }
                write()
            }
        }
    }

    /// Repeatedly sets a random retention, usually a tiny one, and sometimes turns the stream off briefly.
    private func operate(turnsOff: Bool) {
        let retentions = [
            ChangeRetention(milliseconds: 1_000, bytes: 1 << 30), ChangeRetention(milliseconds: 1_000, bytes: 1 << 30),
            ChangeRetention(milliseconds: 60_000, bytes: 4_096), .standard,
        ]
        keep(turnsOff ? nil : retentions[random.below(4)], whileRunning: true) { [self] in
            world.after(UInt64(random.below(turnsOff ? 300_000_000 : 12_000_000_000))) { [self] in
                operate(turnsOff: !turnsOff && random.chance(0.4))
            }
        }
    }

    private func keep(_ retention: ChangeRetention?, whileRunning: Bool = false, then next: @escaping () -> Void) {
        guard !whileRunning || !caller.isStopped else { return }
        caller.ask { node, done in
            node.keepChanges(retention, completion: done)
        } then: { [self] (result: Result<ChangeStatus, ServiceError>?) in
            if case .success = result { return next() }
            if case .failure(let error) = result { caller.judge(error, mayBeInvalid: false) }
            world.after(100_000_000) { [self] in keep(retention, whileRunning: whileRunning, then: next) }
        }
    }
}
