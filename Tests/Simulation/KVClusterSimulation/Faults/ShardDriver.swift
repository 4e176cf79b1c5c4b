import KVAdminModel
import KVBase
import KVNode
import KVService
import KVSimulation

/// An administrator who adds groups and moves shards between them at random, while a client scans them.
///
// SENDABLE: the simulator runs in one thread.
final class ShardDriver: @unchecked Sendable {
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
    private var isQuiet = false
    let scanner: ScanningClient

    init(_ world: SimulatedWorld, _ cluster: SimulatedCluster, groups: Int) {
        self.world = world
        self.cluster = cluster
        self.groups = groups
        randomness = world.randomness.split()
        scanner = ScanningClient(cluster, randomness)
    }

    /// Whether no shard is moving, allowing a second for requests still in flight.
    var isSteady: Bool { isStopped && isQuiet && world.now > ended + 1_000_000_000 }

    func begin() {
        scanner.anchor()
        look()
        act()
        scanner.scan()
    }

    func end() {
        isStopped = true
        scanner.isStopped = true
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
            // Moving a shard to its current owner aborts its pending move.
            if let owner = known.values.first(where: { $0.movingTo != nil }) {
                place(leader, .move(ShardID(reported: owner.shard), to: GroupID(reported: owner.group)))
            }
        default: place(leader, .move(shard, to: group))
        }
    }

    private func place(_ leader: Node, _ change: ParsedShardChange) {
        leader.place(change, isDryRun: false) { [self] result in
            guard case .success(let moves) = result, let first = moves.first, randomness.below(5) == 0 else { return }
            // Revert the move shortly after it begins.
            world.after(UInt64(randomness.below(60_000_000))) { [self] in
                self.leader?.place(.move(first.shard, to: first.source), isDryRun: false) { _ in }
            }
        }
    }

    // MARK: Polling

    private var leader: Node? { cluster.leader(of: .controller)?.node }

    private func look() {
        world.after(20_000_000) { [self] in
            leader?.shards { [self] result in
                guard case .success(let found) = result else { return }
                groupsAdded = max(groupsAdded, found.groups.count - 1)
                for shard in found.shards {
                    let id = ShardID(reported: shard.shard)
                    if let before = known[id], before.epoch < shard.epoch, before.lastSlot == shard.lastSlot {
                        if before.group != shard.group { moved += 1 } else { givenUp += 1 }
                    }
                    // Ignore older epochs, which a newly elected leader may still report.
                    if known[id].map({ $0.epoch <= shard.epoch }) ?? true { known[id] = shard }
                }
                isQuiet = found.shards.allSatisfy { $0.movingTo == nil }
            }
            look()
        }
    }
}
