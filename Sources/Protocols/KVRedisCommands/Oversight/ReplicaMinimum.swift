import KVAdminModel
import KVService
import NIOCore
import Synchronization

/// Implements `min-replicas-to-write`: refuses Redis writes while too few replicas are reachable from this node.
///
/// Raft needs only a majority, so this lets an operator demand more. The replicas are counted once a second, and only
/// while a minimum is set.
final class ReplicaMinimum: Sendable {
    static let setting = "min-replicas-to-write"
    static let interval = TimeAmount.seconds(1)
    static let refusal = RESPError.own(
        "NOREPLICAS Not enough good replicas to write. Start the missing nodes, or lower \(setting)."
    )

    private struct State {
        var count = 0
        var timer: RepeatedTask?
    }

    private let state = Mutex(State())
    private let restraints: Restraints

    init(_ restraints: Restraints) { self.restraints = restraints }

    /// The minimum number of replicas, or 0 if there is no minimum.
    var count: Int { state.withLock { $0.count } }

    /// The smallest number of reachable replicas in any group.
    ///
    /// As in Redis, the leader is not counted. Neither is the standby, because writes must not depend on it.
    static func reachableCount(_ status: NodeStatus) -> Int {
        let reached = Set(status.peers.filter(\.isConnected).map(\.id) + [status.node]).subtracting(status.standbyNodes)
        let fewest = status.locations.map { $0.nodes.count(where: reached.contains) }.min() ?? reached.count
        return max(0, fewest - 1)
    }

    /// Changes the minimum; a new minimum takes effect with the next measurement.
    func set(_ count: Int, for shared: RESPShared, on loop: any EventLoop) {
        let timer =
            count == 0
            ? nil
            : loop.scheduleRepeatedTask(initialDelay: Self.interval, delay: Self.interval) { [self] task in
                if shared.isStopping { task.cancel() } else { shared.service.status { [self] in measure($0) } }
            }
        let earlier = state.withLock { state in
            if count == 0 { restraints.set(.fewReplicas, false) }
            return exchange(&state, with: State(count: count, timer: timer)).timer
        }
        earlier?.cancel()
    }

    func measure(_ status: NodeStatus) {
        let reachable = Self.reachableCount(status)
        state.withLock { restraints.set(.fewReplicas, reachable < $0.count) }
    }
}
