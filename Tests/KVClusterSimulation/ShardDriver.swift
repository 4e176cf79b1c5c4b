import KVBase
import KVNode
import KVService
import KVSimulation

/// An administrator who adds groups and moves shards between them at random, and a client that scans all shards meanwhile: keys that are never
/// touched must be in every page, once.
///
// SENDABLE: the simulator runs in one thread.
final class ShardDriver: ReplySink, @unchecked Sendable {
    private let world: SimulatedWorld
    private let cluster: SimulatedCluster
    private let groups: Int
    private let randomness: SeededRandomness
    private var isStopped = false
    private var ended: UInt64 = 0
    private var known: [ShardID: ClusterShards.Shard] = [:]
    private(set) var groupsAdded = 0
    private(set) var moved = 0
    private(set) var givenUp = 0
    private(set) var scans = 0
    /// What a scan had wrong.
    private(set) var violation: String?
    private var isQuiet = false
    private static let anchorCount = 12
    private var anchored: Set<UInt64> = []

    init(_ world: SimulatedWorld, _ cluster: SimulatedCluster, groups: Int) {
        self.world = world
        self.cluster = cluster
        self.groups = groups
        randomness = world.randomness.split()
    }

    /// Whether no shard is on its way; what was asked at the very end may still be for a while.
    var isSteady: Bool { isStopped && isQuiet && world.now > ended + 1_000_000_000 }

    func begin() {
        anchor()
        look()
        act()
        scan()
    }

    func end() {
        isStopped = true
        ended = world.now
        isQuiet = false
    }

    // MARK: Changes

    private func act() {
        world.after(50_000_000 + UInt64(randomness.below(400_000_000))) { [self] in
            guard !isStopped else { return }
            change()
            act()
        }
    }

    private func change() {
        guard let leader, !known.isEmpty else { return }
        let shard = ShardID(UInt32(randomness.below(known.count)))
        let group = GroupID(UInt32(1 + randomness.below(groupsAdded + 1)))
        switch randomness.below(12) {
        case 0..<3 where groupsAdded + 1 < groups:
            leader.addGroup(nil) { _ in }
        case 0: place(leader, .rebalance)
        case 1: place(leader, .leave(group))
        case 2: place(leader, .join(group))
        case 3:
            // Back to where it is: where it moves, the move is given up.
            if let owner = known.values.first(where: { $0.target != nil }) {
                place(leader, .move(owner.id, to: owner.group))
            }
        default: place(leader, .move(shard, to: group))
        }
    }

    private func place(_ leader: Node, _ change: ShardChange) {
        leader.place(change, isDryRun: false) { [self] result in
            guard case .success(let moves) = result, let first = moves.first, randomness.below(5) == 0 else { return }
            // On second thought.
            world.after(UInt64(randomness.below(60_000_000))) { [self] in
                self.leader?.place(.move(first.shard, to: first.source), isDryRun: false) { _ in }
            }
        }
    }

    // MARK: Looking

    private var leader: Node? { cluster.leader(of: .controller)?.node }

    private func look() {
        world.after(20_000_000) { [self] in
            leader?.shards { [self] result in
                guard case .success(let found) = result else { return }
                groupsAdded = max(groupsAdded, found.groups.count - 1)
                for shard in found.shards {
                    if let before = known[shard.id], before.epoch < shard.epoch {
                        if before.group != shard.group { moved += 1 } else { givenUp += 1 }
                    }
                    // A leader that was just elected may know less.
                    if known[shard.id].map({ $0.epoch <= shard.epoch }) ?? true { known[shard.id] = shard }
                }
                isQuiet = found.shards.allSatisfy { $0.target == nil }
            }
            look()
        }
    }

    // MARK: Scans

    private func anchor() {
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

    private func scan() {
        world.after(UInt64(1 + randomness.below(40_000_000))) { [self] in
            guard !isStopped else { return }
            let live = cluster.live
            if anchored.count == Self.anchorCount, !live.isEmpty {
                let host = live[randomness.below(live.count)]
                // In turn all slots, and the halves that two masters of a Redis Cluster might have.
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
