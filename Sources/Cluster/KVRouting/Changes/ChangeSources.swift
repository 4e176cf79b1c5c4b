import KVBase

/// Chooses the node from which a group's changes are read, and avoids nodes that have just failed to provide them.
struct ChangeSources {
    private static let avoidedNanoseconds: UInt64 = 5_000_000_000

    private var failedAt: [GroupID: [NodeID: UInt64]] = [:]

    /// Returns the first candidate that has not failed recently, or else the candidate that failed longest ago.
    func choose(from candidates: [NodeID], for group: GroupID, now: UInt64) -> NodeID? {
        guard let failures = failedAt[group] else { return candidates.first }
        return candidates.first { node in failures[node].map { now - $0 >= Self.avoidedNanoseconds } ?? true }
            ?? candidates.min { failures[$0, default: 0] < failures[$1, default: 0] }
    }

    mutating func note(_ node: NodeID, of group: GroupID, hasFailed: Bool, now: UInt64) {
        guard hasFailed || failedAt[group] != nil else { return }
        failedAt[group, default: [:]][node] = hasFailed ? now : nil
        if failedAt[group]?.isEmpty == true { failedAt[group] = nil }
    }
}
