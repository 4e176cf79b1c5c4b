import KVBase
import KVController
import KVNode
import KVReplication
import KVRequests
import KVService
import KVSimulation

@testable import KVClusterSimulation

/// Three nodes with skewed clocks and three groups, on which clients keep moving amounts between accounts.
// SENDABLE: the simulator runs in one thread.
final class TransferBank: ReplySink, @unchecked Sendable {
    /// The balances add up to 0.
    static let accounts = (0..<12).map { "account-\($0)" }
    /// The number of transfers out of each account.
    static let counters = accounts.map { "{\($0)}count" }

    let placed: PlacedCluster
    let random: SeededRandomness
    private(set) var acknowledgedCount = 0

    init(seed: UInt64) throws {
        random = SeededRandomness(seed: seed)
        placed = try PlacedCluster(seed: seed, nodes: 3, spares: 0) {
            $0.placement.divide = .never
            $0.group.retainedLogBytes = 16 << 20
            $0.tablet.memtableBytes = 64 << 10
        }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        for group in [GroupID(2), GroupID(3)] {
            try placed.order { $0.changePlacement(.addGroup(like: GroupID(1)), isDryRun: false, completion: $1) }
            try placed.run(for: .seconds(2))
            try placed.order { $0.place(.join(group), isDryRun: false, completion: $1) }
            try waitForMoves()
        }
        for host in placed.cluster.hosts { host.clock.wallOffsetMilliseconds += UInt64(random.below(120)) }
        transferRepeatedly()
        try waitForTransfers(5)
    }

    /// The times on the nodes' clocks, in milliseconds since 1970.
    var times: [UInt64] { placed.cluster.hosts.map(\.clock.wallMilliseconds).sorted() }

    private var coordinatorGroup: GroupID { placed.state.shardMap?.owner(of: ShardID(0)).group ?? GroupID(1) }

    func waitForTransfers(_ count: Int) throws {
        let goal = acknowledgedCount + count
        try placed.wait("transfers succeed", seconds: 10) { acknowledgedCount >= goal }
    }

    func waitForMoves() throws {
        try placed.wait("the moves settle") { !placed.state.groups.keys.contains(where: placed.state.isMovingShards) }
    }

    func startMoving(_ shard: ShardID) throws {
        let target = GroupID((placed.state.shardMap?.owner(of: shard).group.rawValue ?? 0) % 3 + 1)
        try placed.order { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
    }

    func restartCoordinator() throws {
        let id = try placed.leader(of: coordinatorGroup)
        placed.crash(id)
        placed.start(id)
        try placed.wait("node \(id) is back") { (try? placed.node(id).isReady) == true }
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.error == nil { acknowledgedCount += 1 }
    }

    private func transferRepeatedly() {
        let (source, target) = (random.below(Self.accounts.count), random.below(Self.accounts.count))
        let amount = Int64(1 + random.below(1_000_000))
        var batch = RequestBatch()
        for (key, step) in [
            (Self.accounts[source], -amount), (Self.accounts[target], amount), (Self.counters[source], 1),
        ] {
            Array(key.utf8).withUnsafeBytes { batch.increment($0, by: step, tag: 0) }
        }
        batch.joinAcrossSlots(from: 0, tag: 0)
        random.pick(placed.cluster.live)?.node?.submit(batch, to: self)
        placed.world.after(UInt64(random.below(8_000_000))) { [weak self] in self?.transferRepeatedly() }
    }
}
