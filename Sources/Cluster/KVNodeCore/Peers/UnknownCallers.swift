package import KVBase

/// Remembers hosts that connect with an unexpected node id, incarnation or cluster id, for alarms and membership checks.
///
/// Such hosts retry within seconds, so a host that stays silent is forgotten.
package struct UnknownCallers {
    private static let memoryNanoseconds: UInt64 = 30_000_000_000
    /// The maximum number of entries in each dictionary below; a limit is needed because callers can claim any node id.
    private static let countMax = 64

    private var others: [NodeID: (incarnation: Incarnation, at: UInt64)] = [:]
    private var foreign: [NodeID: UInt64] = [:]
    private var unlisted: [NodeID: UInt64] = [:]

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

    /// Records a node of this cluster that the local copy of group 0 does not list.
    mutating func callsUnlisted(_ node: NodeID, now: UInt64) {
        guard unlisted[node] != nil || unlisted.count < Self.countMax else { return forget(now) }
        unlisted[node] = now
    }

    /// The nodes of this cluster that were recently refused because the local copy of group 0 did not list them.
    package func unlistedNodes(now: UInt64) -> [NodeID] { Self.recent(unlisted, now: now).keys.ordered() }

    /// Whether a host recently asked to join as `node` with an incarnation other than `known`.
    package func hasOtherIncarnation(of node: NodeID, than known: Incarnation?, now: UInt64) -> Bool {
        guard let other = others[node], other.incarnation != known else { return false }
        return now < other.at + Self.memoryNanoseconds
    }

    /// The nodes of other clusters that treat this node as a member.
    package func foreignNodes(now: UInt64) -> [NodeID] { Self.recent(foreign, now: now).keys.ordered() }

    private static func recent(_ calls: [NodeID: UInt64], now: UInt64) -> [NodeID: UInt64] {
        calls.filter { now < $0.value + memoryNanoseconds }
    }

    private mutating func forget(_ now: UInt64) {
        others = others.filter { now < $0.value.at + Self.memoryNanoseconds }
        (foreign, unlisted) = (Self.recent(foreign, now: now), Self.recent(unlisted, now: now))
    }
}
