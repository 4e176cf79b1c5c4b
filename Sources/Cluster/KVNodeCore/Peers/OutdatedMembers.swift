package import KVBase

/// The members that this node has recently refused, because their release is too old.
package struct OutdatedMembers {
    /// A running member is refused about once a second, because both sides keep dialing.
    private static let memoryNanoseconds: UInt64 = 5_000_000_000

    private var refusedAt: [NodeID: UInt64] = [:]

    mutating func note(_ node: NodeID, now: UInt64) { refusedAt[node] = now }

    mutating func forget(_ node: NodeID) { refusedAt[node] = nil }

    /// Those that still seem to run, in the order of their ids.
    package func nodes(at now: UInt64) -> [NodeID] {
        refusedAt.filter { now < $0.value + Self.memoryNanoseconds }.keys.ordered()
    }
}
