import KVBase

/// Delays the removal of nodes that may hold the only copy of something: a removed value in a reply, or a standby's shard.
///
/// A node must keep asking for the delay, so a failed node or an older release delays nothing.
struct RemovalDelays {
    /// The payload of a standby node's notice, which may be repeated for good; an ordinary notice withdraws it.
    static let standbyNotice: [UInt8] = [1]

    private static let intervalNanoseconds: UInt64 = 250_000_000
    /// How long one notice counts.
    private static let noticeNanoseconds: UInt64 = 3_000_000_000
    /// How long a standby node's notice counts; it outlasts a restart of that node.
    private static let standbyNoticeNanoseconds: UInt64 = 30_000_000_000
    /// Keeps a slow client from blocking a membership change for good.
    private static let delayNanosecondsMax: UInt64 = 600_000_000_000

    private var notices: [NodeID: (first: UInt64, last: UInt64)] = [:]
    /// When each standby node last asked.
    private var standbyNotices: [NodeID: UInt64] = [:]
    private var nextNotice: UInt64 = 0

    /// Returns whether this node should repeat its own notice now.
    mutating func takeTurn(at now: UInt64) -> Bool {
        guard now >= nextNotice else { return false }
        nextNotice = now + Self.intervalNanoseconds
        return true
    }

    mutating func noticeArrived(from node: NodeID, at now: UInt64, isForStandby: Bool) {
        notices = notices.filter { now < $0.value.last + Self.noticeNanoseconds }
        if isForStandby {
            standbyNotices[node] = now
        } else {
            standbyNotices[node] = nil
            notices[node] = (first: notices[node]?.first ?? now, last: now)
        }
    }

    /// Keeps the standby's notices from expiring while none of its nodes can repeat them.
    mutating func noteStandbyOutage(at now: UInt64) { standbyNotices = standbyNotices.mapValues { _ in now } }

    /// If no node stays in the standby, no other copy will ever arrive, and its notices do not count.
    func delayedNodes(at now: UInt64, hasStayingStandby: Bool) -> Set<NodeID> {
        var nodes: Set<NodeID> = []
        for (node, times) in notices where now < times.last + Self.noticeNanoseconds {
            if now < times.first + Self.delayNanosecondsMax { nodes.insert(node) }
        }
        guard hasStayingStandby else { return nodes }
        return nodes.union(standbyNotices.filter { now < $0.value + Self.standbyNoticeNanoseconds }.keys)
    }
}
