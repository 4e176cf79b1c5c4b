import KVBase

/// Hosts that call this node and are not whom it knows: what they say of themselves tells an administrator what happened.
///
/// They call again within seconds, so who has not called for a while is gone.
struct UnknownCallers {
    private static let memoryNanoseconds: UInt64 = 30_000_000_000
    /// Callers choose their ids themselves.
    private static let countMax = 64

    private var others: [NodeID: (incarnation: Incarnation, at: UInt64)] = [:]
    private var foreign: [NodeID: UInt64] = [:]

    /// A host asks to join under the id of a member, with another data directory.
    mutating func asksToJoin(_ node: NodeID, _ incarnation: Incarnation, now: UInt64) {
        guard others[node] != nil || others.count < Self.countMax else { return forget(now) }
        others[node] = (incarnation, now)
    }

    /// A node of another cluster takes this one for a member of its own.
    mutating func callsAsMember(_ node: NodeID, now: UInt64) {
        guard foreign[node] != nil || foreign.count < Self.countMax else { return forget(now) }
        foreign[node] = now
    }

    /// Whether a host waits to join as `node` with another data directory than that of the life that is known.
    func hasOtherIncarnation(of node: NodeID, than known: Incarnation?, now: UInt64) -> Bool {
        guard let other = others[node], other.incarnation != known else { return false }
        return now < other.at + Self.memoryNanoseconds
    }

    /// The nodes of other clusters that take this one for a member of theirs.
    func foreignNodes(now: UInt64) -> [NodeID] {
        foreign.filter { now < $0.value + Self.memoryNanoseconds }.keys.ordered()
    }

    private mutating func forget(_ now: UInt64) {
        others = others.filter { now < $0.value.at + Self.memoryNanoseconds }
        foreign = foreign.filter { now < $0.value + Self.memoryNanoseconds }
    }
}
