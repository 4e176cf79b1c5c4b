import KVBase

/// Delays the removal of nodes that may hold the only copy of a removed value, in a reply.
///
/// A node must keep asking for the delay, so a failed node delays nothing.
struct RemovalDelays {
    private static let intervalNanoseconds: UInt64 = 250_000_000
    /// How long one notice counts.
    private static let noticeNanoseconds: UInt64 = 3_000_000_000
    /// Keeps a slow client from blocking a membership change for good.
    private static let delayNanosecondsMax: UInt64 = 600_000_000_000

    private var notices: [NodeID: (first: UInt64, last: UInt64)] = [:]
    private var nextNotice: UInt64 = 0

    /// Returns whether this node should repeat its own notice now.
    mutating func takeTurn(at now: UInt64) -> Bool {
        guard now >= nextNotice else { return false }
        nextNotice = now + Self.intervalNanoseconds
        return true
    }

    mutating func noticeArrived(from node: NodeID, at now: UInt64) {
        notices = notices.filter { now < $0.value.last + Self.noticeNanoseconds }
        notices[node] = (first: notices[node]?.first ?? now, last: now)
    }

    func delayedNodes(at now: UInt64) -> Set<NodeID> {
        var nodes: Set<NodeID> = []
        for (node, times) in notices where now < times.last + Self.noticeNanoseconds {
            if now < times.first + Self.delayNanosecondsMax { nodes.insert(node) }
        }
        return nodes
    }
}
