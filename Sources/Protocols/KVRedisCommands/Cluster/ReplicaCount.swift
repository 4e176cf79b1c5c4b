import KVAdminModel

/// Counts the followers whose disks have a client's earlier writes, for WAIT and WAITAOF.
///
/// A majority has every acknowledged write. Only a group's leader knows which further followers have it.
struct ReplicaCount: Sendable {
    private struct Group {
        let id: String
        /// The followers that the group needs for a majority.
        let majority: Int
        /// The index that covers the writes; nil if another node leads the group.
        let index: UInt64?
    }

    private let groups: [Group]

    /// Notes what has been committed so far.
    ///
    /// The client may have written to any group. On the cluster listener, it can write only to those that the node leads.
    init(_ status: NodeStatus, _ role: ListenerRole) {
        let led = Self.ledGroups(status)
        let voters = Dictionary(status.locations.map { ($0.id, $0.voterCount) }) { first, _ in first }
        let all = Set(status.slotRanges.map(\.group.description)).map { id in
            Group(id: id, majority: (voters[id] ?? status.peers.count + 1) / 2, index: led[id]?.commitIndex)
        }
        let own = all.filter { $0.index != nil }
        groups = role == .cluster && !own.isEmpty ? own : all
    }

    /// How many followers have the writes in every group, and how many will once the connected ones have caught up.
    func followers(_ status: NodeStatus) -> (synced: Int, expected: Int) {
        let led = Self.ledGroups(status)
        let connected = Set(status.advertisedPeers.filter(\.isConnected).map(\.id))
        let counts = groups.map { group in
            guard let index = group.index, let now = led[group.id] else { return (group.majority, group.majority) }
            let lags = now.lag.filter { connected.contains($0.key) }.values
            return (max(group.majority, lags.count { index + $0 <= now.lastIndex }), max(group.majority, lags.count))
        }
        return (counts.map(\.0).min() ?? 0, counts.map(\.1).min() ?? 0)
    }

    private static func ledGroups(_ status: NodeStatus) -> [String: NodeStatus.Group] {
        Dictionary(status.groups.filter { $0.role == NodeStatus.Role.leader.rawValue }.map { ($0.id, $0) }) {
            first,
            _ in
            first
        }
    }
}
