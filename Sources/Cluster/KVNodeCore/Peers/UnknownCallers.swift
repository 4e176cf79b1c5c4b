package import KVBase

/// Remembers hosts that connect with an unexpected incarnation or cluster id, for alarms and membership checks.
///
/// Such hosts retry within seconds, so a host that stays silent is forgotten.
package struct UnknownCallers {
    private static let memoryNanoseconds: UInt64 = 30_000_000_000
    /// The maximum number of entries in each dictionary below; a limit is needed because callers can claim any node id.
    private static let countMax = 64

    private var others: [NodeID: (incarnation: Incarnation, at: UInt64)] = [:]
    private var foreign: [NodeID: UInt64] = [:]

    /// Records a host that asks to join under a member's id, but with another data directory.
    mutating func asksToJoin(_ node: NodeID, _ incarnation: Incarnation, now: UInt64) {
        guard others[node] != nil || others.count < Self.countMax else { return forget(now) }
        others[node] = (incarnation, now)
    }

    /// Records a node of another cluster that treats this node as a member.
    mutating func callsAsMember(_ node: NodeID, now: UInt64) {
        guard foreign[node] != nil || foreign.count < Self.countMax else { return forget(now) }
        foreign[node] = now
    }

    /// Whether a host recently asked to join as `node` with an incarnation other than `known`.
    package func hasOtherIncarnation(of node: NodeID, than known: Incarnation?, now: UInt64) -> Bool {
        guard let other = others[node], other.incarnation != known else { return false }
        return now < other.at + Self.memoryNanoseconds
    }

    /// The nodes of other clusters that treat this node as a member.
    package func foreignNodes(now: UInt64) -> [NodeID] {
        foreign.filter { now < $0.value + Self.memoryNanoseconds }.keys.ordered()
    }

    private mutating func forget(_ now: UInt64) {
        others = others.filter { now < $0.value.at + Self.memoryNanoseconds }
        foreign = foreign.filter { now < $0.value + Self.memoryNanoseconds }
    }
}
