import KVBase
import KVNode
import KVRequests
import KVSimulation

/// Clients keep writing during a very slow snapshot transfer, so that the retained log exceeds its limit.
package enum GrowingLogRun {
    /// An additional fault during the transfer.
    package enum Harm: Sendable, CaseIterable {
        case nothing
        /// The follower's process ends, twice.
        case restarts
        /// The follower's machine loses its power, twice.
        case powerLosses
        /// The disks do not support hard links.
        case refusedLinks
    }

    package struct Outcome: Sendable {
        /// Whether the follower caught up while clients were still writing.
        package var isLevel = false
        /// How many transfers failed before a transfer succeeded.
        package var failedTransfers = 0
        /// How many bytes were sent, and how many were skipped because the follower already had them.
        package var bytes: (sent: UInt64, reused: UInt64) = (0, 0)
        /// The size of the partial snapshot data left on the follower at the end of the run.
        package var bytesKept: UInt64 = 0
        /// The alarms about snapshots.
        package var alarms: Set<String> = []
    }

    /// Keeps writing to a node, ignoring the replies.
    // SENDABLE: the simulator runs in one thread.
    private final class Writer: ReplySink, @unchecked Sendable {
        private let cluster: SimulatedCluster
        private let randomness: SeededRandomness
        var isStopped = false

        init(_ cluster: SimulatedCluster) {
            self.cluster = cluster
            randomness = cluster.world.randomness.split()
        }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {}

        func put(_ name: String) {
            func leads(_ host: SimulatedCluster.Host) -> Bool {
                host.node?.reigns.contains { $0.group == GroupID(1) } == true
            }
            guard let host = cluster.hosts.first(where: leads), let node = host.node else { return }
            var batch = RequestBatch()
            let value = (0..<400).map { _ in UInt8(truncatingIfNeeded: randomness.next()) }
            Array(name.utf8).withUnsafeBytes { key in value.withUnsafeBytes { batch.put(key, $0, tag: 1) } }
            let request = batch
            host.home?.execute { node.submit(request, to: self) }
        }

        /// Writes the same keys of one shard, again and again.
        func goOn() {
            guard !isStopped else { return }
            put("{hot}\(randomness.below(20))")
            cluster.world.after(20_000_000) { [self] in goOn() }
        }
    }

    /// - Throws: `SimulationViolation` if the cluster does not come up.
    package static func run(seed: UInt64, _ harm: Harm) throws -> Outcome {
        let calm = CalmCluster(seed: seed) {
            $0.snapshotLogBytesMax = 160 * 1_024
            $0.tableBytes = 16 * 1_024
        }
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        if harm == .refusedLinks { for host in cluster.hosts { host.disk.faults.linkRefusal = .other(95) } }
        let host = try calm.follower().host
        cluster.crash(host, .keepAll)
        let writer = Writer(cluster)
        for number in 0..<1_200 {
            writer.put("key-\(number)")
            world.run(for: .milliseconds(5))
        }
        writer.goOn()
        world.run(for: .seconds(5))
        let others = cluster.hosts.filter { $0 !== host }
        // The transfer takes half a minute, in which the log would grow to four times its limit.
        cluster.network.pieceNanoseconds[host.id] = 50_000_000
        cluster.start(host)
        var outcome = Outcome()
        for second in 1...240 where !outcome.isLevel {
            world.run(for: .seconds(1))
            if second == 5 || second == 16 {
                switch harm {
                case .nothing, .refusedLinks: break
                case .restarts: cluster.restart(host)
                case .powerLosses:
                    cluster.crash(host, .loseAll)
                    cluster.start(host)
                }
            }
            let alarms = others.flatMap { $0.node?.standingAlarms ?? [] }.filter { $0.alarm == .snapshotGivenUp }
            outcome.alarms.formUnion(alarms.map(\.text))
            let most = others.compactMap { $0.node?.appliedIndexes.last }.max() ?? .max
            outcome.isLevel = (host.node?.appliedIndexes.last ?? 0) + 50 > most
        }
        let measured = others.compactMap { $0.node?.measurements }
        outcome.failedTransfers = measured.reduce(0) { $0 + Int($1.snapshots.failed) }
        outcome.bytes.sent = measured.reduce(0) { $0 + $1.snapshotBytes.sent }
        outcome.bytes.reused = measured.reduce(0) { $0 + $1.snapshotBytes.reused }
        world.run(for: .seconds(2))
        outcome.bytesKept = host.node?.measurements.snapshotBytes.kept ?? .max
        let left = host.disk.allFiles().filter { $0.contains("/incoming-") }
        guard left.isEmpty else { throw SimulationViolation("nothing is left of a snapshot", "\(left)") }
        writer.isStopped = true
        world.run(for: .seconds(3))
        guard host.node?.appliedIndexes == others.first?.node?.appliedIndexes else {
            let states = cluster.hosts.map { $0.node?.summary ?? "down" }
            throw SimulationViolation("liveness", "all come to rest: \(states), \(outcome)")
        }
        return outcome
    }
}
