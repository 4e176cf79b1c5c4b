import KVBase
import Synchronization

/// Hands out the ids of a node's Redis clients, which are unique in the cluster and over restarts.
///
/// An id is the time of the connection in 43 bits, followed by the node's number in 10 bits. It is therefore exact as a
/// number of JavaScript or Lua. The time wraps after 17 years.
package final class ClientIDs: Sendable {
    private struct State {
        var lastTick: UInt64 = 0
        /// The members' numbers; empty until the node knows its cluster.
        var numbers: [NodeID: UInt64] = [:]
    }

    private static let numberCount: UInt64 = 1 << 10
    private static let tickCount: UInt64 = 1 << 43
    /// If clients connect faster, their ids run ahead of the clock for a while.
    private static let ticksPerMillisecond: UInt64 = 16

    private let state = Mutex(State())

    /// The part of an id that tells one node's connections apart.
    static func serial(of id: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: id / numberCount) }

    /// The id of a client that connects to `node` now, in milliseconds since 1970.
    func next(at node: NodeID, now: UInt64) -> UInt64 {
        state.withLock { state in
            state.lastTick = max(state.lastTick + 1, now &* Self.ticksPerMillisecond)
            let number = state.numbers[node] ?? node.rawValue % Self.numberCount
            return max(1, state.lastTick % Self.tickCount) * Self.numberCount + number
        }
    }

    /// The member that has probably handed out an id.
    func node(of id: UInt64) -> NodeID? {
        state.withLock { $0.numbers.first { $0.value == id % Self.numberCount }?.key }
    }

    /// Numbers the members, in the same way on every node.
    ///
    /// A member's number is the low bits of its id. If a member with a lower id has those, it gets an unused number.
    func follow(members: [NodeID]) {
        var (numbers, used) = ([NodeID: UInt64](), Set<UInt64>())
        let members = members.ordered()
        for node in members where used.insert(node.rawValue % Self.numberCount).inserted {
            numbers[node] = node.rawValue % Self.numberCount
        }
        // Counting down keeps the numbers free that new members are likely to need.
        let unused = (0..<Self.numberCount).reversed().lazy.filter { [used] in !used.contains($0) }
        for (node, number) in zip(members.filter { numbers[$0] == nil }, unused) { numbers[node] = number }
        state.withLock { $0.numbers = numbers }
    }
}
