import KVBase
import KVRequests
import KVSimulation
import KVStorage

@testable import KVShard

/// Plays the leader of one shard: it applies requests to a real tablet, and runs an `Evictor` on it.
final class EvictionBench {
    /// Runs the tablet's flushes and compactions.
    let world = SimulatedWorld(seed: 1)
    let tablet: Tablet
    let applying: ApplyBench<Tablet>
    var rules = EvictionRules()
    var workMax = 8_192
    private(set) var sizes: [EvictionScope: ScopeSize] = [:]
    private let changes = SizeChangeLog()
    private let shardCount: Int
    private var evictor: Evictor
    private var nanoseconds: UInt64 = 0

    /// A higher `shardCount` makes the sample smaller.
    init(shardCount: Int = 1) throws {
        tablet = try SweepBench(MemoryRowStore(), in: world).tablet
        (applying, self.shardCount) = (ApplyBench([tablet]), shardCount)
        evictor = Evictor(tablet.options.shared.accesses, shardCount: shardCount)
        changes.databases = .all
        applying.applier.sizeChanges = changes
        tablet.options.shared.accesses.watchReads(true)
    }

    func changeLeader() {
        _ = changes.take()
        evictor = Evictor(tablet.options.shared.accesses, shardCount: shardCount)
    }

    /// Lets ten milliseconds pass, and runs one step without applying its evictions.
    @discardableResult
    func step() -> Evictor.Outcome {
        nanoseconds += 10_000_000
        tablet.options.shared.accesses.advance(toNanoseconds: nanoseconds)
        var step = Evictor.EvictionStep(rules, applying.applier.shards.map { $0.pin() }, changes.take())
        step.workMax = workMax
        for (scope, rule) in rules.measured {
            step.quotas[scope] = EvictionQuota(own: ScopeSize(), total: ScopeSize(), rule)
        }
        let outcome = evictor.run(step)
        sizes = Dictionary(uniqueKeysWithValues: outcome.sizes.map { ($0.scope, $0.size) })
        return outcome
    }

    func apply(_ outcome: Evictor.Outcome) throws {
        for batch in outcome.removals.values.flatMap(\.batches) { try applying.apply(batch.entry.payload) }
    }

    /// Runs steps until one has nothing to do; returns false if that never happens.
    @discardableResult
    func settle() throws -> Bool {
        for _ in 0..<5_000 {
            let outcome = step()
            if !outcome.hasWorkLeft, outcome.removals.values.allSatisfy({ $0.cost == 0 }) { return true }
            try apply(outcome)
        }
        return false
    }

    func put(_ keys: [String], bytes: Int = 100, in database: Database = .first, _ expiry: Expiry = .none) throws {
        try applying.run { batch in
            for key in keys {
                database.stored(key.utf8).withUnsafeBytes { key in
                    [UInt8](repeating: 1, count: bytes).withUnsafeBytes { batch.put(key, $0, tag: 0, expiry: expiry) }
                }
            }
        }
    }

    /// All rows, read without the help of the code under test.
    private func rows() throws -> [(key: [UInt8], value: [UInt8])] {
        var rows: [(key: [UInt8], value: [UInt8])] = []
        let cursor = try tablet.makeIterator()
        try cursor.seekToFirst()
        while cursor.isValid {
            rows.append((Array(cursor.key), Array(cursor.value)))
            try cursor.next()
        }
        return rows
    }

    func keys(in database: Database = .first) throws -> Set<String> {
        let stored = try rows().filter { $0.key[0] == 1 }.map { $0.key.dropFirst() }
        return Set(
            stored.filter { Database(of: $0) == database }.map {
                String(decoding: Database.name(of: $0), as: UTF8.self)
            }
        )
    }

    /// The exact size of a database: its user rows, and the pages whose ids those rows carry.
    func storedBytes(in database: Database = .first) throws -> UInt64 {
        let all = try rows()
        var total = 0
        for (key, value) in all where key[0] == 1 && Database(of: key.dropFirst()) == database {
            total += key.count - 1 + value.count
            let id = try value.withUnsafeBytes { bytes -> [UInt8]? in
                let row = try StoredValue(bytes)
                return row.kind.isSpread ? row.bytes.prefix(8).reversed() : nil
            }
            guard let id else { continue }
            for page in all where page.key[0] == 3 && Array(page.key[3..<11]) == id {
                total += page.key.count + page.value.count
            }
        }
        return UInt64(total)
    }
}
