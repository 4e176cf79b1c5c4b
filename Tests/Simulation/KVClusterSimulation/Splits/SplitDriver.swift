import KVBase
import KVController
import KVNode
import KVReplication
import KVSimulation

/// An administrator who splits shards at random, often behind the back of one node.
///
// SENDABLE: the simulator runs in one thread.
final class SplitDriver: @unchecked Sendable {
    private static let splitsMax = 8

    private let cluster: SimulatedCluster
    private let randomness: SeededRandomness
    private var ended: UInt64?

    init(_ cluster: SimulatedCluster) { (self.cluster, randomness) = (cluster, cluster.world.randomness.split()) }

    var count: Int { cluster.shardMap?.ranges.splits.count ?? 0 }

    /// Whether no split is under way, allowing a second for requests still in flight.
    var isSteady: Bool {
        guard let ended, let leader = cluster.leader(of: .controller)?.node else { return false }
        return cluster.world.now > ended + 1_000_000_000 && leader.controllerState.plannedSplit == nil
    }

    /// Starts splitting; `onOrder` is called just before a split is likely to happen.
    func begin(onOrder: @escaping @Sendable () -> Void) {
        // Split more often in runs of transactions, because those runs are short.
        let pauseMax = cluster.options.transactions ? 60_000_000 : 700_000_000
        cluster.world.after(20_000_000 + UInt64(randomness.below(pauseMax))) { [self] in
            guard ended == nil, count < Self.splitsMax else { return }
            if let host = cluster.leader(of: .controller), let node = host.node {
                host.home?.execute { [self] in order(at: node) }
                onOrder()
            }
            begin(onOrder: onOrder)
        }
    }

    func end() { ended = cluster.world.now }

    private func order(at leader: Node) {
        guard ended == nil,
            let split = leader.controllerState.shardMap?.ranges.nextSplit(at: randomness.below(Slot.count))
        else { return }
        // A deaf node is a fault, which would excuse any refusal around the split.
        let mayDeafen = cluster.options.sessionPlan.map { $0.hasFaults || !$0.shrinksLimits } ?? true
        if mayDeafen, randomness.chance(0.4), let host = randomness.pick(cluster.live), host.node !== leader {
            let until = cluster.world.now + UInt64(randomness.below(800_000_000))
            cluster.network.deafUntil[host.id, default: [:]][.controller] = until
        }
        guard randomness.chance(0.7) else {
            return leader.split(split.shard, isDryRun: false) { _ in }
        }
        // Propose the split directly. Safety must not depend on the checks of an operator's request, which use possibly
        // stale reports.
        leader.hostedReplica(of: .controller)?
            .proposeControl(ControllerCommand.splitPlanned(split.shard, cut: split.cut).encoded)
    }
}
