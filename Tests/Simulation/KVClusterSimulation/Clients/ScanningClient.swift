import KVBase
import KVNode
import KVRequests
import KVSimulation

/// A client that scans keys which never change; every scan must return each of them once.
///
// SENDABLE: the simulator runs in one thread.
final class ScanningClient: ReplySink, @unchecked Sendable {
    private static let anchorCount = 12
    private let world: SimulatedWorld
    private let cluster: SimulatedCluster
    private let randomness: SeededRandomness
    private var anchored: Set<UInt64> = []
    private(set) var scans = 0
    /// Describes a scan that returned the wrong keys; nil if all scans were correct.
    private(set) var violation: String?
    var isStopped = false

    init(_ cluster: SimulatedCluster, _ randomness: SeededRandomness) {
        world = cluster.world
        self.cluster = cluster
        self.randomness = randomness
    }

    /// Writes the keys, until all of them are acknowledged.
    func anchor() {
        // Redis clients count and flush all keys, so they must be the only writers.
        guard !cluster.options.sessions else { return }
        var batch = RequestBatch()
        for number in 0..<Self.anchorCount where !anchored.contains(UInt64(number)) {
            Array("anchor-\(number)".utf8).withUnsafeBytes { key in
                batch.put(key, key, tag: UInt64(number))
            }
        }
        guard batch.items.count > 0 else { return }
        let request = batch
        let live = cluster.live
        if !live.isEmpty {
            let host = live[randomness.below(live.count)]
            if let node = host.node, let home = host.home { home.execute { [self] in node.submit(request, to: self) } }
        }
        world.after(1_000_000_000) { [self] in anchor() }
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.outcome == .done { anchored.insert(tag) }
    }

    /// Scans at random nodes until it is stopped.
    func scan() {
        world.after(UInt64(1 + randomness.below(2 * cluster.options.clientPauseNanosecondsMax))) { [self] in
            guard !isStopped else { return }
            let live = cluster.live
            if anchored.count == Self.anchorCount, !live.isEmpty {
                let host = live[randomness.below(live.count)]
                // Successive scans cover all slots, the lower half, and the upper half. The halves imitate a Redis
                // Cluster with two masters.
                let slots = [nil, SlotSet([0...8_191]), SlotSet([8_192...16_383])][scans % 3]
                let request = ScanRequest(prefix: Array("anchor-".utf8), limit: 100, keysOnly: true, slots: slots)
                if let node = host.node, let home = host.home {
                    home.execute { [self] in node.scan(request) { [self] in scanned($0, slots, host.id) } }
                }
            }
            scan()
        }
    }

    private func scanned(_ result: Result<ScanPage, ServiceError>, _ slots: SlotSet?, _ node: NodeID) {
        guard case .success(let page) = result else { return }
        scans += 1
        let keys = page.rows.map { String(decoding: $0.key, as: UTF8.self) }
        let expected = (0..<Self.anchorCount).map { "anchor-\($0)" }.sorted()
            .filter { slots?.contains(Array($0.utf8)) ?? true }
        if keys != expected { violation = "node \(node) has \(keys)" }
    }
}
