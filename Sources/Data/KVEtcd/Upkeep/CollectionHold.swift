package import KVBase

/// Decides how far the leader may delete compacted versions that the nodes' watches and ranges may still need.
///
/// A node that does not answer may have stalled with watches that were up to date, so it holds the deletion back too.
/// Times are in nanoseconds.
package struct CollectionHold: Sendable {
    private static let patience: UInt64 = 20_000_000_000
    /// Shorter than the five seconds for which etcdctl waits for a physical compaction.
    private static let urgentPatience: UInt64 = 3_000_000_000

    private var compacted: Int64 = 0
    /// For each node, the revision below which it needs nothing.
    private var released: [NodeID: Int64] = [:]
    private var asked: Set<NodeID> = []
    private var ages = (usual: RevisionAges(), urgent: RevisionAges())
    /// The revisions that have been compacted for longer than each patience.
    private var overdue: (usual: Int64, urgent: Int64) = (0, 0)
    private var urgentRevision: Int64 = 0

    package init() {}

    package mutating func note(compacted: Int64, at now: UInt64) {
        self.compacted = compacted
        overdue.usual = ages.usual.note(compacted, at: now, period: Self.patience) ?? 0
        overdue.urgent = ages.urgent.note(compacted, at: now, period: Self.urgentPatience) ?? 0
    }

    /// Shortens the wait for the versions below `revision`, because a client or a full disk needs them deleted.
    package mutating func hurry(below revision: Int64) { urgentRevision = max(urgentRevision, revision) }

    /// Returns whether to ask the node now; if so, `finishAsking` must follow.
    package mutating func startAsking(_ node: NodeID) -> Bool {
        released[node, default: 0] < compacted && asked.insert(node).inserted
    }

    /// Takes the revision below which the node needs nothing; nil if it did not answer.
    package mutating func finishAsking(_ node: NodeID, released revision: Int64?) {
        asked.remove(node)
        if let revision { released[node] = revision }
    }

    /// The revision below which versions may be deleted.
    package func limit(members: [NodeID], reachable: [NodeID]) -> Int64 {
        func lowest(_ nodes: [NodeID]) -> Int64 { nodes.reduce(compacted) { min($0, released[$1] ?? 0) } }
        return max(lowest(members), overdue.usual, min(urgentRevision, max(lowest(reachable), overdue.urgent)))
    }
}
