import KVBase
import KVNode
package import KVRequests
import KVSimulation

/// Repeatedly fills the disks, frees space by deleting, and checks that writes resume.
package enum FullDiskRun {
    /// Additional faults.
    package struct Trouble: OptionSet, Sendable {
        package let rawValue: Int
        package init(rawValue: Int) { self.rawValue = rawValue }
        /// Every node is killed and started again while its disk is full.
        package static let restarts = Trouble(rawValue: 1)
        /// The disk is copy-on-write, like btrfs, so even overwriting needs free space.
        package static let copiesOnWrite = Trouble(rawValue: 2)
        /// Another program fills the remaining disk space.
        package static let otherProgram = Trouble(rawValue: 4)
        /// Whole shards are cleared, instead of deleting key by key.
        package static let clears = Trouble(rawValue: 8)
    }

    package struct Round: Sendable, CustomStringConvertible {
        /// The number of writes that succeeded before the first refusal.
        package var stored = 0
        /// Successful deletions.
        package var deleted = 0
        /// The error codes of failed deletions.
        package var problems: [ServiceError.Code] = []
        /// Whether the cluster accepted writes again within 30 seconds.
        package var hasResumed = false
        /// The number of keys whose value differs from the acknowledged write.
        package var wrong = 0
        /// The errors that stopped a group or kept a node from starting.
        package var stops: [String] = []

        package var description: String {
            "\(stored) stored, \(deleted) deleted, \(problems), resumed: \(hasResumed), wrong: \(wrong), \(stops)"
        }
    }

    /// A simulated client that sends one request at a time.
    // SENDABLE: the simulator runs in one thread.
    private final class Client: ReplySink, @unchecked Sendable {
        let calm: CalmCluster
        let randomness = SeededRandomness(seed: 1)
        private var tag: UInt64 = 0
        private var answer: (code: ServiceError.Code?, value: [UInt8]?)?

        init(_ calm: CalmCluster) { self.calm = calm }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {
            guard tag == self.tag else { return }
            answer = (reply.outcome == .failed ? reply.error?.code ?? .unavailable : nil, reply.value.map { Array($0) })
        }

        /// Sends a request to a node that is up and waits for its answer.
        func ask(_ fill: (inout RequestBatch, UInt64) -> Void) -> (code: ServiceError.Code?, value: [UInt8]?) {
            tag += 1
            answer = nil
            var batch = RequestBatch()
            fill(&batch, tag)
            let request = batch
            let live = calm.cluster.live
            guard !live.isEmpty, let node = live[Int(tag) % live.count].node else { return (.unavailable, nil) }
            live[Int(tag) % live.count].home?.execute { node.submit(request, to: self) }
            for _ in 0..<40_000 where answer == nil { calm.world.run(for: .microseconds(500)) }
            return answer ?? (.timeout, nil)
        }

        func put(_ key: String, _ value: [UInt8]) -> ServiceError.Code? {
            ask { batch, tag in
                Array(key.utf8).withUnsafeBytes { key in value.withUnsafeBytes { batch.put(key, $0, tag: tag) } }
            }.code
        }

        func get(_ key: String) -> [UInt8]? {
            ask { batch, tag in Array(key.utf8).withUnsafeBytes { batch.get($0, tag: tag) } }.value
        }

        func delete(_ key: String) -> ServiceError.Code? {
            ask { batch, tag in Array(key.utf8).withUnsafeBytes { batch.delete($0, tag: tag) } }.code
        }

        func clear(_ slot: Slot) -> ServiceError.Code? { ask { $0.clear(slot, tag: $1) }.code }
    }

    /// The size of each value in bytes; the values are random, so they cannot be compressed.
    private static let valueBytes = 1_500

    /// - Throws: `SimulationViolation` if the cluster does not come up.
    package static func run(seed: UInt64, nodes: Int, rounds: Int, _ trouble: Trouble = []) throws -> [Round] {
        let calm = CalmCluster(seed: seed) { options in
            options.nodes = nodes
            options.diskBytes = 3 << 20
        }
        defer { calm.end() }
        try calm.requireReady()
        for host in calm.cluster.hosts { host.disk.faults.copiesOnWrite = trouble.contains(.copiesOnWrite) }
        let client = Client(calm)
        var kept: [String: [UInt8]] = [:]
        var results: [Round] = []
        for number in 0..<rounds {
            var round = Round()
            fill(client, number, &kept, &round)
            if trouble.contains(.otherProgram) {
                // Wait for the disk reserve to refill after the flushes. On such a small disk, the refill noticeably
                // changes the used space.
                calm.world.run(for: .seconds(3))
                for host in calm.cluster.hosts { host.disk.faults.capacityBytes = host.disk.usedBytes }
            }
            if trouble.contains(.restarts) {
                for host in calm.cluster.hosts {
                    calm.cluster.crash(host, .keepAll)
                    calm.cluster.start(host)
                }
                calm.world.run(for: .seconds(5))
            }
            if trouble.contains(.clears) { clear(client, &kept, &round) } else { delete(client, &kept, &round) }
            for second in 0..<30 where !round.hasResumed {
                calm.world.run(for: .seconds(1))
                round.hasResumed = client.put("after", [UInt8(second)]) == nil
            }
            for (key, value) in kept where client.get(key) != value { round.wrong += 1 }
            round.stops = calm.cluster.hosts.flatMap { host in
                (host.refusal.map { [$0] } ?? []) + (host.node?.stops.map(\.reason) ?? [])
            }
            results.append(round)
        }
        return results
    }

    /// Writes until a write is refused, then keeps trying for twenty seconds, as real clients would.
    private static func fill(_ client: Client, _ number: Int, _ kept: inout [String: [UInt8]], _ round: inout Round) {
        var refusedAt: UInt64?
        var next = 0
        while client.calm.world.now < (refusedAt ?? .max - 20_000_000_000) + 20_000_000_000, next < 20_000 {
            next += 1
            let key = "key-\(number)-\(next)"
            let value = (0..<valueBytes).map { _ in UInt8(client.randomness.below(256)) }
            switch client.put(key, value) {
            case nil:
                kept[key] = value
                if refusedAt == nil { round.stored += 1 }
            case .diskFull?:
                refusedAt = refusedAt ?? client.calm.world.now
                client.calm.world.run(for: .milliseconds(100))
            default: client.calm.world.run(for: .milliseconds(100))
            }
        }
    }

    /// Deletes half of the keys.
    private static func delete(_ client: Client, _ kept: inout [String: [UInt8]], _ round: inout Round) {
        for (index, key) in kept.keys.sorted().enumerated() where index % 2 == 0 {
            if let code = client.delete(key) {
                round.problems.append(code)
            } else {
                kept[key] = nil
                round.deleted += 1
            }
        }
    }

    private static func clear(_ client: Client, _ kept: inout [String: [UInt8]], _ round: inout Round) {
        // A clear request names one slot, but empties that slot's whole shard.
        for shard in 0..<4 {
            if let code = client.clear(Slot(rawValue: UInt16(shard * 4096))) {
                round.problems.append(code)
            } else {
                round.deleted += 1
            }
        }
        if round.problems.isEmpty { kept = [:] }
    }
}
