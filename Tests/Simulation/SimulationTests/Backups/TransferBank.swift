import KVBase
import KVController
import KVNode
import KVNodeCore
import KVReplication
import KVRequests
import KVService
import KVSimulation

@testable import KVClusterSimulation

/// Three nodes with skewed clocks, on which clients keep moving amounts between accounts, and writing single keys.
// SENDABLE: the simulator runs in one thread.
final class TransferBank: ReplySink, @unchecked Sendable {
    /// A request, which also sets the key `receipt-<its number>`.
    struct Operation {
        /// Empty for a write of the receipt alone.
        let changes: [(account: String, amount: Int)]
        /// A lower bound on all clocks at the time when the request was sent.
        let sentMs: UInt64
        /// An upper bound on all clocks at the time when the request succeeded.
        var acknowledgedMs: UInt64?
    }

    static let accounts = (0..<12).map { "account-\($0)" }

    let placed: ScriptedCluster
    let random: SeededRandomness
    private(set) var history: [Operation] = []
    /// The longest pause between two requests.
    var pauseMaxMs = 8
    private var acknowledgedCount = 0
    private let skewMaxMs: Int

    /// Starts with `groupCount` groups, and with the placement driver paused.
    init(
        seed: UInt64,
        groupCount: UInt32 = 3,
        skewMaxMs: Int = 120,
        configure: (inout NodeSettings) -> Void = { _ in }
    ) throws {
        (random, self.skewMaxMs) = (SeededRandomness(seed: seed), skewMaxMs)
        placed = try ScriptedCluster(seed: seed, nodes: 3, spares: groupCount == 1 ? 3 : 0) {
            $0.placement.divide = .never
            $0.group.retainedLogBytes = 16 << 20
            $0.tablet.memtableBytes = 64 << 10
            configure(&$0)
        }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        for _ in 1..<groupCount {
            let group = try addGroup()
            try order { $0.place(.join(group), isDryRun: false, completion: $1) }
            try waitForMoves()
        }
        for host in placed.cluster.hosts { host.clock.wallOffsetMilliseconds += UInt64(random.below(skewMaxMs + 1)) }
        sendRepeatedly()
        try waitForTransfers(5)
    }

    /// The range of the times that a leader may log now, in milliseconds since 1970.
    ///
    /// Logged time follows a shifted clock only slowly.
    var times: ClosedRange<UInt64> {
        let clocks = placed.cluster.hosts.map(\.clock.wallMilliseconds)
        return (clocks.min() ?? 0) - UInt64(skewMaxMs) - 5...(clocks.max() ?? 0) + 5
    }

    var groups: [GroupID] { placed.state.groups.keys.filter { $0 != .controller }.sorted() }

    var shardCount: Int { placed.state.shardMap?.shardCount ?? 0 }

    func owner(of shard: ShardID) -> GroupID { placed.state.shardMap?.owner(of: shard).group ?? GroupID(1) }

    func waitForTransfers(_ count: Int) throws {
        let goal = acknowledgedCount + count
        try placed.wait("transfers succeed", seconds: 20) { acknowledgedCount >= goal }
    }

    func waitForMoves() throws {
        try placed.wait("the moves settle") { !placed.state.groups.keys.contains(where: placed.state.isMovingShards) }
    }

    /// Repeats an order that is refused, for example because a group has no leader yet.
    func order<Value>(
        _ request: @escaping @Sendable (Node, @escaping @Sendable (Result<Value, ServiceError>) -> Void) -> Void
    ) throws {
        for _ in 0..<100 {
            do {
                _ = try placed.order(request)
                return
            } catch is ServiceError { try placed.run(for: .milliseconds(50)) }
        }
        try placed.order(request)
    }

    func addGroup() throws -> GroupID {
        let (group, model) = (placed.state.nextGroup, groups[0])
        try order { $0.changePlacement(.addGroup(like: model), isDryRun: false, completion: $1) }
        return group
    }

    /// By default, moves shard 0, which has the coordinator, or a random shard.
    func startMoving(_ chosen: ShardID? = nil, to target: GroupID? = nil) throws {
        let shard = chosen ?? ShardID(random.chance(0.4) ? 0 : UInt32(random.below(shardCount)))
        guard let target = target ?? random.pick(groups.filter { $0 != owner(of: shard) }) else { return }
        try order { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
    }

    /// Splits shard 0, the newest shard or a random one.
    @discardableResult
    func startSplitting() throws -> ShardID {
        try waitForSplit()
        let shard = ShardID(UInt32(random.pick([0, shardCount - 1, random.below(shardCount)]) ?? 0))
        try order { $0.split(shard, isDryRun: false, completion: $1) }
        return shard
    }

    func waitForSplit() throws { try placed.wait("the split ends") { placed.state.plannedSplit == nil } }

    func restartLeader(of shard: ShardID) throws {
        let id = try placed.leader(of: owner(of: shard))
        placed.crash(id)
        placed.start(id)
        try placed.wait("node \(id) is back") { (try? placed.node(id).isReady) == true }
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        guard reply.error == nil else { return }
        history[Int(tag)].acknowledgedMs = times.upperBound
        if !history[Int(tag)].changes.isEmpty { acknowledgedCount += 1 }
    }

    private func sendRepeatedly() {
        let (tag, amount) = (UInt64(history.count), 1 + random.below(1_000_000))
        let changes = (random.chance(0.7) ? [-amount, amount] : []).map {
            (Self.accounts[random.below(Self.accounts.count)], $0)
        }
        history.append(Operation(changes: changes, sentMs: times.lowerBound))
        var batch = RequestBatch()
        for (key, step) in changes + [("receipt-\(tag)", 1)] {
            Array(key.utf8).withUnsafeBytes { batch.increment($0, by: Int64(step), tag: tag) }
        }
        if !changes.isEmpty { batch.joinAcrossSlots(from: 0, tag: tag) }
        random.pick(placed.cluster.live)?.node?.submit(batch, to: self)
        placed.world.after(UInt64(random.below(pauseMaxMs * 1_000_000))) { [weak self] in self?.sendRepeatedly() }
    }
}
