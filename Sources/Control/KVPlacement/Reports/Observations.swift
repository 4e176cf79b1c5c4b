package import KVBase

/// The nodes' latest reports, and how long each node or replica has been failing.
///
/// Nothing here is persisted. A new leader of group 0 therefore waits the full `placement.repair_after` again before a
/// repair.
package struct Observations: Sendable {
    private struct Place: Hashable {
        let group: GroupID
        let node: NodeID
    }

    /// The reports of the nodes that answered in the last cycle.
    package private(set) var nodes: [NodeID: NodeReport] = [:]
    /// The report of each group's leader from the last cycle.
    package internal(set) var groups: [GroupID: GroupReport] = [:]
    var sizes = ShardSizes()
    private(set) var loads = GroupLoads()
    /// When each unreachable node was first missed, in monotonic nanoseconds.
    package private(set) var silentSince: [NodeID: UInt64] = [:]
    private var failingSince: [Place: UInt64] = [:]

    package init() {}

    /// Records one cycle of reports; a member without a report counts as unreachable.
    ///
    /// The cleaning on the `standby` nodes is ignored, so that no step waits for it.
    package mutating func note(
        _ reports: [NodeID: NodeReport],
        members: [NodeID],
        standby: [NodeID] = [],
        ranges: ShardRanges?,
        now: UInt64
    ) {
        let (wasSilent, wasFailing) = (silentSince, failingSince)
        (nodes, groups, silentSince, failingSince) = (reports, [:], [:], [:])
        var failing: [Place] = []
        var (bytes, foreignBytes) = ([ShardID: UInt64](), [ShardID: UInt64]())
        for node in members {
            guard let report = reports[node] else {
                silentSince[node] = wasSilent[node] ?? now
                continue
            }
            failing += report.stoppedGroups.map { Place(group: $0, node: node) }
            if !standby.contains(node) { foreignBytes.merge(report.foreignBytes, uniquingKeysWith: max) }
            // A deposed leader may still report the group, so the highest term wins.
            for group in report.groups where group.term >= groups[group.id]?.term ?? 0 { groups[group.id] = group }
        }
        var keyspaceBytes: [ShardID: UInt64] = [:]
        for group in groups.values.ordered(by: { $0.id < $1.id }) {
            bytes.merge(group.shardBytes) { $1 }
            keyspaceBytes.merge(group.keyspaceBytes) { $1 }
            // A node that lost its data can appear twice in a group: with its old, unresponsive replica and with a new
            // one. Do not count the node as failing if either replica responds.
            for replica in group.replicas
            where replica.isSilent && !group.replicas.contains(where: { $0.node == replica.node && !$0.isSilent }) {
                failing.append(Place(group: group.id, node: replica.node))
            }
        }
        for place in failing { failingSince[place] = wasFailing[place] ?? now }
        if let ranges { sizes.follow(ranges) }
        sizes.note(bytes: bytes, foreignBytes: foreignBytes, keyspaceBytes: keyspaceBytes, now: now)
        loads.note(groups, now: now)
    }

    /// When the group's replica on a node stopped or became unreachable; nil if it is healthy.
    func failingSince(_ group: GroupID, on node: NodeID) -> UInt64? {
        let replica = failingSince.isEmpty ? nil : failingSince[Place(group: group, node: node)]
        return silentSince[node].map { min($0, replica ?? $0) } ?? replica
    }

    /// Assumes that the cleaning after all splits has finished; for forecasts.
    mutating func assumeClean(_ ranges: ShardRanges) {
        sizes.follow(ranges)
        sizes.assumeClean()
        for node in Array(nodes.keys) { nodes[node]?.foreignBytes = [:] }
    }

    /// Forgets the failures of individual replicas, except for replicas that their node reports as stopped.
    ///
    /// Forecasts use this to assume that unresponsive replicas on reachable nodes will recover.
    mutating func assumeReplicasAnswer() {
        failingSince = failingSince.filter { nodes[$0.key.node]?.stoppedGroups.contains($0.key.group) == true }
    }
}
