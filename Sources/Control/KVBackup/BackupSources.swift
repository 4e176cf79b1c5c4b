import KVBase

/// Chooses the node from which a backup reads each group.
///
/// If one node has all groups, the backup reads only from that node. Otherwise the reads are spread over the nodes.
package struct BackupSources {
    /// A replica that holds shards, as its node's status describes it.
    package struct Replica {
        let node: String
        let group: UInt32
        let isLeader: Bool
        let term: UInt64
        let appliedIndex: UInt64
        let isStandby: Bool

        package init(
            node: String,
            group: UInt32,
            isLeader: Bool,
            term: UInt64,
            appliedIndex: UInt64,
            isStandby: Bool = false
        ) {
            self.node = node
            self.group = group
            self.isLeader = isLeader
            self.term = term
            self.appliedIndex = appliedIndex
            self.isStandby = isStandby
        }
    }

    /// The kind of replica that suits a backup best.
    package enum Preference: Sendable {
        /// Prefer followers, to keep the load off the leaders.
        case followers
        /// Prefer leaders, because a fenced backup must read from a node that leads all groups.
        case leaders
        /// Prefer the most up-to-date replica, because a stale backup does not wait for its source to catch up.
        case newest
    }

    private let preference: Preference
    /// The node that the operator chose, which supplies every group that it hosts.
    private let wanted: String?
    private var failures: [String: Int] = [:]

    package init(preferring preference: Preference, node wanted: String? = nil) {
        self.preference = preference
        self.wanted = wanted
    }

    /// Makes later choices prefer other nodes.
    package mutating func noteFailure(of node: String) { failures[node, default: 0] += 1 }

    /// The groups to read from each node.
    ///
    /// `earlier` names each group's source in the previous backup. Tables can be reused only from the same source.
    package func choose(among replicas: [Replica], earlier: [UInt32: String] = [:]) -> [String: [UInt32]] {
        let byGroup = Dictionary(grouping: replicas, by: \.group).mapValues(eligible)
        let groups = byGroup.keys.ordered()
        let complete = Dictionary(grouping: byGroup.values.joined(), by: \.node).filter { $1.count == groups.count }
        if let node = complete.map({ (unsuitableCount($1), $0) }).min(by: <)?.1 { return [node: groups] }
        var chosen: [String: [UInt32]] = [:]
        for group in groups {
            let ranks = byGroup[group, default: []].map {
                ($0.node == earlier[group] ? 0 : 1, unsuitableCount([$0]), chosen[$0.node]?.count ?? 0, $0.node)
            }
            if let node = ranks.min(by: <)?.3 { chosen[node, default: []].append(group) }
        }
        return chosen
    }

    private func unsuitableCount(_ replicas: [Replica]) -> Int {
        guard preference != .newest else { return replicas.reduce(0) { $0 &- Int(clamping: $1.appliedIndex) } }
        return replicas.count { $0.isLeader != (preference == .leaders) }
    }

    private func eligible(_ replicas: [Replica]) -> [Replica] {
        // Skip replicas that predate the group's latest forced recovery, because they may hold writes that it
        // discarded.
        let recoveries = replicas.map { RecoveryTerms.recoveries(before: $0.term) }.max()
        var current = replicas.filter { RecoveryTerms.recoveries(before: $0.term) == recoveries }
        if let replica = current.first(where: { $0.node == wanted }) { return [replica] }
        // The standby may be far away or far behind, so it is the last resort.
        if current.contains(where: { !$0.isStandby }) { current.removeAll(where: \.isStandby) }
        guard preference != .leaders else { return current }
        let fewest = current.map { failures[$0.node, default: 0] }.min()
        return current.filter { failures[$0.node, default: 0] == fewest }
    }
}
