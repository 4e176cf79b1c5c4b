import KVBase
import KVNode
import KVRequests
import KVService
import KVSimulation

/// Runs the `eviction` workload: clients that overfill caches, and an operator who changes the rules.
///
/// The other workloads provide the protected data.
// SENDABLE: the simulator runs in one thread.
final class EvictionWorkload: @unchecked Sendable {
    /// The keys of the database that never overflows; with names and headers, they fill at most 92 % of its limit.
    private static let roomyKeys = (count: 20, valueBytes: 295)

    let caller: Caller
    let ledger: EvictionLedger
    private(set) var counts: [EvictionCount: Int] = [:]
    private var clients: [CacheClient] = []
    private lazy var admin = EvictionOperator(in: self)

    private var random: SeededRandomness { caller.random }
    private var cluster: SimulatedCluster { caller.cluster }

    init(_ cluster: SimulatedCluster, _ ledger: EvictionLedger, report: @escaping (String, String) -> Void) {
        (caller, self.ledger) = (Caller(cluster, report: report), ledger)
        ledger.report = report
        clients = EvictionOperator.caches.map { CacheClient($0, in: self) }
        for client in clients { client.work() }
        writeRoomyKey()
        admin.work()
    }

    func count(_ event: EvictionCount) { counts[event, default: 0] += 1 }

    func end() {
        guard !caller.isStopped else { return }
        caller.isStopped = true
        counts[.duringFaults] = ledger.evictions.count
    }

    /// Writes and deletes a fixed set of keys, so that the roomy database stays just below its limit.
    ///
    /// Few keys have an expiry, so that some shards have nothing to evict under a volatile policy.
    private func writeRoomyKey() {
        caller.pause(times: 2) { [self] in
            let (number, database) = (random.below(Self.roomyKeys.count), EvictionOperator.roomyDatabase)
            var batch = RequestBatch()
            if random.chance(0.05) {
                KeyCommand.delete("{roomy-\(number)}").append(to: &batch, in: database)
            } else {
                let value = String(repeating: "x", count: Self.roomyKeys.valueBytes)
                let expiry = number < 2 ? Expiry.after(milliseconds: 86_400_000) : .none
                batch.put("{roomy-\(number)}", in: database, value, expiry: expiry)
            }
            caller.send(batch) { [self] _ in writeRoomyKey() }
        }
    }

    // MARK: Final checks

    /// Checks the results; call it when all clients are stopped and the faults have ended.
    func audit(on hosts: @escaping () -> [SimulatedCluster.Host], wait: ApplicationWorkload.Wait) throws {
        caller.hosts = hosts
        try wait("the clients of caches and their operator end", 60) { caller.isIdle && !admin.isChanging }
        try checkEvictions()
        _ = try waitForRest(wait)

        // Without deletions and faults, a cache that overflows must end near its limit.
        admin.change(mayProtect: false) {}
        try wait("the last eviction rules are acknowledged", 60) { !admin.isChanging }
        let before = try waitForRest(wait)
        try runClients("the caches are filled", wait) { [rules = admin.rules] client, done in
            let limit = Int(rules[rules.scope(of: client.database)]?.bytesMax ?? 0)
            client.fill(limit / CacheClient.fillerBytes + 1, then: done)
        }
        try checkFill(of: try waitForRest(wait), formerly: before)
        try runClients("the cached keys are read", wait) { $0.readAll(then: $1) }
        try checkEvictions()
        guard !ledger.evictions.isEmpty || ledger.hasGaps else {
            throw EvictionInvariant.somethingIsEvicted.violation("no log has an eviction")
        }
        counts[.logged] = ledger.evictions.count
        counts[.volatile] = ledger.evictions.count(where: \.isVolatile)
    }

    private func runClients(
        _ goal: String,
        _ wait: ApplicationWorkload.Wait,
        _ start: (CacheClient, _ done: @escaping () -> Void) -> Void
    ) throws {
        var running = clients.count
        for client in clients { start(client) { running -= 1 } }
        try wait(goal, 120) { running == 0 }
    }

    private func checkEvictions() throws {
        for eviction in ledger.evictions {
            let database = Database(of: eviction.key)
            if eviction.isVolatile,
                let since = clients.first(where: { $0.database == database })?.lastingSince[eviction.key],
                eviction.version >= since
            {
                throw EvictionInvariant.lastingKeysStay.violation("\(eviction)")
            }
            if database == EvictionOperator.roomyDatabase {
                throw EvictionInvariant.roomyScopeStays.violation("\(eviction)")
            }
        }
    }

    /// Waits until no scope has anything left to evict and all nodes know the true sizes; returns the keys.
    private func waitForRest(_ wait: ApplicationWorkload.Wait) throws -> StoredKeys {
        let (world, deadline) = (cluster.world, cluster.world.now + 20_000_000_000)
        while true {
            let end = world.now + 500_000_000
            try wait("time passes", 1) { world.now >= end }
            let stored = try StoredKeys(cluster)
            let flaw = stored.flatMap(unrest)
            if let stored, flaw == nil { return stored }
            if world.now >= deadline { throw flaw ?? SimulationViolation("liveness", "a shard has no leader") }
        }
    }

    private func unrest(_ stored: StoredKeys) -> SimulationViolation? {
        let statuses = caller.hosts().compactMap { host in host.node.map { (host.id, $0.measurements.eviction) } }
        for (scope, rule) in admin.rules.measured {
            let keys = stored[admin.rules.databases(of: scope)]
            let isEvictable = rule.policy.evicts && keys.contains { $0.hasExpiry || !rule.policy.isVolatile }
            if isEvictable, rule.bytesMax > 0, keys.bytes > rule.bytesMax {
                return EvictionInvariant.restsWithinLimit.violation("\(scope) has \(keys.bytes) bytes under \(rule)")
            }
            for (id, status) in statuses where status.bytes[scope] != keys.bytes {
                let reported = status.bytes[scope].map { "\($0)" } ?? "no size"
                return EvictionInvariant.sizesAreExact.violation(
                    "\(scope) has \(keys.bytes) bytes, but node \(id) reports \(reported)"
                )
            }
        }
        return nil
    }

    /// Each group evicts whole keys, so each may free one key more than is needed.
    private func checkFill(of stored: StoredKeys, formerly before: StoredKeys) throws {
        let groups = UInt64(Set(cluster.shardMap?.owners.map(\.group) ?? []).count)
        for scope in Set(clients.map { admin.rules.scope(of: $0.database) }).sorted() {
            let (databases, limit) = (admin.rules.databases(of: scope), admin.rules[scope]?.bytesMax ?? 0)
            let largest = (before[databases] + stored[databases]).map(\.bytes).max() ?? 0
            guard stored[databases].bytes + groups * largest < limit * 9 / 10 else { continue }
            throw EvictionInvariant.restsNearLimit.violation(
                "\(scope) has \(stored[databases].bytes) of \(limit) bytes in \(groups) groups, in keys of up to \(largest)"
            )
        }
    }
}
